import type { Span } from '../../../core/archive.ts';
import { sumBy } from '../../../core/compare.ts';
import { asFailure, type Failure } from '../../../core/errors.ts';
import { type LogId, logId } from '../../../core/ids.ts';
import { MIB } from '../../../core/quantities.ts';
import { unpackBatches } from '../../../repository/native/moments/batchedEntries.ts';
import type { Run } from '../../../repository/native/moments/format.ts';
import { viewIncomplete } from '../../../repository/native/moments/incomplete.ts';
import { diffMoments, type Moment } from '../../../repository/native/moments/moment.ts';
import { findArchivedMoment } from '../../../repository/native/moments/moments.ts';
import { PERIOD_MS } from '../../../repository/native/moments/periods.ts';
import { BatchWriter, type PeriodLimits } from '../../../repository/native/moments/writer.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { type Clock, silentReporter, steadyClock } from '../../../system/ports.ts';
import type { LogDataBackup } from '../backup/backupData.ts';
import type { DataBackup } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { AbandonedLogs } from './abandonedLogs.ts';
import { type ArchivedLog, type Collected, EXCESS_BYTES } from './archivedLog.ts';
import { CatchUps } from './catchUps.ts';
import { EagerLogs } from './eagerLogs.ts';
import { type Candidate, IncompleteMoments, leaveOut } from './incompleteMoments.ts';
import { LogWatch } from './logWatch.ts';
import { MomentFinder, type MomentRequest } from './momentFinder.ts';
import { prefetch } from './prefetch.ts';

export interface ArchiverOptions extends PeriodLimits {
  /** The interval between moments that need a pause. */
  readonly momentEveryMs: number;
  /** The interval between moments while all logs are idle. */
  readonly heartbeatMs: number;
  /** How long the moments wait for a log before they name it as incomplete. */
  readonly incompleteAfterMs: number;
  readonly roundBytes: number;
  /** True for a single backup that no follower is expected to continue. */
  readonly isSingle: boolean;
  /** Reads nothing beyond the next moment. `verifyLatest` takes such entries for a backup that has lost its moment. */
  readonly endsAtMoment: boolean;
  /** The results of backups that have just run, which the first round need not repeat. */
  readonly saved: readonly LogDataBackup[];
}

const DEFAULTS: ArchiverOptions = {
  momentEveryMs: 2_000,
  heartbeatMs: 4_000,
  incompleteAfterMs: 4_000,
  roundBytes: 4 * MIB,
  periodMs: PERIOD_MS,
  periodBytes: 16 * MIB,
  isSingle: false,
  endsAtMoment: false,
  saved: [],
};
/** A moment fails if a log was reconfigured since the chains were read, so older chains are read again. */
const STALE_MS = 1_000;
const READS_AT_A_TIME = 8;
/** A failed pause is repeated in the next round, but only this often, because each one delays appends. */
const QUICK_RETRIES = 2;

/** The times are by the steady clock. */
export interface Round {
  readonly entries: number;
  readonly storedBytes: number;
  /** True if committed entries did not fit into this round. */
  readonly hasMore: boolean;
  /** Every entry that was acknowledged before this time is in the repository. */
  readonly completeUntil: number | undefined;
  /** The newest complete moment was still the state of the logs at this time. */
  readonly momentAt: number | undefined;
  /** The logs that the round's moment names as incomplete. */
  readonly incomplete: readonly LogId[] | undefined;
  /** Why the round recorded no complete moment. */
  readonly obstacle: string | undefined;
  /** The positions that were trimmed before they were archived. */
  readonly trimmed: readonly (Span & { readonly logId: LogId })[];
  /** The logs that the follower has reconfigured, because their ends stayed undecided. */
  readonly reconfigured: readonly LogId[];
  readonly conflicts: readonly { readonly logId: LogId; readonly message: string }[];
  /** An error of the work that runs beside the rounds. */
  readonly failure: Failure | undefined;
}

