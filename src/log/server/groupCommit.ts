import { sumBy, takeBatch } from '../../core/compare.ts';
import { PortError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import type { LogTrim } from '../../core/native/logletState.ts';
import type { CommandKind, Commands, Replies } from './machine/commands.ts';
import { step } from './machine/machine.ts';
import {
  type LogletRecord,
  type LogStore,
  PartialCopyError,
  type ServerRecord,
  StoreFullError,
  type View,
  type Write,
} from './store.ts';
import { ChangedLoglets } from './tails.ts';

/** Called after each batch that was committed. */
export type BatchObserver = (batch: { readonly commands: number; readonly writes: number }) => void;

interface QueuedCommand {
  readonly sizeBytes: number;
  /** Runs the command against the batch's view. The returned `settle` is called once the batch is durable. */
  readonly run: (view: Overlay) => { readonly writes: readonly Write[]; readonly settle: () => void };
  readonly full: (detail: string) => void;
  readonly fail: (error: unknown) => void;
}

const BATCH_BYTES = 32 * 1024 * 1024;
const BATCH_COMMANDS = 1_024;
/** A repair that reaches either size gains little from sharing a flush, and would delay the rest of its batch. */
const LARGE_REPAIR = { bytes: 1024 * 1024, entries: 2_048 };

/**
 * Commits commands in batches:
 *
 *   1. Take the commands that arrived while the previous batch was being written.
 *   2. Run each against a view of the store that includes the writes of the commands before it.
 *   3. Make all their writes durable in one commit.
 *   4. Only then reply.
 *
 * A crash before step 3 completes loses the whole batch, and none of it was acknowledged.
 *
 * Each large repair is a batch of its own, and these batches alternate with the others. An append therefore waits
 * for one such repair, however many are queued. To the clients, a repair that is overtaken has merely arrived later.
 */
export class GroupCommit {
  readonly changed: ChangedLoglets = new ChangedLoglets();
  readonly #store: LogStore;
  readonly #recent: RecentRecords;
  readonly #observe: BatchObserver;
  #queue: QueuedCommand[] = [];
  readonly #largeRepairs: QueuedCommand[] = [];
  #running: Promise<void> | undefined;
  #failure: PortError | undefined;

  constructor(store: LogStore, observe: BatchObserver = () => {}) {
    this.#store = store;
    this.#recent = new RecentRecords(store);
    this.#observe = observe;
  }

  /** Set once a commit has failed with an unknown outcome. This process then stops using the store. */
  get failure(): PortError | undefined {
    return this.#failure;
  }

  /** A cached view of the committed state. It includes partial copies, so that their entries can be read. */
  get view(): View {
    return this.#recent;
  }

  submit<Kind extends CommandKind>(kind: Kind, command: Commands[Kind]): Promise<Replies[Kind]> {
    if (this.#failure) return Promise.reject(this.#failure);
    const entries = 'entries' in command ? command.entries : [];
    const sizeBytes = sumBy(entries, ({ payload }) => payload.length);
    const isLarge = sizeBytes >= LARGE_REPAIR.bytes || entries.length >= LARGE_REPAIR.entries;
    const queue = kind === 'repair' && isLarge ? this.#largeRepairs : this.#queue;
    return new Promise((resolve, reject) => {
      queue.push({
        sizeBytes,
        run: (view) => {
          view.command = kind;
          const { reply, writes } = step(view, kind, command);
          return { writes, settle: () => resolve(reply) };
        },
        full: (detail) => resolve(fullReply(command, detail) as Replies[Kind]),
        fail: reject,
      });
      this.#running ??= this.#drain();
    });
  }

  /** Resolves when everything submitted so far has been answered. */
  async idle(): Promise<void> {
    while (this.#running) await this.#running;
  }

  async #drain(): Promise<void> {
    // Wait one microtask, so that commands that arrive together share the first batch.
    await Promise.resolve();
    while (this.#queue.length > 0 || this.#largeRepairs.length > 0) {
      if (this.#queue.length > 0) await this.#commit(this.#take());
      const repair = this.#largeRepairs.shift();
      if (repair !== undefined) await this.#commit([repair]);
    }
    this.#running = undefined;
  }

  #take(): QueuedCommand[] {
    let room = BATCH_BYTES;
    return takeBatch(this.#queue, ({ sizeBytes }, index) => {
      room -= sizeBytes;
      return room >= 0 && index < BATCH_COMMANDS;
    });
  }

  async #commit(batch: readonly QueuedCommand[]): Promise<void> {
    if (this.#failure) {
      for (const waiting of batch) waiting.fail(this.#failure);
      return;
    }
    const { writes, settled } = this.#runAll(batch);
    try {
      this.changed.begin(writes);
      if (writes.length > 0) await this.#store.commit(writes);
      this.changed.end();
      this.#recent.committed(writes);
      this.#observe({ commands: batch.length, writes: writes.length });
      for (const { settle } of settled) settle();
    } catch (error) {
      if (error instanceof StoreFullError) await this.#oneByOne(settled, error);
      else this.#failAll(settled, error);
    }
  }

  #runAll(batch: readonly QueuedCommand[]) {
    const view = new Overlay(this.#recent);
    const writes: Write[] = [];
    const settled: { waiting: QueuedCommand; settle: () => void }[] = [];
    for (const waiting of batch) {
      try {
        const ran = waiting.run(view);
        // Most batches have a single command, and nothing reads the view after the last one.
        if (waiting !== batch.at(-1)) view.apply(ran.writes);
        for (const write of ran.writes) writes.push(write);
        settled.push({ waiting, settle: ran.settle });
      } catch (error) {
        waiting.fail(error);
      }
    }
    return { writes, settled };
  }

  /**
   * Retries a batch that did not fit, one command at a time. A seal may still fit, and must not fail because
   * of entries in its batch.
   */
  async #oneByOne(settled: readonly { waiting: QueuedCommand }[], error: StoreFullError): Promise<void> {
    if (settled.length === 1) settled[0]?.waiting.full(error.message);
    else for (const { waiting } of settled) await this.#commit([waiting]);
  }

  #failAll(settled: readonly { waiting: QueuedCommand }[], cause: unknown): void {
    this.#recent.forget();
    const failed = { subject: 'LogServer store', cause };
    const unknown = new PortError('outcomeUnknown', {
      ...failed,
      message: 'a commit failed; after a restart, the store holds either the entire commit or none of it',
    });
    this.#failure = new PortError('unavailable', {
      ...failed,
      message: 'an earlier commit failed, so this process no longer uses the store',
    });
    for (const { waiting } of settled) waiting.fail(unknown);
  }
}

