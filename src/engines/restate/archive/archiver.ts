import { largest, sumBy } from '../../../core/compare.ts';
import {
  findExtent,
  type History,
  type HistoryStart,
  type LogExtent,
  type LogGap,
} from '../../../core/restate/restore/history.ts';
import { lastReplicated } from '../../../core/restate/values.ts';
import type { HistoryWriter } from '../../../repository/restate/records/historyWriter.ts';
import { findEndByRecords } from '../../../repository/restate/records/moments.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { BackedUpRestate } from '../context.ts';
import { assertOwnChains } from '../observe/readRegisters.ts';
import { ArchiveClock } from './archiveClock.ts';
import { type ClusterView, ClusterWatch } from './clusterWatch.ts';
import { Compactor } from './compactor.ts';
import { LargeRecordLane } from './largeRecordLane.ts';
import { emptyExtent, LogTailer } from './logTailer.ts';
import { ReadAhead } from './readAhead.ts';
import { LOGS_AT_A_TIME, type Outcome, type Read, RoundReader } from './roundReader.ts';

/** What one round achieved. */
export interface Round {
  readonly history: History;
  /** Whether this round began the history. */
  readonly isNewHistory: boolean;
  readonly records: number;
  readonly storedBytes: number;
  /** Set if this round found the history complete up to this time, and stored that. */
  readonly completeUntil?: number;
  /** Whether the next round should follow at once. */
  readonly hasMore: boolean;
  /** Why some logs cannot be read to their tails, as whole sentences. */
  readonly obstacles: readonly string[];
}

/** The history that is being extended. */
interface Session {
  readonly archive: RecordArchive;
  readonly writer: HistoryWriter;
  readonly compactor: Compactor;
  readonly reader: RoundReader;
  /** The next round of a backlog. It continues the writer's history. */
  ahead?: ReadAhead<RoundReads | undefined> | undefined;
  /** Tails that were observed at one time and have not all been reached yet. */
  target?: Target | undefined;
  appendedAt: number;
  /** The revision of the view in which the writer was last compared with the repository. */
  revision: number;
}

interface Target {
  readonly at: number;
  readonly tails: ReadonlyMap<number, bigint>;
}

interface RoundReads {
  /** The time before the chains and the tails were read. */
  readonly at: number;
  readonly reads: readonly Read[];
}

/**
 * While the logs are idle, an empty batch is written this often, to show that the archive is still complete.
 */
const HEARTBEAT_MS = 5_000;
/** Two archivers may disagree about the nodes' time by less than this. */
const SET_BACK_MS = 30_000;

/**
 * Copies the committed records of all logs into the repository, one round at a time. It continues the newest
 * history if the cluster does, and begins a new one otherwise. Several archivers may run at once.
 */
export class Archiver {
  /** The time of the nodes, once a round has read it. */
  readonly clock: ArchiveClock;
  readonly #context: BackedUpRestate;
  readonly #isFollower: boolean;
  readonly #watch: ClusterWatch;
  #session: Session | undefined;

  constructor(context: BackedUpRestate, { isFollower }: { readonly isFollower: boolean }) {
    this.clock = new ArchiveClock(context);
    this.#context = context;
    this.#isFollower = isFollower;
    this.#watch = new ClusterWatch(context);
  }

  /** The archive that the last round wrote to. */
  get archive(): RecordArchive | undefined {
    return this.#session?.archive;
  }

  /** See `ClusterWatch.cachedVersions`. */
  get cachedVersions(): string | undefined {
    return this.#watch.cachedVersions;
  }

