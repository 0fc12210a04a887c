import type { Room } from '../../../core/native/logletState.ts';
import { succeeds } from '../../../system/durableFile.ts';
import type { LogStore, Write } from '../store.ts';
import type { Backlog } from './backlog.ts';
import { borrowEntryKey } from './entryChecksums.ts';
import type { OwnerRecord } from './owner.ts';
import {
  AFTER_ALL,
  type Databases,
  decodeRecord,
  encodeDescriptor,
  encodeEntry,
  encodeRecord,
  type Garbage,
  garbageSchema,
  KEYS,
  LmdbView,
} from './records.ts';
import { estimateEntry, estimateNeed, type Need, type Reserve } from './reserve.ts';

const SWEPT_AT_ONCE = 512;

/** The changes that a checkpoint commits besides the writes of a batch. */
interface JournalChanges {
  readonly backlog?: Backlog;
  readonly owner?: OwnerRecord | undefined;
  readonly epoch?: number | undefined;
}

/**
 * The LMDB store of a LogServer. A commit is one LMDB transaction. Its pages are flushed (fdatasync) before
 * the root that makes them visible is written (O_DSYNC), so a commit is atomic across a crash and all
 * readable data is durable. The environment must be opened without `overlappingSync`. That option makes a
 * commit visible before it is flushed, so a reply could depend on data that a crash then loses.
 */
export class LmdbLogStore extends LmdbView implements LogStore {
  readonly #reserve: Reserve;
  readonly #release: () => Promise<void>;
  #last: Promise<void> = Promise.resolve();
  #lastPut: Promise<boolean> | undefined;
  #sweeping = false;
  #closing = false;
  /** Cached between transactions, because LMDB's statistics are too slow to read for every append. */
  #used: number | undefined;
  /** The most room that the entries of the current transaction can take. */
  #written = 0;

  constructor(databases: Databases, reserve: Reserve, release: () => Promise<void>) {
    super(databases);
    this.#reserve = reserve;
    this.#release = release;
    this.#sweepLater();
  }

  async commit(writes: readonly Write[]): Promise<void> {
    this.makeRoom(estimateNeed(writes));
    await this.apply(writes);
  }