interface Started {
  readonly watch: LogWatch;
  readonly finder: MomentFinder;
  readonly incomplete: IncompleteMoments;
  /** True if the archive had no complete moment. */
  readonly wasEmpty: boolean;
}

/**
 * Archives the entries of all logs in rounds. A round finds a moment, reads the new entries, and writes both as
 * one batch. Archivers share no state, so any number of them can run at once.
 */
export class Archiver {
  readonly writer: BatchWriter;
  readonly incompleteWriter: BatchWriter;
  readonly #deps: DataBackup;
  readonly #options: ArchiverOptions;
  readonly #clock: Clock;
  readonly #catchUps: CatchUps;
  readonly #abandoned: AbandonedLogs;
  readonly #eager: EagerLogs;
  #started: Started | undefined;
  /** A moment whose entries did not fit into one round. */
  #waiting: Candidate | undefined;
  #stored: Moment | undefined;
  #pauseDueAt = Number.NEGATIVE_INFINITY;
  #failedPauses = 0;
  /** True if the last round left the watch with the chains and tails that the next moment starts from. */
  #isCurrent = false;
  #obstacle: string | undefined;
  #refreshedAt = 0;
  #rounds = 0;
  #readsAtATime = READS_AT_A_TIME;

  constructor(
    { cluster, archive, writtenBy }: DataBackup & { readonly writtenBy: string },
    options: Partial<ArchiverOptions> = {},
  ) {
    this.#deps = { archive, cluster: { ...cluster, reporter: silentReporter } };
    this.#options = { ...DEFAULTS, ...options };
    this.#clock = steadyClock(cluster.clock);
    const { clock, random, name: clusterName } = cluster;
    const author = { clock, random, clusterName, writtenBy };
    this.writer = new BatchWriter({ ...author, archive, isSingle: this.#options.isSingle }, this.#options);
    this.incompleteWriter = new BatchWriter({ ...author, archive: viewIncomplete(archive) }, this.#options);
    this.#eager = new EagerLogs(this.#clock, this.#options.momentEveryMs);
    this.#abandoned = new AbandonedLogs(this.#deps.cluster);
    this.#catchUps = new CatchUps(this.#clock, async (log) => {
      // The backup compares the log only with data objects.
      await this.writer.storeEntries(log.logId);
      await log.catchUp(this.#started?.watch.tails.responsive ?? cluster.logServers);
    });
  }

  /** After a failure, the next round first stores what this one has read. `isLast` asks for a moment at once. */
  async runRound({ isLast = false } = {}): Promise<Round> {
    const wasCurrent = this.#isCurrent;
    this.#isCurrent = false;
    this.#started ??= await this.#start();
    const { watch, finder, incomplete, wasEmpty } = this.#started;
    await this.writer.flush();
    await this.incompleteWriter.flush();
    // A prune deletes trimmed entries unless it sees a period, so the first moment's chains are read after the marker.
    const lacksMoment = wasEmpty && this.#stored === undefined && watch.logs.size > 0;
    const hasOpened = lacksMoment && (await this.writer.open());
    if (hasOpened || !wasCurrent || this.#clock.now() - this.#refreshedAt > STALE_MS) await watch.refresh();
    const began = this.#clock.now();
    const overdue = incomplete.prepare(watch.logs.values(), began);
    const eager = this.#eager.listDue();
    const collected: Collected = { runs: [], bytesLeft: this.#options.roundBytes };
    const found = await this.#findMoment(finder, { overdue, eager, collected }, isLast);
    this.#refreshedAt = this.#clock.now();
    if (!isLast) this.#abandoned.check(watch);
    const { runs, bytesLeft } = await this.#collect(watch, collected, this.#findLimit(found, isLast));
    const hasMore = bytesLeft <= 0;
    const chosen = this.#chooseMoment(watch, found, { hasMore, overdue });
    const { obstacle, candidate } = splitChoice(chosen);
    const recorded = candidate && incomplete.record(candidate, this.#clock.now());
    const moment = recorded?.incomplete === undefined ? recorded : undefined;
    const logs = [...watch.logs.values()];
    const isComplete = !watch.obstacle && logs.every((log) => log.isCaughtUp && log.committed === log.limit);
    const storedBytes = await this.#store(runs, recorded, isLast);
    const trimmed = this.#takeTrimmed(logs);
    await this.#catchUps.start(logs, { isBusy: hasMore });
    this.#eager.noteRound(
      eager,
      candidate,
      trimmed.map(({ logId }) => logId),
    );
    this.#isCurrent = trimmed.length === 0 && logs.every((log) => log.obstacle === undefined);
    return {
      entries: sumBy(runs, ({ from, to }) => Number(to - from)),
      storedBytes,
      hasMore,
      completeUntil: isComplete ? began : moment?.at,
      momentAt: moment?.at,
      incomplete: recorded?.incomplete,
      obstacle: obstacle && (this.#abandoned.findObstacle() ?? obstacle),
      trimmed,
      reconfigured: this.#abandoned.takeReconfigured(),
      conflicts: logs.flatMap(({ logId, conflict: message }) => (message ? { logId, message } : [])),
      failure:
        this.#catchUps.findFailure() ?? this.writer.findFailure() ?? this.incompleteWriter.findFailure(),
    };
  }

  /** Replaces lost batches, and uploads the entries of these logs that the repository has lost. */
  repair(logIds: Iterable<LogId>): void {
    this.writer.requestCompaction();
    for (const logId of logIds) {
      const log = this.#started?.watch.logs.get(logId);
      if (log !== undefined) this.#catchUps.request(log);
    }
  }

  awaitCatchUps(): Promise<void> {
    return this.#catchUps.awaitRunning();
  }

  /** Moves the batched entries into data objects. If that fails or never happens, another follower does it. */
  async close(): Promise<void> {
    this.abandon();
    await this.writer.close();
    await this.incompleteWriter.close();
  }

  /** Starts no further work. */
  abandon(): void {
    this.#catchUps.stop();
    this.#abandoned.stop();
  }

  async #start(): Promise<Started> {
    const { cluster, archive } = this.#deps;
    const { moment } = await findArchivedMoment(archive);
    const newestIncomplete = await findArchivedMoment(viewIncomplete(archive));
    const incomplete = new IncompleteMoments(this.#options.incompleteAfterMs, [
      moment,
      newestIncomplete.moment,
    ]);
    await unpackBatches(archive);
    const watch = new LogWatch(this.#deps, moment);
    await watch.refresh();
    await eachLog(this.#options.saved, async (result) => {
      await watch.logs.get(logId(result.logId))?.continueAfter(result, watch.tails.responsive);
    });
    await this.#catchUps.start(watch.logs.values(), { isBusy: false });
    const finder = new MomentFinder({ ...cluster, clock: this.#clock }, watch);
    return { watch, incomplete, finder, wasEmpty: moment === undefined };
  }

  async #findMoment(
    finder: MomentFinder,
    request: Omit<MomentRequest, 'mayPause'>,
    isLast: boolean,
  ): Promise<Candidate | string> {
    const now = this.#clock.now();
    const isPauseDue = now >= this.#pauseDueAt || request.eager.size > 0;
    const mayPause = isLast || (isPauseDue && this.#waiting === undefined);
    const { found, hasPaused } = await finder.find({ ...request, mayPause });
    const isFound = typeof found !== 'string';
    this.#failedPauses = isFound ? 0 : this.#failedPauses + Number(hasPaused);
    if (isFound || (hasPaused && this.#failedPauses > QUICK_RETRIES))
      this.#pauseDueAt = now + this.#options.momentEveryMs;
    // A round that may not pause says nothing about why the last pause failed.
    if (isFound || mayPause) this.#obstacle = isFound ? undefined : found;
    return this.#obstacle ?? found;
  }

  #takeTrimmed(logs: readonly ArchivedLog[]): Round['trimmed'] {
    return logs.flatMap((log) => {
      const spans = log.takeTrimmed();
      if (spans.length > 0) this.#catchUps.noteTrim(log);
      return spans.map((span) => ({ logId: log.logId, ...span }));
    });
  }

  /** Returns the moment at which the last round of a follower, or every round of a single backup, stops reading. */
  #findLimit(found: Candidate | string, isLast: boolean): Candidate | undefined {
    const newest = typeof found === 'string' ? undefined : found;
    if (this.#options.endsAtMoment) return this.#waiting ?? newest;
    return isLast ? newest : undefined;
  }

  async #collect(
    { logs, tails }: LogWatch,
    collected: Collected,
    limit: Candidate | undefined,
  ): Promise<Collected> {
    const findEnd = ({ logId }: ArchivedLog) => limit?.logs.get(logId)?.end;
    const behind = [...logs.values()].filter((log) => !log.isCaughtUp);
    // Another log comes first in each round, so that a backlog starves none.
    this.#rounds += 1;
    behind.push(...behind.splice(0, this.#rounds % Math.max(1, behind.length)));
    const reads = behind.flatMap((log) => log.planRead(findEnd(log)) ?? []);
    const servers = await prefetch(tails.responsive, reads);
    // The entries that were read count as archived, so one log's failure must not end the round.
    await TaskPool.each(behind, this.#readsAtATime, (log) =>
      log.collect(servers, collected, findEnd(log)).catch(asFailure),
    );
    // With large entries, further reads would only be discarded.
    const largest = collected.runs.reduce((most, { bytes }) => Math.max(most, bytes.length), 0);
    if (largest > 0) this.#readsAtATime = Math.min(READS_AT_A_TIME, 1 + Math.ceil(EXCESS_BYTES / largest));
    return collected;
  }

  /** Returns the newest moment whose entries have all been read, or the reason why there is none. */
  #chooseMoment(
    { logs }: LogWatch,
    found: Candidate | string,
    { hasMore, overdue }: { readonly hasMore: boolean; readonly overdue: ReadonlySet<LogId> },
  ): Candidate | string {
    const check = (moment: Candidate, dispensable: ReadonlySet<LogId> = new Set()): Candidate | string => {
      const unread = [...moment.logs].filter(([id, state]) => !logs.get(id)?.holds(state));
      const troubles = new Map(
        unread.map(([id]) => [id, `Some entries of log ${id} have not been read from its servers.`]),
      );
      return leaveOut(moment, troubles, dispensable);
    };
    const newest = typeof found === 'string' ? found : check(found);
    const chosen = typeof newest === 'string' && this.#waiting ? check(this.#waiting) : newest;
    if (typeof chosen !== 'string' || !hasMore) this.#waiting = undefined;
    else if (typeof found !== 'string') this.#waiting ??= found;
    return typeof chosen === 'string' && typeof found !== 'string' ? check(found, overdue) : chosen;
  }

  async #store(runs: readonly Run[], moment: Moment | undefined, isLast: boolean): Promise<number> {
    const isHeartbeat = ({ at }: Moment): boolean =>
      isLast || at - (this.#stored?.at ?? 0) >= this.#options.heartbeatMs;
    const isDue =
      moment !== undefined &&
      moment.logs.size > 0 &&
      (isHeartbeat(moment) ||
        moment.incomplete?.join() !== this.#stored?.incomplete?.join() ||
        diffMoments(this.#stored, moment).ends.length > 0);
    if (isDue && moment.incomplete === undefined) {
      this.#stored = moment;
      return await this.writer.write(runs, moment);
    }
    // The entries come first, because an incomplete moment is a separate object.
    const storedBytes = runs.length > 0 ? await this.writer.write(runs, undefined) : 0;
    if (!isDue) return storedBytes;
    this.#stored = moment;
    return storedBytes + (await this.incompleteWriter.write([], moment));
  }
}

function splitChoice(chosen: Candidate | string): { obstacle: string | undefined; candidate?: Moment } {
  if (typeof chosen === 'string') return { obstacle: chosen };
  const { trouble: obstacle, ...candidate } = chosen;
  return { obstacle, candidate };
}
