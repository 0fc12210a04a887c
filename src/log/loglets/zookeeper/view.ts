import { largest, smallest } from '../../../core/compare.ts';
import { attempt, ignoreCorruption, isPortError, type PortError } from '../../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import type { LogTrim } from '../../../core/native/logletState.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { LogletRecord, ServerRecord, View } from '../../server/store.ts';
import type { OpenStore, StoredLoglet, Versioned } from './znodes.ts';

const LOGLETS_AT_A_TIME = 128;

/**
 * The part of the store that one call needs, fetched in advance because the state machine looks it up
 * synchronously. A look-up of anything that was not fetched is a bug, and throws.
 */
export class FetchedView implements View {
  readonly store: OpenStore;
  readonly #trims = new Map<LogId, Versioned<LogTrim | undefined> | undefined>();
  readonly #logs = new Map<LogId, readonly LogletId[]>();
  /** A damaged record is kept as its error, which the look-up throws. */
  readonly #loglets = new Map<LogletId, StoredLoglet | PortError | undefined>();
  readonly #descriptors = new Map<LogletId, Descriptor | PortError | undefined>();
  readonly #entries = new Map<number, ReadonlyMap<Position, Entry>>();

  constructor(store: OpenStore) {
    this.store = store;
  }

  /** Fetches the records and descriptors of these loglets. */
  async fetchLoglets(logletIds: readonly LogletId[]): Promise<void> {
    const { znodes } = this.store;
    await TaskPool.each(logletIds, LOGLETS_AT_A_TIME, async (logletId) => {
      // A record that is read first has a descriptor, unless the loglet is dropped in between.
      const [record, descriptor] = await Promise.all([
        attempt(() => znodes.readLoglet(logletId), 'corrupt'),
        attempt(() => znodes.readDescriptor(logletId), 'corrupt'),
      ]);
      const isDropped =
        record !== undefined &&
        descriptor === undefined &&
        (await znodes.session.stat(znodes.logletPath(logletId))) === undefined;
      this.#loglets.set(logletId, isDropped ? undefined : record);
      this.#descriptors.set(logletId, descriptor);
    });
  }

  async fetchTrim(logId: LogId): Promise<void> {
    this.#trims.set(logId, await this.store.znodes.readTrim(logId));
  }

  /** Fetches a log's trim point and all its loglets. */
  async fetchLog(logId: LogId): Promise<void> {
    const [copies] = await Promise.all([this.store.znodes.listCopies(logId), this.fetchTrim(logId)]);
    const logletIds = [...new Set(copies.map(({ logletId }) => logletId))];
    this.#logs.set(logId, logletIds);
    await this.fetchLoglets(logletIds);
  }

  /**
   * Fetches entries of a loglet whose record was fetched, in place of any that were fetched before. Returns
   * the position below which the view is complete.
   */
  async fetchEntries(
    { logletId, from, to }: { readonly logletId: LogletId; readonly from: Position; readonly to: Position },
    maxBytes = Number.POSITIVE_INFINITY,
  ): Promise<Position> {
    const record = ignoreCorruption(() => this.loglet(logletId));
    if (record === undefined) return to;
    const { znodes } = this.store;
    const held = { from: largest(from, record.firstHeld), to: smallest(to, record.localTail) };
    const fetched = await znodes.chunks(record).fetch(held, maxBytes);
    this.#entries.set(record.copy, fetched.entries);
    return fetched.to < held.to ? fetched.to : to;
  }

  storedTrim(logId: LogId): Versioned<LogTrim | undefined> | undefined {
    return lookUp(this.#trims, logId);
  }

  storedLoglet(logletId: LogletId): StoredLoglet | undefined {
    return lookUp(this.#loglets, logletId);
  }

  /** Whether the descriptor's znode exists, even if it is damaged. */
  hasDescriptor(logletId: LogletId): boolean {
    return this.#descriptors.get(logletId) !== undefined;
  }

  server(): ServerRecord {
    return this.store.server.value;
  }

  trim(logId: LogId): LogTrim | undefined {
    return this.storedTrim(logId)?.value;
  }

  loglet(logletId: LogletId): LogletRecord | undefined {
    return this.storedLoglet(logletId)?.value;
  }

  descriptor(logletId: LogletId): Descriptor | undefined {
    return lookUp(this.#descriptors, logletId);
  }

  logletsOf(logId: LogId): Iterable<LogletId> {
    return lookUp(this.#logs, logId) ?? [];
  }

  entry(copy: number, position: Position): Entry | undefined {
    return lookUp(this.#entries, copy)?.get(position);
  }
}

function lookUp<Key, Value>(fetched: ReadonlyMap<Key, Value | PortError>, key: Key): Value | undefined {
  if (!fetched.has(key)) throw new Error(`${key} was not fetched from ZooKeeper`);
  const value = fetched.get(key);
  if (isPortError(value)) throw value;
  return value;
}