  /**
   * Throws `PortError` or `DrError` if the cluster or the repository fails. The next round then tries again.
   */
  async runRound(): Promise<Round> {
    const continued = this.#session && (await this.#storeReadAhead(this.#session));
    // The tails of that round are old, so another round has to follow.
    if (continued !== undefined) return { ...continued, hasMore: true };
    const { view, at } = await this.#poll();
    if (this.#session?.archive.fingerprint !== view.nodes.fingerprint) return await this.#attach(view);
    const session = this.#session;
    // A rollback may have lost records that only another archiver has stored. This one must then not store
    // other records under the same LSNs, or claim that its history is complete without the lost ones. So it
    // continues from the end of the whole archive, and compares that with the cluster.
    if (session.revision !== view.revision && (await session.archive.reachesBeyond(session.writer)))
      return await this.#attach(view);
    session.revision = view.revision;
    await session.compactor.makeRoom();
    const outcomes = await readLogs(session, view, session.writer.history.logs);
    const reads = outcomes.filter((outcome) => outcome.kind === 'read');
    if (reads.length < outcomes.length) return await this.#breakHistory(session, view, outcomes);
    return await this.#store(session, { at, reads });
  }

  /** Makes the next round record its time even if the logs are idle. */
  requestHeartbeat(): void {
    if (this.#session !== undefined) this.#session.appendedAt = 0;
  }

  /**
   * Repeats the ends of the logs in a batch without records. Only a later batch can show that one is missing,
   * so the loss of the last records would otherwise look like an archive that ends earlier.
   */
  async confirmEnds(): Promise<void> {
    await this.#session?.writer.append([], { logs: [] });
  }

  /** See `Compactor.request`. */
  requestCompaction(): void {
    this.#session?.compactor.request();
  }

  async close(): Promise<void> {
    const session = this.#session;
    this.#session = undefined;
    await session?.ahead?.drop();
    await session?.compactor.finish();
  }

  async #poll(): Promise<{ readonly view: ClusterView; readonly at: number }> {
    const began = this.clock.monotonic();
    const view = await this.#watch.poll();
    await this.clock.refresh([...view.reachable.values()]);
    return { view, at: this.clock.timeAt(began) };
  }

  /** The result is `undefined` if the cluster has changed, which is left to an ordinary round. */
  #readAhead(session: Session, extents: readonly LogExtent[]): ReadAhead<RoundReads | undefined> {
    return new ReadAhead(this.clock, async (isTaken) => {
      const { view, at } = await this.#poll();
      if (view.revision !== session.revision || view.nodes.fingerprint !== session.archive.fingerprint)
        return undefined;
      const reads = await readLogs(session, view, extents, isTaken);
      return reads.every((outcome) => outcome.kind === 'read') ? { at, reads } : undefined;
    });
  }

  async #storeReadAhead(session: Session): Promise<Round | undefined> {
    const { ahead } = session;
    if (ahead === undefined) return undefined;
    await session.compactor.makeRoom();
    session.ahead = undefined;
    const round = await ahead.take();
    return round && (await this.#store(session, round));
  }

