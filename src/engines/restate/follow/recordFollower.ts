import { isFailure, isPortError } from '../../../core/errors.ts';
import {
  describeGaps,
  describeRollback,
  MAX_LAG_MS,
  toLogRange,
} from '../../../core/restate/restore/archiveReport.ts';
import { durationText } from '../../../core/text.ts';
import { MAX_SKEW_MS, steadyClock } from '../../../system/ports.ts';
import type { RecordsStatus } from '../../common/follow/follower.ts';
import { runTask, type TaskContext } from '../../common/follow/loop.ts';
import { RoundPacer } from '../../common/follow/roundPacer.ts';
import { Archiver, type Round } from '../archive/archiver.ts';
import type { BackedUpRestate } from '../context.ts';

type RecordFollowerOptions = BackedUpRestate & TaskContext;

const RETRY_MS = 1_000;
/** A shorter failure, such as the restart of a single node, raises no alarm. */
const ALARM_AFTER_MS = 10_000;
/** Nothing undoes a rollback, so its alarm stands only long enough for monitoring to see it. */
const ROLLBACK_ALARM_MS = 15 * 60_000;

/** Archives the committed records of all logs until it is told to stop. */
export class RecordFollower {
  readonly archiver: Archiver;
  readonly #deps: RecordFollowerOptions;
  readonly #startedAt: number;
  #status: Omit<RecordsStatus, 'completeUntil' | 'skewMs'> & { readonly completeUntil?: number | undefined };
  #rolledBackAt = -Infinity;
  #failingSince: number | undefined;
  #obstacles: readonly string[] = [];

  constructor(deps: RecordFollowerOptions) {
    this.#deps = { ...deps, clock: steadyClock(deps.clock) };
    this.archiver = new Archiver(deps, { isFollower: true });
    this.#startedAt = this.#deps.clock.now();
    this.#status = { records: 0, storedBytes: 0, gaps: 0, failures: 0 };
  }

  get status(): RecordsStatus {
    const { clock } = this.archiver;
    const { completeUntil = clock.now() - (clock.monotonic() - this.#startedAt) } = this.#status;
    return { ...this.#status, completeUntil, skewMs: clock.skewMs };
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    const pacer = new RoundPacer();
    await runTask(clock, signal, {
      round: async () => {
        const began = clock.now();
        const round = await this.#runRound();
        if (round === undefined) return RETRY_MS;
        return round.hasMore ? 0 : pacer.pauseAfter(clock.now() - began);
      },
    });
    // A last round archives what was committed before the stop. During a backlog it takes two, because the
    // first one was read ahead. The rest of a longer backlog is left to the next follower.
    let hasEndedBehind = true;
    for (let left = 2; left > 0 && hasEndedBehind && this.#failingSince === undefined; left -= 1) {
      this.archiver.requestHeartbeat();
      const round = await this.#runRound();
      hasEndedBehind = round?.completeUntil === undefined || round.hasMore;
    }
    this.#status = { ...this.#status, hasEndedBehind };
    await this.archiver.close();
  }

  /**
   * Raises or clears the alarms that depend on time. It is called from outside, because a round may hang in a
   * request.
   */
  checkLag(): void {
    const { alarms, clock } = this.#deps;
    const { completeUntil, skewMs } = this.status;
    const lagMs = this.archiver.clock.now() - completeUntil;
    const message = [`The record archive is ${durationText(lagMs)} behind the cluster.`, ...this.#obstacles];
    if (lagMs > MAX_LAG_MS) alarms.raise('archiveBehind', null, message.join(' '));
    else alarms.clear(null, 'archiveBehind');
    if (Math.abs(skewMs) > MAX_SKEW_MS) alarms.raise('clockSkew', null, describeSkew(skewMs));
    else if (Math.abs(skewMs) < MAX_SKEW_MS / 2) alarms.clear(null, 'clockSkew');
    if (clock.now() - this.#rolledBackAt > ROLLBACK_ALARM_MS) alarms.clear(null, 'rolledBack');
  }

  async #runRound(): Promise<Round | undefined> {
    const { alarms, clock } = this.#deps;
    try {
      const round = await this.archiver.runRound();
      this.#failingSince = undefined;
      alarms.clear(null, 'archiveFailing');
      this.#account(round);
      return round;
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.#status = { ...this.#status, failures: this.#status.failures + 1 };
      this.#failingSince ??= clock.now();
      const isLasting =
        !isPortError(error) || !error.isTransient || clock.now() - this.#failingSince >= ALARM_AFTER_MS;
      if (isLasting) alarms.raise('archiveFailing', null, `Records cannot be archived: ${error.message}`);
      return undefined;
    }
  }

  #account({ history, isNewHistory, records, storedBytes, obstacles }: Round): void {
    const before = this.#status;
    const { number, start, completeUntil, clockEpoch } = history;
    const isOther = number !== before.history?.number;
    // Report a history's gaps only if this follower saw the history begin, or if the history was never
    // complete. A history that never became complete passes its gaps on to the next one, so they must not be
    // reported twice.
    const isRepeated = before.history !== undefined && before.history.completeUntil === undefined;
    const isNews =
      isOther && !isRepeated && (isNewHistory || completeUntil === undefined || before.history !== undefined);
    const gaps = isNews ? start.gaps : [];
    this.#obstacles = obstacles;
    this.#status = {
      history,
      // A time without an epoch is by the clock of an earlier follower.
      completeUntil: (clockEpoch && completeUntil) ?? before.completeUntil,
      records: before.records + records,
      storedBytes: before.storedBytes + storedBytes,
      gaps: before.gaps + gaps.length,
      failures: before.failures,
    };
    if (!isOther) return;
    const { emit, alarms } = this.#deps;
    emit({
      event: 'history',
      number,
      isNew: isNewHistory,
      reason: start.reason,
      gaps: start.gaps.map(toLogRange),
    });
    if (gaps.length > 0) alarms.raise('archiveGap', null, describeGaps(gaps.map(toLogRange)));
    // Another writer may have noticed the rollback just before this follower started.
    const isRecent = this.archiver.clock.now() - start.at < ROLLBACK_ALARM_MS;
    if (start.rolledBack === undefined || !(isNews || isRecent)) return;
    this.#rolledBackAt = this.#deps.clock.now();
    const advice = 'Run `vlog-dr assess` to see which moment still has those records.';
    alarms.raise('rolledBack', null, `${describeRollback(start.rolledBack)} ${advice}`);
  }
}

function describeSkew(skewMs: number): string {
  const apart = `${durationText(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'}`;
  return (
    `This machine's clock is ${apart} the nodes' clocks. ` +
    "The restorable moments are not affected, because they use the nodes' time. Correct the clock that is wrong."
  );
}
