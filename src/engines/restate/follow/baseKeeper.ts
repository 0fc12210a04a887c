import { causeOf, DrError, isFailure } from '../../../core/errors.ts';
import type { History } from '../../../core/restate/restore/history.ts';
import { findUsableBase } from '../../../repository/restate/records/check.ts';
import { SETS_KEPT } from '../../../repository/restate/records/expiredSets.ts';
import { OutlineCache } from '../../../repository/restate/records/outlines.ts';
import { applyBranchesPrune, planBranchesPrune } from '../../../repository/restate/records/pruneBranches.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { backOffMs, pollUntil } from '../../../system/retry.ts';
import { runTask, type TaskContext } from '../../common/follow/loop.ts';
import { takeContinuedBase } from '../backup/base.ts';
import type { BackedUpRestate } from '../context.ts';
import type { RecordFollower } from './recordFollower.ts';
import { type ContinuedBase, RestoreForecast } from './restoreForecast.ts';

interface PrunerOptions extends Pick<BackedUpRestate, 'clock' | 'reporter' | 'backups'> {
  /** The days of `repository.retention`. */
  readonly lockedDays: number | undefined;
}

interface BaseKeeperOptions extends BackedUpRestate, PrunerOptions, Pick<TaskContext, 'alarms' | 'emit'> {
  readonly records: RecordFollower;
}

export interface BaseSchedule {
  readonly everyMs: number;
  /** The recovery time objective, for which bases are taken more often. */
  readonly objectiveMs?: number | undefined;
  /** Returns the length of the time range that stays restorable. */
  readonly keepMs: (cluster: string) => Promise<number>;
}

const CHECK_MS = 250;
const BACK_OFF = { firstMs: 5_000, mostMs: 300_000 } as const;
/** How long the archive may take to reach the end of a new base. */
const REACH = { forMs: 120_000, everyMs: 100 } as const;

/**
 * Takes a base at the start of each history, at intervals, and when the recovery time objective needs one.
 * Deletes the objects that the retained time range no longer needs.
 */
export class BaseKeeper {
  readonly forecast: RestoreForecast;
  readonly #deps: BaseKeeperOptions;
  readonly #schedule: BaseSchedule;
  readonly #pruner: Pruner;
  /** The newest base that the current history continues. */
  #newest: ContinuedBase | undefined;
  #mustReplace = false;
  /** The retention that the last prune used. */
  #keepMs = Infinity;

  constructor(deps: BaseKeeperOptions, schedule: BaseSchedule) {
    // Bases are due, and expire, by the nodes' clocks.
    this.#deps = { ...deps, clock: deps.records.archiver.clock };
    this.#schedule = schedule;
    this.#pruner = new Pruner(this.#deps);
    this.forecast = new RestoreForecast(deps, schedule.objectiveMs);
  }

  get newest(): ContinuedBase | undefined {
    return this.#newest;
  }

  /** The follower's checks share these, so that each base is read only once. */
  get outlines(): OutlineCache {
    return this.#pruner.outlines;
  }

  /** The moments from this time on are retained. */
  get keepFrom(): number {
    return this.#deps.clock.now() - this.#keepMs;
  }

