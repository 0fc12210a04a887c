import { closeSync, fstatSync, openSync, statfsSync, writeSync } from 'node:fs';
import type { Room } from '../../../core/logletState.ts';
import { succeeds } from '../../../system/durableFile.ts';
import { roomIn } from '../../../system/files.ts';
import { type LogStore, StoreFullError, type Write } from '../store.ts';
import type { Backlog } from './backlog.ts';
import type { OwnerRecord } from './owner.ts';
import {
  AFTER_ALL,
  type Databases,
  decodeRecord,
  encodeDescriptor,
  encodeEntry,
  encodeRecord,
  entryKey,
  type Garbage,
  garbageSchema,
  KEYS,
  LmdbView,
} from './records.ts';

const SWEPT_AT_ONCE = 512;
const PAGE_BYTES = 4096;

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

  constructor(databases: Databases, reserve: Reserve, release: () => Promise<void>) {
    super(databases);
    this.#reserve = reserve;
    this.#release = release;
    this.#sweepLater();
  }

  async commit(writes: readonly Write[]): Promise<void> {
    this.makeRoom(estimateBytes(writes));
    await this.apply(writes);
  }

  /** Commits a backlog, then the writes, and a new owner record. Room must have been made for the entries. */
  protected async apply(writes: readonly Write[], backlog?: Backlog, owner?: OwnerRecord): Promise<void> {
    await this.#exclusive(() =>
      this.#transaction(() => {
        for (const { key, value } of backlog?.entries() ?? [])
          this.#keep(this.databases.entries.put(key, value));
        for (const record of backlog?.loglets() ?? []) this.#put({ write: 'loglet', record });
        for (const write of writes) this.#put(write);
        if (owner !== undefined) this.#record(KEYS.owner, owner);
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

  protected makeRoom(entryBytes: number): void {
    if (entryBytes > 0) this.#reserve.makeRoom(this.#usedBytes(), entryBytes);
  }

  protected tryMakeRoom(entryBytes: number): boolean {
    return this.#reserve.tryMakeRoom(this.#usedBytes(), entryBytes);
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
    if (write.write === 'entry') {
      const { copy, entry } = write;
      this.#keep(this.databases.entries.put(entryKey(copy, entry.position), encodeEntry(entry)));
    } else if (write.write === 'loglet') this.#record(KEYS.loglet(write.record.logletId), write.record);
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
      this.#keep(this.databases.entries.remove(entryKey(copy, position)));
    const key = KEYS.garbage(copy);
    if (end === to) this.#keep(this.databases.records.remove(key));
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
      this.#used = undefined;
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

/** The most room that the entries among these writes can need in the file. */
export function estimateBytes(writes: readonly Write[]): number {
  let bytes = 0;
  let copy: number | undefined;
  for (const write of writes) {
    if (write.write !== 'entry') continue;
    // A copy's entries are adjacent, so they share one fresh leaf.
    if (write.copy !== copy) bytes += PAGE_BYTES;
    copy = write.copy;
    // A large entry takes whole pages. Small ones share leaves, which stay at least a quarter full.
    const size = Math.max(256, write.entry.payload.length + 64);
    bytes += Math.min(4 * size, Math.ceil(size / PAGE_BYTES) * PAGE_BYTES);
  }
  return bytes;
}

/** Kept free inside the file for seals and other small commits. */
const CONTROL_BYTES = 4 * 1024 * 1024;
const GROWTH_BYTES = 8 * 1024 * 1024;
/** The growth for journaled appends. Flushing more zeros at once would block the journal's writes. */
const SMALL_GROWTH_BYTES = 128 * 1024;
const ZEROS = Buffer.alloc(256 * 1024);

/**
 * Manages preallocated space in the store's file. The file is extended with zeros *before* entries are
 * written, so a full disk is detected here, when the write is easy to refuse, rather than in the middle of a
 * commit. Part of the space is reserved for seals, and entries cannot use it.
 */
export class Reserve {
  readonly #path: string;
  readonly #file: number;
  /**
   * Stays set until the file grows again. A small entry that still fits does not mean that the next large one
   * will.
   */
  #isFull = false;
  /** The file never shrinks, so it is at least this large. */
  #knownSize = 0;

  constructor(path: string) {
    this.#path = path;
    // Open in append mode: LMDB also grows the file, and our zeros must never overwrite one of its pages.
    this.#file = openSync(path, 'a');
  }

  /**
   * Makes room for `entryBytes` beyond `usedBytes`. Throws `StoreFullError` if it cannot, and no data is lost
   * in that case.
   */
  makeRoom(usedBytes: number, entryBytes: number, spareBytes = GROWTH_BYTES): void {
    const needed = usedBytes + entryBytes + CONTROL_BYTES;
    if (this.#knownSize >= needed || this.#size() >= needed) return;
    try {
      this.#grow(needed + (this.#isFull ? GROWTH_BYTES : spareBytes));
      this.#isFull = false;
    } catch (error) {
      // The file may have grown enough before the write failed.
      if (this.#size() >= needed) return;
      this.#isFull = true;
      throw new StoreFullError(`no room for ${entryBytes} bytes: ${(error as Error).message}`);
    }
  }

  room(usedBytes: number): Room | undefined {
    // Try again to grow a full store. Nothing else would try, because a full store is given no new loglets.
    this.#isFull &&= !this.tryMakeRoom(usedBytes, GROWTH_BYTES);
    if (this.#isFull) return 'none';
    const { bavail, blocks, bsize } = statfsSync(this.#path);
    // Never report `none` here: entries are accepted as long as the file has room, however full the disk is.
    return roomIn({ free: bavail * bsize, all: blocks * bsize }) && 'little';
  }

  /** Like `makeRoom`, but the file grows in small steps, and a failure does not mark the store as full. */
  tryMakeRoom(usedBytes: number, entryBytes: number): boolean {
    const wasFull = this.#isFull;
    try {
      this.makeRoom(usedBytes, entryBytes, SMALL_GROWTH_BYTES);
      return true;
    } catch {
      this.#isFull = wasFull;
      return false;
    }
  }

  close(): void {
    closeSync(this.#file);
  }

  #size(): number {
    this.#knownSize = fstatSync(this.#file).size;
    return this.#knownSize;
  }

  #grow(target: number): void {
    for (let missing = target - this.#size(); missing > 0; ) {
      missing -= writeSync(this.#file, ZEROS, 0, Math.min(missing, ZEROS.length));
    }
  }
}