  /** Commits a backlog, then the writes and the other records. Room must have been made for the entries. */
  protected async apply(
    writes: readonly Write[],
    { backlog, owner, epoch }: JournalChanges = {},
  ): Promise<void> {
    await this.#exclusive(() =>
      this.#transaction(() => {
        for (const { key, value } of backlog?.entries() ?? []) this.#putEntry(key, value);
        for (const record of backlog?.loglets() ?? []) this.#put({ write: 'loglet', record });
        for (const write of writes) this.#put(write);
        if (owner !== undefined) this.#record(KEYS.owner, owner);
        if (epoch !== undefined) this.#record(KEYS.epoch, { epoch });
        for (const put of this.checksums.flush()) this.#keep(put);
      }),
    );
    if (writes.some(({ write }) => write === 'discard')) this.#sweepLater();
  }

  async close(): Promise<void> {
    this.#closing = true;
    await this.#last.catch(() => undefined);
    this.#reserve.close();
    await this.#release();
  }

  protected makeRoom(need: Need): void {
    if (need.bytes > 0) this.#reserve.makeRoom(this.#usedBytes(), need);
  }

  protected tryMakeRoom(need: Need): boolean {
    return this.#reserve.tryMakeRoom(this.#usedBytes(), need);
  }

  #usedBytes(): number {
    if (this.#used !== undefined) return this.#used;
    const { lastPageNumber, pageSize } = this.databases.root.getStats() as {
      lastPageNumber: number;
      pageSize: number;
    };
    this.#used = (lastPageNumber + 1) * pageSize;
    return this.#used;
  }

  room(): Room | undefined {
    return this.#reserve.room(this.#usedBytes());
  }

  #put(write: Write): void {
    if (write.write === 'entry')
      this.#putEntry(borrowEntryKey(write.copy, write.entry.position), encodeEntry(write.entry));
    else if (write.write === 'loglet') this.#record(KEYS.loglet(write.record.logletId), write.record);
    else if (write.write === 'server') this.#record(KEYS.server, { format: 1, ...write.record });
    else if (write.write === 'trim') this.#record(KEYS.trim(write.trim.logId), write.trim);
    else if (write.write === 'descriptor') {
      const { logId, logletId } = write.descriptor;
      const key = KEYS.descriptor(logletId);
      this.#keep(this.databases.records.put(key, encodeDescriptor(write.descriptor)));
      this.#keep(this.databases.records.put(KEYS.index(logId, logletId), Buffer.alloc(0)));
    } else if (write.write === 'forget') {
      const { logId, logletId } = write;
      for (const key of [KEYS.loglet(logletId), KEYS.descriptor(logletId), KEYS.index(logId, logletId)])
        this.#keep(this.databases.records.remove(key));
    } else this.#discard(write);
  }

  #putEntry(key: Buffer, value: Uint8Array): void {
    this.#keep(this.databases.entries.put(key, value));
    this.checksums.add(key, value);
    this.#written += estimateEntry(value.length);
  }

  /**
   * Marks entries as garbage. They are deleted later in small batches, so that a large loglet does not delay
   * a seal.
   */
  #discard({ copy, from, to }: Garbage): void {
    const key = KEYS.garbage(copy);
    const earlier = this.recordAt(key, garbageSchema);
    this.#record(key, { copy, from: earlier?.from ?? from, to });
  }

  #sweepLater(): void {
    if (this.#sweeping || this.#closing) return;
    this.#sweeping = true;
    void succeeds(this.#sweep()).then(() => {
      this.#sweeping = false;
    });
  }

  /**
   * Nothing refers to garbage, so a crash between two steps only leaves some of it to be swept after the next
   * start.
   */
  async #sweep(): Promise<void> {
    while (!this.#closing) {
      let swept = false;
      await this.#exclusive(() => {
        const [garbage] = this.#garbage();
        if (garbage === undefined) return Promise.resolve();
        swept = true;
        return this.#transaction(() => this.#sweepSome(garbage));
      });
      if (!swept) return;
    }
  }

  #sweepSome({ copy, from, to }: Garbage): void {
    const end = to - from > BigInt(SWEPT_AT_ONCE) ? from + BigInt(SWEPT_AT_ONCE) : to;
    for (let position = from; position < end; position += 1n)
      this.#keep(this.databases.entries.remove(borrowEntryKey(copy, position)));
    for (const removal of this.checksums.remove(copy, from, end)) this.#keep(removal);
    const key = KEYS.garbage(copy);
    // LMDB reuses the pages that a commit frees only after one more commit. Removing the marker separately
    // provides that commit, even if the store is full and receives no other.
    if (from === to) this.#keep(this.databases.records.remove(key));
    else this.#record(key, { copy, from: end, to });
  }

  #garbage(): Garbage[] {
    const prefix = KEYS.garbage('');
    const range = { start: prefix, end: prefix + AFTER_ALL, limit: 1 };
    return [...this.databases.records.getRange(range)].map(({ key, value }) =>
      decodeRecord(key, value, garbageSchema),
    );
  }

  #record(key: string, record: unknown): void {
    this.#keep(this.databases.records.put(key, encodeRecord(record)));
  }

  /**
   * Ignores the promise of a single put, because the transaction's promise reports the outcome of all of
   * them.
   */
  #keep(put: Promise<boolean>): void {
    // The puts of a batch share a promise, which needs only one handler.
    if (put !== this.#lastPut) put.catch(() => undefined);
    this.#lastPut = put;
  }

  async #transaction(change: () => void): Promise<void> {
    try {
      await this.databases.root.batch(change);
      // A cached read transaction would still show the state before this commit.
      this.databases.root.resetReadTxn();
      this.checksums.forget();
      this.#used = undefined;
      this.#reserve.committed(this.#written);
      this.#written = 0;
    } catch (error) {
      const cause = (error as { commitError?: Promise<unknown> }).commitError;
      throw await Promise.resolve(cause).then(
        () => error,
        (reason: unknown) => reason ?? error,
      );
    }
  }

  /** Runs actions one at a time, in order of arrival. The failure of one does not affect the next. */
  #exclusive(action: () => Promise<void>): Promise<void> {
    const run = this.#last.then(action, action);
    this.#last = run.catch(() => undefined);
    return run;
  }
}
