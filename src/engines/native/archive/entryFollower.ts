import { asFailure, causeOf, type Failure, isFailure, isPortError } from '../../../core/errors.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { durationText, logsText, ranges, truncateLines } from '../../../core/text.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { viewIncomplete } from '../../../repository/native/moments/incomplete.ts';
import { PERIOD_MS } from '../../../repository/native/moments/periods.ts';
import { closeAbandonedPeriods } from '../../../repository/native/moments/prune.ts';
import { pruneAllMoments } from '../../../repository/native/moments/retention.ts';
import { type Clock, MAX_SKEW_MS, steadyClock } from '../../../system/ports.ts';
import type { Alarms } from '../../common/follow/alarms.ts';
import type { RecordsStatus } from '../../common/follow/follower.ts';
import { runTask, runTogether } from '../../common/follow/loop.ts';
import { RoundPacer } from '../../common/follow/roundPacer.ts';
import type { DataBackup } from '../cluster.ts';
import { Archiver, type ArchiverOptions, type Round } from './archiver.ts';
import { Upkeep, type UpkeepOptions } from './upkeep.ts';

interface EntryFollowerDeps extends DataBackup {
  readonly writtenBy: string;
  readonly alarms: Alarms;
}

interface EntryFollowerOptions extends Partial<ArchiverOptions> {
  /** The pause between rounds. By default it adapts to their duration. */
  readonly roundMs?: number;
  /** Returns the retention of the moments. */
  readonly keepMs: () => Promise<number>;
  readonly upkeep?: UpkeepOptions;
}

const RETRY_MS = 1_000;
/** A round at the stop can miss its moment because of a short backlog or a failed pause. */
const LAST_ROUNDS = 3;
/** A shorter failure, such as a restart of the object store, raises no alarm. */
const ALARM_AFTER_MS = 10_000;

/** The task of `backup --follow` on a native cluster: runs the archiver, and raises its alarms. */
export class EntryFollower {
  readonly archiver: Archiver;
  readonly #deps: EntryFollowerDeps;
  readonly #options: EntryFollowerOptions;
  readonly #clock: Clock;
  readonly #totals = { records: 0, storedBytes: 0, gaps: 0, failures: 0 };
  readonly #startedAt: number;
  #completeUntil: number;
  #momentAt: number | undefined;
  #obstacle: string | undefined;
  /** The logs that the newest moment names as incomplete. */
  #incomplete: Round['incomplete'];
  #failingSince: number | undefined;
  #hasEndedBehind = false;

  constructor(deps: EntryFollowerDeps, options: EntryFollowerOptions) {
    const { archive, cluster } = deps;
    this.#deps = {
      ...deps,
      archive: archive.withRepository(withCatalogue(archive.repository, cluster.clock)),
    };
    this.archiver = new Archiver(this.#deps, options);
    this.#options = options;
    this.#clock = steadyClock(deps.cluster.clock);
    this.#startedAt = this.#clock.now();
    this.#completeUntil = this.#startedAt;
  }

  get hasMoment(): boolean {
    return this.#momentAt !== undefined;
  }