  /** Stores a round. If there is a backlog, the next round is read meanwhile. */
  async #store(session: Session, round: RoundReads): Promise<Round> {
    const extents = round.reads.map(({ extent }) => extent);
    const ahead = round.reads.some(({ hasMore }) => hasMore) ? this.#readAhead(session, extents) : undefined;
    try {
      const stored = await this.#append(session, round);
      session.ahead = ahead;
      return stored;
    } catch (error) {
      await ahead?.drop();
      throw error;
    }
  }

  async #append(session: Session, { at, reads }: RoundReads): Promise<Round> {
    const runs = reads.flatMap(({ run }) => run ?? []);
    const completeUntil = advanceTarget(session, at, reads);
    const isIdle = this.#isFollower && Math.abs(at - session.appendedAt) < HEARTBEAT_MS;
    let storedBytes = 0;
    if (runs.length > 0 || (completeUntil !== undefined && !isIdle)) {
      const { history } = session.writer;
      storedBytes = await session.writer.append(runs, {
        ...(completeUntil === undefined ? keepEnd(history) : { completeUntil, ...chooseEpoch(history, at) }),
        // This must ascend even if an earlier follower's clock was ahead, or the history would not count as
        // followed.
        ...(this.#isFollower && { followedAt: Math.max(at, (history.followedAt ?? 0) + 1) }),
        logs: reads.map(({ extent }) => extent),
      });
      session.appendedAt = completeUntil === undefined ? 0 : at;
    }
    return {
      history: session.writer.history,
      isNewHistory: false,
      records: sumBy(runs, ({ from, to }) => Number(to - from)),
      storedBytes,
      ...(storedBytes > 0 && completeUntil !== undefined && { completeUntil }),
      hasMore: reads.some(({ hasMore }) => hasMore),
      obstacles: reads.flatMap(({ extent, obstacle }) =>
        obstacle ? [`Log ${extent.logId}: ${obstacle}.`] : [],
      ),
    };
  }

  /**
   * Resumes the newest history. The next round checks whether the cluster's logs still continue that history.
   */
  async #attach(view: ClusterView): Promise<Round> {
    await this.close();
    const archive = new RecordArchive(this.#context.repository, view.nodes.fingerprint);
    const newest = (await archive.listNumbers()).at(-1) ?? 0;
    const writer = newest === 0 ? undefined : await archive.resume(newest, this.#context.random.ulid());
    if (writer !== undefined) return this.#use(archive, writer, view, false);
    const logs = await this.#findOldest(view);
    return await this.#begin(archive, view, { number: newest + 1, reason: 'first', gaps: [], logs });
  }

  async #breakHistory(
    { archive, writer }: Session,
    view: ClusterView,
    outcomes: readonly Outcome[],
  ): Promise<Round> {
    const { number, start, completeUntil } = writer.history;
    // Another archiver may have got further in this history, or may have begun the next one already.
    const numbers = await archive.listNumbers();
    const stored = await archive.resume(number, this.#context.random.ulid());
    const isOvertaken = outcomes.some(
      ({ kind, before }) =>
        kind === 'gap' &&
        (findExtent(stored?.history ?? writer.history, before.logId)?.next ?? 0n) > before.next,
    );
    if (isOvertaken || numbers.some((other) => other > number)) return await this.#attach(view);
    const hasDiverged = outcomes.some(({ kind }) => kind === 'diverged');
    const gaps = outcomes.flatMap((outcome): LogGap[] =>
      outcome.kind === 'gap'
        ? [{ logId: outcome.before.logId, from: outcome.before.next, to: outcome.resumesAt }]
        : [],
    );
    const logs = hasDiverged
      ? await this.#findOldest(view)
      : outcomes.map((outcome) => skipGap(view, outcome, completeUntil === undefined));
    const rolledBack = await this.#findRolledBack(view, outcomes);
    const found: Omit<HistoryStart, 'at'> = hasDiverged
      ? { reason: 'diverged', gaps: [], ...(rolledBack.length > 0 && { rolledBack }) }
      : { reason: 'gap', gaps };
    // If the old history was never complete, nothing could be restored from it, so the new history inherits
    // the reason why it began.
    const why = completeUntil === undefined && !hasDiverged ? start : found;
    return await this.#begin(archive, view, { ...why, number: number + 1, logs });
  }

  /** A recovery that only moves records to other segments also ends a history, but it loses nothing. */
  async #findRolledBack(view: ClusterView, outcomes: readonly Outcome[]): Promise<number[]> {
    const diverged = outcomes.flatMap(({ kind, before }) => (kind === 'diverged' ? [before] : []));
    const lane = new LargeRecordLane();
    const found = await TaskPool.each(diverged, LOGS_AT_A_TIME, async ({ logId, next, last }) => {
      const record = await new LogTailer(this.#context, logId).readOne(view, next - 1n, lane);
      return typeof record === 'object' && record.createdAt === last?.createdAt ? [] : [logId];
    });
    return found.flat();
  }

  /** Finds the first record of each log that can still be read. */
  async #findOldest(view: ClusterView): Promise<LogExtent[]> {
    const lane = new LargeRecordLane();
    return await TaskPool.each([...view.logs], LOGS_AT_A_TIME, async ([logId, segments]) => {
      const tailer = new LogTailer(this.#context, logId);
      let extent = emptyExtent(logId, segments, segments[0]?.base ?? 1n);
      for (;;) {
        const step = await tailer.readOn(view, extent, 1, lane);
        if (step.kind !== 'gap') return extent;
        extent = emptyExtent(logId, segments, step.resumesAt);
      }
    });
  }

  async #begin(
    archive: RecordArchive,
    view: ClusterView,
    { number, logs, ...why }: Omit<HistoryStart, 'at'> & Pick<History, 'number' | 'logs'>,
  ): Promise<Round> {
    // With the chains of another cluster, a history would have records at wrong positions, and would mislead a rebuild.
    await assertOwnChains(this.#context, archive.fingerprint);
    const start = { ...why, at: this.clock.now() };
    const writer = await archive.begin({ number, start, clockEpoch: 1, logs }, this.#context.random.ulid());
    if (writer === undefined) return await this.#attach(view);
    await this.close();
    return this.#use(archive, writer, view, true);
  }

  #use(
    archive: RecordArchive,
    writer: HistoryWriter,
    { revision }: ClusterView,
    isNewHistory: boolean,
  ): Round {
    const compactor = new Compactor({ ...this.#context, clock: this.clock }, writer);
    this.#session = {
      archive,
      writer,
      compactor,
      reader: new RoundReader(this.#context),
      appendedAt: 0,
      revision,
    };
    return {
      history: writer.history,
      isNewHistory,
      records: 0,
      storedBytes: 0,
      hasMore: true,
      obstacles: [],
    };
  }
}

function readLogs(
  { reader, compactor }: Session,
  view: ClusterView,
  extents: readonly LogExtent[],
  isTaken = Promise.resolve(true),
): Promise<Outcome[]> {
  return reader.read(view, extents, async () => {
    if (!(await isTaken)) return false;
    await compactor.drain();
    return true;
  });
}

/**
 * Chooses where a log starts in the new history that follows a gap. If the gap is in the backlog, the log
 * skips ahead to its last segment. An earlier recovery may have left many holes in the backlog, and each hole
 * would otherwise end another history.
 */
function skipGap(view: ClusterView, { before, ...step }: Outcome, isBacklog: boolean): LogExtent {
  if (step.kind !== 'gap') return { ...before, from: before.next };
  const segments = view.logs.get(before.logId) ?? [];
  const skipsTo = isBacklog ? (lastReplicated(segments)?.base ?? 0n) : 0n;
  return emptyExtent(before.logId, segments, largest(step.resumesAt, skipsTo));
}

/**
 * The end of a history of the first format is derived from its last round, so an incomplete round must store
 * it.
 */
export function keepEnd(history: History): Pick<History, 'recordsUntil'> {
  const isFirstFormat = history.clockEpoch === undefined && history.completeUntil !== undefined;
  return isFirstFormat ? { recordsUntil: Math.max(0, findEndByRecords(history)) } : {};
}

/**
 * Begins a new epoch if the nodes' clocks were set back, so that the history does not claim to reach the
 * future.
 */
function chooseEpoch(
  { clockEpoch, completeUntil = 0 }: History,
  at: number,
): Pick<History, 'clockEpoch' | 'formerUntil'> {
  if (clockEpoch === undefined) return { clockEpoch: 1, formerUntil: completeUntil };
  return { clockEpoch: clockEpoch + Number(completeUntil > at + SET_BACK_MS) };
}

/** Returns the newest time whose tails these reads have reached. */
function advanceTarget(session: Session, at: number, reads: readonly Read[]): number | undefined {
  const tails = new Map(
    reads.flatMap(({ extent, tail }) => (tail === undefined ? [] : [[extent.logId, tail]])),
  );
  const current = reads.length > 0 && tails.size === reads.length ? { at, tails } : undefined;
  const reached = [current, session.target].find(
    (target) => target && reads.every(({ extent }) => extent.next >= (target.tails.get(extent.logId) ?? 0n)),
  );
  if (reached !== undefined || session.target === undefined)
    session.target = reached === current ? undefined : current;
  return reached?.at;
}
