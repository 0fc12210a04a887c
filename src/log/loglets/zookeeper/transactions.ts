import { attempt, isPortError, PortError } from '../../../core/errors.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Clock, Random } from '../../../system/ports.ts';
import { backOffMs } from '../../../system/retry.ts';
import { encodeDescriptor, encodeRecord, encodeServer } from '../../server/lmdb/records.ts';
import type { Step } from '../../server/machine/commands.ts';
import type { LogletRecord, Write } from '../../server/store.ts';
import type { Operation } from '../../zookeeper/operations.ts';
import { bucketOf, encodeChunks, type Session } from './chunks.ts';
import { FetchedView } from './view.ts';
import type { OpenStore } from './znodes.ts';

export interface TransactionsOptions {
  readonly session: Session;
  /** Reads the server record, after formatting the ensemble if necessary. It does not sync. */
  readonly open: () => Promise<OpenStore>;
  readonly clock: Clock;
  readonly random: Random;
  /** How long a call keeps trying if other clients write first. */
  readonly timeoutMs: number;
}

/** Fetches what a command needs into the view, and decides it. It runs again after each conflict. */
export type Decide<Reply> = (view: FetchedView) => Promise<Step<Reply>>;

/**
 * The most loglet records that one transaction writes, which keeps it below ZooKeeper's request limit. Only
 * `seal`, `trim`, `pause` and `resume` write several. The first two are idempotent and run again for the
 * rest, and the callers of the others pass no more than this.
 */
export const RECORDS_PER_TRANSACTION = 250;

/**
 * Runs control commands as optimistic transactions: read, decide, and then write in one `multi` that checks
 * the versions of the server record and of every record that it changes. The reply is returned only after
 * that `multi` succeeds, even if it writes nothing, so no command is answered from behind a fence.
 */
export class Transactions {
  readonly #deps: TransactionsOptions;
  #last: Promise<unknown> = Promise.resolve();
  /** The latest failure to reach the ensemble. */
  #failure: PortError | undefined;

  constructor(deps: TransactionsOptions) {
    this.#deps = deps;
  }

  /**
   * Commands run one at a time, because they would conflict on the server record. If the ensemble is
   * unreachable, the waiting commands fail together instead of waiting for one timeout each.
   */
  run<Reply>(decide: Decide<Reply>): Promise<Reply> {
    const earlier = this.#failure;
    const result = this.#last.then(async () => {
      if (this.#failure !== undefined && this.#failure !== earlier) throw this.#failure;
      const reply = await attempt(() => this.#untilCommitted(decide), 'unavailable');
      if (!isPortError(reply)) return reply;
      this.#failure = reply;
      throw reply;
    });
    this.#last = result.catch(() => undefined);
    return result;
  }

  async #untilCommitted<Reply>(decide: Decide<Reply>): Promise<Reply> {
    const { session, open, clock, random, timeoutMs } = this.#deps;
    const deadline = clock.now() + timeoutMs;
    let turns: readonly Operation[] = [];
    for (let conflicts = 0; ; ) {
      // Taking the turn stops the appenders that won the last attempt. Like any write, it also acts as a
      // sync.
      await (turns.length > 0 ? session.multi(turns) : session.sync());
      const view = new FetchedView(await open());
      const { reply, writes } = await decide(view);
      const records = writes.flatMap((write) => (write.write === 'loglet' ? write.record : []));
      const deferred = new Set(records.slice(RECORDS_PER_TRANSACTION));
      const now = writes.filter((write) => write.write !== 'loglet' || !deferred.has(write.record));
      const startedAt = clock.now();
      if (await commit(view, now, random)) {
        if (deferred.size === 0) return reply;
        continue;
      }
      if (conflicts > 0 && clock.now() > deadline)
        throw new PortError('unavailable', {
          subject: 'zookeeper write',
          message: `other clients kept writing first for ${timeoutMs} ms`,
        });
      const existing = records.filter((one) => !deferred.has(one) && view.loglet(one.logletId) !== undefined);
      turns = existing.map((record) => view.store.znodes.takeTurn(record));
      if (conflicts > 0) await backOff(this.#deps, conflicts - 1, startedAt);
      conflicts += 1;
    }
  }
}

/**
 * Sleeps for a random multiple of the time that the failed write took, so that the delay suits the ensemble's
 * latency. The range doubles with each conflict.
 */
export function backOff(
  { clock, random }: Pick<TransactionsOptions, 'clock' | 'random'>,
  conflicts: number,
  startedAt: number,
): Promise<void> {
  const roundTripMs = Math.min(50, Math.max(1, clock.now() - startedAt));
  const rangeMs = backOffMs({ firstMs: 2 * roundTripMs, mostMs: 32 * roundTripMs }, conflicts);
  return clock.sleep(2 * roundTripMs + random.below(rangeMs));
}