  get status(): RecordsStatus {
    const { clock } = this.archiver.writer;
    return {
      ...this.#totals,
      completeUntil: clock.toDate(this.#completeUntil),
      momentAt: clock.toDate(this.#momentAt ?? this.#startedAt),
      skewMs: clock.skewMs,
      hasEndedBehind: this.#hasEndedBehind,
    };
  }

  async run(stop: AbortSignal): Promise<void> {
    const pacer = new RoundPacer();
    const upkeep = new Upkeep({ ...this.#deps, clock: this.archiver.writer.clock }, this.#options.upkeep);
    const round = async (): Promise<number> => {
      const began = this.#clock.now();
      const done = await this.#runRound();
      if (done === undefined) return RETRY_MS;
      return done.hasMore ? 0 : (this.#options.roundMs ?? pacer.pauseAfter(this.#clock.now() - began));
    };
    try {
      await runTogether(stop, [
        (signal) => runTask(this.#clock, signal, { round }),
        (signal) => this.#maintain(signal),
        (signal) => upkeep.run(signal),
      ]);
      await this.#finish();
    } finally {
      this.archiver.abandon();
    }
  }

  /** Archives what was committed before the stop. The rest of a longer backlog is left to the next follower. */
  async #finish(): Promise<void> {
    const stoppedAt = this.#clock.now();
    let last: Round | undefined;
    this.#hasEndedBehind = true;
    for (
      let left = LAST_ROUNDS;
      left > 0 && this.#hasEndedBehind && this.#failingSince === undefined;
      left -= 1
    ) {
      if (last !== undefined) await this.archiver.awaitCatchUps();
      last = await this.#runRound({ isLast: true });
      this.#hasEndedBehind = (last?.momentAt ?? -Infinity) < stoppedAt;
    }
    if (last !== undefined)
      await this.archiver.close().catch((error: unknown) => this.#failed(asFailure(error)));
  }

  /** Updates the alarms that depend on time. It is called from outside, because a round may hang in a request. */
  checkLag(): void {
    const { alarms } = this.#deps;
    const lagMs = this.#clock.now() - (this.#momentAt ?? this.#startedAt);
    const message = `${describeLag(lagMs, this.#incomplete)} ${this.#obstacle ?? ''}`;
    if (lagMs > MAX_LAG_MS) alarms.update('archiveBehind', null, message.trim());
    else alarms.clear(null, 'archiveBehind');
    const { skewMs } = this.archiver.writer.clock;
    if (Math.abs(skewMs) > MAX_SKEW_MS) alarms.raise('clockSkew', null, describeSkew(skewMs));
    else if (Math.abs(skewMs) < MAX_SKEW_MS / 2) alarms.clear(null, 'clockSkew');
  }

  async #runRound(options?: { readonly isLast: boolean }): Promise<Round | undefined> {
    const round = await this.archiver.runRound(options).catch(asFailure);
    if (isFailure(round)) {
      this.#failed(round);
      return undefined;
    }
    this.#account(round);
    if (round.momentAt !== undefined || round.incomplete !== undefined) this.#incomplete = round.incomplete;
    for (const logId of round.reconfigured)
      this.#deps.cluster.reporter.warn(
        `Reconfigured log ${logId}, because its undecided end prevented complete moments. No acknowledged entry was lost.`,
      );
    if (round.failure === undefined) {
      this.#failingSince = undefined;
      this.#deps.alarms.clear(null, 'archiveFailing');
    } else this.#failed(round.failure);
    return round;
  }

  #failed(error: Failure): void {
    const now = this.#clock.now();
    this.#totals.failures += 1;
    this.#failingSince ??= now;
    if (!isPortError(error) || !error.isTransient || now - this.#failingSince >= ALARM_AFTER_MS)
      this.#deps.alarms.raise('archiveFailing', null, `Entries cannot be archived: ${error.message}`);
  }

  #account({ entries, storedBytes, trimmed, conflicts, completeUntil, momentAt, obstacle }: Round): void {
    const { alarms } = this.#deps;
    this.#totals.records += entries;
    this.#totals.storedBytes += storedBytes;
    this.#totals.gaps += trimmed.length;
    this.#completeUntil = completeUntil ?? this.#completeUntil;
    this.#momentAt = momentAt ?? this.#momentAt;
    this.#obstacle = obstacle;
    alarms.replaceAll('rolledBack', conflicts);
    if (trimmed.length > 0) alarms.raise('archiveGap', null, describeTrimmed(trimmed));
    else if (momentAt !== undefined) alarms.clear(null, 'archiveGap');
  }

  /** A failure only causes a warning, because an account without permission to delete is a sensible setup. */
  #maintain(signal: AbortSignal): Promise<void> {
    const { archive, cluster } = this.#deps;
    const { periodMs = PERIOD_MS } = this.#options;
    const { writer, incompleteWriter } = this.archiver;
    return runTask(this.#clock, signal, {
      round: async () => {
        const { clock } = writer.clock.isChecked ? writer : incompleteWriter;
        if (!clock.isChecked) return RETRY_MS;
        const keepMs = await this.#options.keepMs();
        await closeAbandonedPeriods(archive, { now: clock.now(), periodMs });
        await closeAbandonedPeriods(viewIncomplete(archive), { now: clock.now(), periodMs });
        await pruneAllMoments(archive, { now: clock.now(), keepMs, periodMs }, signal);
        return periodMs;
      },
      failed: (error, failures) => {
        if (failures === 1)
          cluster.reporter.warn(
            `Cannot delete old moments and batches: ${causeOf(error)} Archiving continues.`,
          );
        return periodMs;
      },
    });
  }
}

function describeLag(lagMs: number, incomplete: Round['incomplete']): string {
  if (incomplete === undefined) return `No moment has been archived for ${durationText(lagMs)}.`;
  return (
    `No complete moment has been archived for ${durationText(lagMs)}. ` +
    `The later moments do not protect ${logsText(incomplete)}, and can be restored only with --accept-loss.`
  );
}

function describeTrimmed(trimmed: Round['trimmed']): string {
  const lines = trimmed.map(
    (span) => `Positions ${ranges([span])} of log ${span.logId} were trimmed before they were archived.`,
  );
  const advice =
    'No moment contains them; later moments begin at the trim point. Let the application keep its entries for longer.';
  return [...truncateLines(lines), advice].join(' ');
}

function describeSkew(skewMs: number): string {
  const apart = `${durationText(Math.abs(skewMs))} ${skewMs > 0 ? 'ahead of' : 'behind'}`;
  return (
    `This machine's clock is ${apart} the repository's clock. ` +
    "The archive's moments use the repository's time. Correct the clock that is wrong."
  );
}