/**
 * Builds the reply for a full store. `seal` has one answer per loglet; every other command has a single
 * answer.
 */
function fullReply(command: Commands[CommandKind], detail: string): Replies[CommandKind] {
  const answer = { ok: false, refusal: { code: 'full', detail } } as const;
  return 'logletIds' in command ? command.logletIds.map((logletId) => ({ logletId, answer })) : answer;
}

/**
 * A view that includes uncommitted writes, so that the commands of one batch see each other's effects.
 * Nothing that is read from it may be sent in a reply before the batch is durable.
 */
class Overlay implements View {
  /** The command that is running. */
  command: CommandKind | undefined;
  readonly #base: View;
  #server: ServerRecord | undefined;
  readonly #trims = new Map<LogId, LogTrim>();
  readonly #loglets = new Map<LogletId, LogletRecord | undefined>();
  readonly #descriptors = new Map<LogletId, Descriptor | undefined>();
  readonly #entries = new Map<string, Entry>();

  constructor(base: View) {
    this.#base = base;
  }

  apply(writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.write === 'server') this.#server = write.record;
      else if (write.write === 'trim') this.#trims.set(write.trim.logId, write.trim);
      else if (write.write === 'loglet') this.#loglets.set(write.record.logletId, write.record);
      else if (write.write === 'descriptor')
        this.#descriptors.set(write.descriptor.logletId, write.descriptor);
      else if (write.write === 'entry')
        this.#entries.set(entryKey(write.copy, write.entry.position), write.entry);
      else if (write.write === 'forget') this.#forget(write.logletId);
    }
  }

  #forget(logletId: LogletId): void {
    this.#loglets.set(logletId, undefined);
    this.#descriptors.set(logletId, undefined);
  }

  server(): ServerRecord {
    return this.#server ?? this.#base.server();
  }

  trim(logId: LogId): LogTrim | undefined {
    return this.#trims.get(logId) ?? this.#base.trim(logId);
  }

  loglet(logletId: LogletId): LogletRecord | undefined {
    const record = this.#loglets.has(logletId) ? this.#loglets.get(logletId) : this.#base.loglet(logletId);
    return record?.partial === undefined ? record : this.#revealPartial(record);
  }

  /**
   * Only commands that do not report the tail of an open loglet may see a partial copy. `close` makes it an
   * ordinary copy again: once the end is final, nothing depends on the copy's tail, and a repair can complete
   * it. A closed loglet was installed, so the copy also regains the activation mark that it may have lost.
   */
  #revealPartial(record: LogletRecord): LogletRecord {
    if (this.command === 'trim' || this.command === 'drop') return record;
    const descriptor = this.command === 'close' ? this.descriptor(record.logletId) : undefined;
    if (descriptor === undefined) throw new PartialCopyError(record);
    const { partial: _, ...ordinary } = record;
    return { activatedAt: descriptor.chainVersion, ...ordinary };
  }

  descriptor(logletId: LogletId): Descriptor | undefined {
    return this.#descriptors.has(logletId)
      ? this.#descriptors.get(logletId)
      : this.#base.descriptor(logletId);
  }

  *logletsOf(logId: LogId): Iterable<LogletId> {
    const seen = new Set<LogletId>();
    for (const [logletId, record] of this.#loglets) {
      seen.add(logletId);
      if (record?.logId === logId) yield logletId;
    }
    for (const logletId of this.#base.logletsOf(logId)) {
      if (!seen.has(logletId)) yield logletId;
    }
  }

  entry(copy: number, position: Position): Entry | undefined {
    return this.#entries.get(entryKey(copy, position)) ?? this.#base.entry(copy, position);
  }
}