  /** Takes a base at once, unless there is a later one than the unusable base of this time. */
  replace(at: number): void {
    if ((this.#newest?.at ?? 0) <= at) this.#mustReplace = true;
  }

  run(signal: AbortSignal): Promise<void> {
    const { clock, alarms } = this.#deps;
    return runTask(clock, signal, {
      round: () => this.#takeIfDue(signal).then(() => CHECK_MS),
      failed: (error, failures) => {
        const hint = error instanceof DrError ? ` ${error.hint}` : '';
        alarms.raise('baseFailing', null, `Cannot take a base: ${causeOf(error)}${hint}`);
        return backOffMs(BACK_OFF, failures - 1);
      },
    });
  }

  /** A restore point, another follower or an earlier one may have taken a base that the history continues. */
  async lookForBase(): Promise<void> {
    const { records, repository } = this.#deps;
    const [{ archive }, { history }] = [records.archiver, records.status];
    const fingerprint = archive?.fingerprint ?? this.#deps.expected.fingerprint;
    if (fingerprint === undefined || history === undefined) return;
    const known = await findUsableBase(new RecordArchive(repository, fingerprint), history);
    if (known !== undefined) this.#newest = { history: history.number, id: known.id, at: known.at };
  }

  async #takeIfDue(signal: AbortSignal): Promise<void> {
    const { records, random, alarms, emit } = this.#deps;
    const { archive } = records.archiver;
    const { history } = records.status;
    // A resumed history has not been compared with the cluster until this follower has added to it.
    const isCurrent = records.status.storedBytes > 0 && history?.completeUntil !== undefined;
    if (archive === undefined || history === undefined || !isCurrent) return;
    await this.forecast.update(archive.fingerprint, this.#newest);
    // After a failure, the round continues even if the load has dropped, so that it clears the alarm.
    if (!this.#isDue(history) && !alarms.has('baseFailing')) return;
    await this.lookForBase();
    await this.forecast.update(archive.fingerprint, this.#newest);
    const base = this.#isDue(history)
      ? await takeContinuedBase(
          { ...this.#deps, signal },
          { id: random.ulid(), history: history.number },
          (at) => this.#awaitArchive(at, signal),
        )
      : undefined;
    if (base !== undefined) {
      this.#newest = { history: history.number, id: base.id, at: base.at };
      this.#mustReplace = false;
      await this.forecast.update(archive.fingerprint, this.#newest);
      this.forecast.restAfterBase();
    }
    alarms.clear(null, 'baseFailing', 'archiveGap');
    const deleted = await this.#pruner.prune(archive.fingerprint, async (cluster) => {
      this.#keepMs = await this.#schedule.keepMs(cluster);
      return this.#keepMs;
    });
    if (base !== undefined)
      emit({ event: 'base', id: base.id, at: base.at, history: history.number, deleted });
  }

  #isDue({ number }: History): boolean {
    const newest = this.#newest;
    if (this.#mustReplace || this.forecast.needsBase()) return true;
    return (
      newest?.history !== number || Math.abs(this.#deps.clock.now() - newest.at) >= this.#schedule.everyMs
    );
  }

  async #awaitArchive(at: number, signal: AbortSignal): Promise<History | undefined> {
    const { records, clock } = this.#deps;
    const isReached = (history: History | undefined): boolean => (history?.completeUntil ?? 0) >= at;
    const read = (): History | undefined => {
      const { history } = records.status;
      if (!isReached(history)) records.archiver.requestHeartbeat();
      return history;
    };
    return await pollUntil(clock, { ...REACH, signal }, read, isReached);
  }
}

/**
 * Prunes bases, records and register sets. A failure only causes a warning, because an account that may not
 * delete is a sensible setup.
 */
export class Pruner {
  readonly outlines: OutlineCache = new OutlineCache();
  readonly #deps: PrunerOptions;
  #hasWarned = false;

  constructor(deps: PrunerOptions) {
    this.#deps = deps;
  }

  /** Prunes a branch and those that it has replaced. Returns the number of deleted objects. */
  async prune(fingerprint: bigint, readKeepMs: BaseSchedule['keepMs']): Promise<number> {
    const { clock, lockedDays, backups } = this.#deps;
    try {
      const keepMs = await readKeepMs(String(fingerprint));
      const sets = { keep: SETS_KEPT, keepMs };
      const plan = await planBranchesPrune(backups, fingerprint, {
        keepMs,
        sets,
        isUnattended: true,
        now: clock.now(),
        lockedDays,
        outlines: this.outlines,
      });
      const deleted = await applyBranchesPrune(plan);
      this.#warn(plan.skipped[0]);
      return deleted.flat().length;
    } catch (error) {
      if (!isFailure(error)) throw error;
      this.#warn(causeOf(error));
      return 0;
    }
  }

  #warn(reason: string | undefined): void {
    if (reason !== undefined && !this.#hasWarned)
      this.#deps.reporter.warn(`Old bases and records were not deleted: ${reason}`);
    this.#hasWarned = reason !== undefined;
  }
}