/** Returns false, having changed nothing, if another client wrote first. */
async function commit(view: FetchedView, writes: readonly Write[], random: Random): Promise<boolean> {
  const { znodes, server } = view.store;
  const { version } = server;
  const record = writes.findLast((write) => write.write === 'server')?.record;
  const operations: Operation[] = [
    record === undefined
      ? { type: 'check', path: znodes.serverPath, version }
      : { type: 'set', path: znodes.serverPath, data: encodeServer(record), version },
    ...writes.flatMap((write) => recordOperations(view, write)),
    // A descriptor is a child of its loglet's record, so it is created afterwards.
    ...writes.flatMap((write) => descriptorOperations(view, write)),
  ];
  const entries = writes.flatMap((write) => (write.write === 'entry' ? write.entry : []));
  const loglet = writes.find((write) => write.write === 'loglet')?.record;
  if (loglet !== undefined) operations.push(...(await entryOperations(view, loglet, entries, random)));
  return (await znodes.session.multi(operations)).ok;
}

/**
 * A `discard` needs no operation: the sweep finds unreferenced entries by comparing them with the records.
 */
function recordOperations(view: FetchedView, write: Write): Operation[] {
  const { znodes } = view.store;
  if (write.write === 'loglet') return logletOperations(view, write.record);
  if (write.write === 'trim') {
    const [path, data] = [znodes.logPath(write.trim.logId), encodeRecord(write.trim)];
    const stored = view.storedTrim(write.trim.logId);
    return [stored ? { type: 'set', path, data, version: stored.version } : { type: 'create', path, data }];
  }
  if (write.write !== 'forget') return [];
  const { logletId } = write;
  const descriptor = view.hasDescriptor(logletId) ? [znodes.descriptorPath(logletId)] : [];
  return [
    ...descriptor.map((path): Operation => ({ type: 'delete', path })),
    { type: 'delete', path: znodes.logletPath(logletId), version: view.storedLoglet(logletId)?.version },
  ];
}

function logletOperations(view: FetchedView, record: LogletRecord): Operation[] {
  const { znodes } = view.store;
  const [path, data] = [znodes.logletPath(record.logletId), encodeRecord(record)];
  const chunks = view.store.znodes.chunks(record);
  const stored = view.storedLoglet(record.logletId);
  if (stored !== undefined)
    return [
      { type: 'set', path, data, version: stored.version },
      ...chunks.extend(stored.value.localTail, record.localTail),
    ];
  const log = view.storedTrim(record.logId) === undefined ? [znodes.logPath(record.logId)] : [];
  return [
    ...log.map((logPath): Operation => ({ type: 'create', path: logPath })),
    { type: 'create', path, data },
    ...chunks.initialize(record.localTail),
  ];
}

function descriptorOperations(view: FetchedView, write: Write): Operation[] {
  if (write.write !== 'descriptor') return [];
  const { logletId } = write.descriptor;
  const [path, data] = [view.store.znodes.descriptorPath(logletId), encodeDescriptor(write.descriptor)];
  return [view.hasDescriptor(logletId) ? { type: 'set', path, data } : { type: 'create', path, data }];
}

/** Stages the entries of a `store` or `repair`, and returns the operations that place them. */
async function entryOperations(
  view: FetchedView,
  record: LogletRecord,
  entries: readonly Entry[],
  random: Random,
): Promise<Operation[]> {
  const chunks = view.store.znodes.chunks(record);
  const runs = consecutiveRuns(entries);
  const operations: Operation[] = [];
  for (const { from, run } of runs) {
    // The size of several runs is not bounded by that of each run, so they are all staged.
    const encoded = encodeChunks(run, random).map((one) =>
      runs.length > 1 ? { ...one, isStaged: true } : one,
    );
    await chunks.stage(encoded);
    operations.push(...chunks.place(from, encoded));
  }
  // Entries below the old tail replace damaged ones, whose buckets may have been deleted.
  const tail = view.loglet(record.logletId)?.localTail ?? 0n;
  const healed = entries.filter(({ position }) => position < tail).map(({ position }) => bucketOf(position));
  for (const bucket of new Set(healed))
    await view.store.znodes.session.multi([{ type: 'create', path: chunks.bucketPath(bucket) }]);
  return operations;
}

function consecutiveRuns(entries: readonly Entry[]): { from: Entry['position']; run: Entry[] }[] {
  const runs: { from: Entry['position']; run: Entry[] }[] = [];
  for (const entry of entries) {
    const last = runs.at(-1);
    if (last !== undefined && last.from + BigInt(last.run.length) === entry.position) last.run.push(entry);
    else runs.push({ from: entry.position, run: [entry] });
  }
  return runs;
}