export function entryKey(copy: number, position: Position): string {
  return `${copy}/${position}`;
}

const CACHED_LOGLETS = 1_024;

/**
 * The view of the store that commands use, with frequently read records cached in decoded form. One process
 * owns the store exclusively, so its last commit is always the current state. An inventory bypasses this
 * cache, because it must detect a record that is damaged on disk even if no command needs to read it.
 */
class RecentRecords implements View {
  readonly #store: View;
  #server: ServerRecord | undefined;
  readonly #loglets = new Map<LogletId, LogletRecord>();

  constructor(store: View) {
    this.#store = store;
  }

  /** Updates the cache with writes that are now durable. */
  committed(writes: readonly Write[]): void {
    for (const write of writes) {
      if (write.write === 'server') this.#server = write.record;
      else if (write.write === 'loglet') this.#keep(write.record);
      else if (write.write === 'forget') this.#loglets.delete(write.logletId);
    }
  }

  /** Clears the cache when the contents of the store are no longer known. */
  forget(): void {
    this.#server = undefined;
    this.#loglets.clear();
  }

  server(): ServerRecord {
    this.#server ??= this.#store.server();
    return this.#server;
  }

  loglet(logletId: LogletId): LogletRecord | undefined {
    const cached = this.#loglets.get(logletId);
    if (cached !== undefined) return cached;
    const stored = this.#read(logletId);
    if (stored !== undefined) this.#keep(stored);
    return stored;
  }

  trim(logId: LogId): LogTrim | undefined {
    return this.#store.trim(logId);
  }

  descriptor(logletId: LogletId): Descriptor | undefined {
    return this.#store.descriptor(logletId);
  }

  logletsOf(logId: LogId): Iterable<LogletId> {
    return this.#store.logletsOf(logId);
  }

  entry(copy: number, position: Position): Entry | undefined {
    return this.#store.entry(copy, position);
  }

  #read(logletId: LogletId): LogletRecord | undefined {
    try {
      return this.#store.loglet(logletId);
    } catch (error) {
      if (error instanceof PartialCopyError) return error.record;
      throw error;
    }
  }

  /** Caches a record. If the cache is full, the record that was cached longest ago is evicted. */
  #keep(record: LogletRecord): void {
    this.#loglets.delete(record.logletId);
    this.#loglets.set(record.logletId, record);
    const [oldest] = this.#loglets.keys();
    if (this.#loglets.size > CACHED_LOGLETS && oldest !== undefined) this.#loglets.delete(oldest);
  }
}
