import { ignorePortError } from '../../../core/errors.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import {
  describeMissedObjective,
  estimateRestoreMs,
  type FittedRates,
  fitRates,
} from '../../../core/restate/restore/restoreTime.ts';
import { type BaseRef, Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base } from '../../../repository/restate/bases/format.ts';
import { measureRestoreSize, readMeasurements } from '../../../repository/restate/bases/measurements.ts';
import { steadyClock } from '../../../system/ports.ts';
import type { ForecastStatus } from '../../common/follow/follower.ts';
import type { TaskContext } from '../../common/follow/loop.ts';
import type { BackedUpRestate } from '../context.ts';
import type { RecordFollower } from './recordFollower.ts';

interface ForecastOptions extends BackedUpRestate, Pick<TaskContext, 'alarms'> {
  readonly records: Pick<RecordFollower, 'status'>;
}

/** A base, and the history that continues it. */
export type ContinuedBase = Pick<BaseRef, 'id' | 'at'> & { readonly history: number };

interface Split {
  /** The fixed part and the snapshots, which no base can shorten. */
  readonly floorMs: number;
  readonly replayMs: number;
}

const REFRESH_MS = 60_000;
/** The objective still holds if the replay takes this many times longer than estimated. */
const REPLAY_MARGIN = 1.5;
/** The shortest time over which the growth of the replay is measured. */
const GROWTH_WINDOW_MS = 5_000;
const REST = { leastMs: 10_000, mostMs: 15 * 60_000 } as const;

/** Tracks the expected time of a restore, and decides when the recovery time objective needs a new base. */
export class RestoreForecast {
  readonly #deps: ForecastOptions;
  readonly #objectiveMs: number | undefined;
  #fitted: FittedRates = fitRates([]);
  #refreshed: { readonly at: number; readonly baseId: string } | undefined;
  /** `storedBytes` is the follower's counter at the time when it learned of the base. */
  #current: { readonly base: Base; readonly history: number; readonly storedBytes: number } | undefined;
  #sample: { readonly at: number; readonly replayMs: number } | undefined;
  /** The milliseconds of replay that each millisecond adds. */
  #growth = 0;
  /** The replay that remained directly after this follower's last base. */
  #remainingMs = 0;
  #restMs = 0;
  #restUntil = -Infinity;
  #wasReachable = true;

  constructor(deps: ForecastOptions, objectiveMs: number | undefined) {
    this.#deps = { ...deps, clock: steadyClock(deps.clock) };
    this.#objectiveMs = objectiveMs;
  }

  /** Absent while the current history has no base. */
  get status(): ForecastStatus | undefined {
    const split = this.#split();
    const { measured } = this.#fitted;
    return split && { expectedMs: split.floorMs + split.replayMs, objectiveMs: this.#objectiveMs, measured };
  }

  /** If the repository fails, the earlier rates and base stay in use. Other tasks report that failure. */
  async update(fingerprint: bigint, newest: ContinuedBase | undefined): Promise<void> {
    if (newest === undefined) return;
    const at = this.#deps.clock.now();
    if (this.#refreshed?.baseId !== newest.id || at - this.#refreshed.at >= REFRESH_MS) {
      this.#refreshed = { at, baseId: newest.id };
      await this.#refresh(fingerprint, newest);
    }
    const { replayMs = 0 } = this.#split() ?? {};
    this.#sample ??= { at, replayMs };
    if (at - this.#sample.at < GROWTH_WINDOW_MS) return;
    this.#growth = Math.max(0, replayMs - this.#sample.replayMs) / (at - this.#sample.at);
    this.#sample = { at, replayMs };
  }

  /** A base helps only once it is complete, so the records that arrive until then are counted in advance. */
  needsBase(): boolean {
    const { clock, partitionSnapshots } = this.#deps;
    // Without snapshots, every base replays the logs from their first records.
    if (this.#objectiveMs === undefined || partitionSnapshots === undefined) return false;
    const split = this.#split();
    if (split === undefined || split.replayMs === 0 || clock.now() < this.#restUntil) return false;
    return split.replayMs + this.#growth * this.#baseMs() >= this.#allowedReplayMs(split);
  }

  /**
   * Starts the pause after a base, which `update` must have seen. The pause doubles with each base that was
   * not enough, so that an unreachable objective does not keep the cluster busy with snapshots.
   */
  restAfterBase(): void {
    const split = this.#split();
    const isEnough =
      split !== undefined &&
      split.floorMs < (this.#objectiveMs ?? Infinity) &&
      split.replayMs < this.#allowedReplayMs(split);
    this.#remainingMs = split?.replayMs ?? 0;
    const usualMs = Math.max(REST.leastMs, this.#baseMs() / 4);
    this.#restMs = Math.min(REST.mostMs, isEnough ? usualMs : 2 * Math.max(usualMs, this.#restMs));
    this.#restUntil = this.#deps.clock.now() + this.#restMs;
  }

  /** Raises or clears the alarm. It is called from outside, because a base may hang in a request. */
  checkObjective(): void {
    const { alarms, partitionSnapshots } = this.#deps;
    const [split, objectiveMs] = [this.#split(), this.#objectiveMs];
    if (split === undefined || objectiveMs === undefined) return;
    const expectedMs = split.floorMs + split.replayMs;
    const freshBaseMs = partitionSnapshots === undefined ? null : split.floorMs + this.#remainingMs;
    const isReachable = (freshBaseMs ?? Infinity) < objectiveMs;
    // A standing alarm keeps its message, so it is raised again when the advice changes.
    if (expectedMs <= objectiveMs || isReachable !== this.#wasReachable) alarms.clear(null, 'restoreTooSlow');
    this.#wasReachable = isReachable;
    if (expectedMs <= objectiveMs) return;
    const estimate = { expectedMs, freshBaseMs, measured: this.#fitted.measured };
    alarms.raise('restoreTooSlow', null, describeMissedObjective(estimate, objectiveMs));
  }

  async #refresh(fingerprint: bigint, newest: ContinuedBase): Promise<void> {
    const { repository, records } = this.#deps;
    this.#sample = undefined;
    const measurements = await ignorePortError(() => readMeasurements(repository, fingerprint));
    if (measurements !== undefined) this.#fitted = fitRates(measurements);
    if (this.#current?.base.id === newest.id) return;
    const bases = new Bases(repository, fingerprint);
    const item = await ignorePortError(() => bases.read(bases.refOf(newest)));
    if (item !== undefined && 'base' in item)
      this.#current = { base: item.base, history: newest.history, storedBytes: records.status.storedBytes };
  }

  #split(): Split | undefined {
    const { history, storedBytes } = this.#deps.records.status;
    const current = this.#current;
    if (current === undefined || history?.number !== current.history) return undefined;
    const { rates } = this.#fitted;
    const size = measureRestoreSize(current.base, (logId) => findExtent(history, logId)?.next);
    const floorMs = estimateRestoreMs(rates, { ...size, records: 0 });
    // Large records take at least as long as snapshots of the same size. An idle archive grows too.
    const bytes = size.records === 0 ? 0 : storedBytes - current.storedBytes;
    const byBytes = estimateRestoreMs(rates, { snapshotBytes: size.snapshotBytes + bytes, records: 0 });
    return { floorMs, replayMs: Math.max(estimateRestoreMs(rates, size), byBytes) - floorMs };
  }

  /** If the objective is out of reach, the replay alone is still kept within it. */
  #allowedReplayMs({ floorMs }: Split): number {
    const objectiveMs = this.#objectiveMs ?? Infinity;
    return floorMs < objectiveMs ? (objectiveMs - floorMs) / REPLAY_MARGIN : objectiveMs;
  }

  /** How long the newest base took. */
  #baseMs(): number {
    const { at = 0, begunAt = at } = this.#current?.base ?? {};
    return Math.max(0, at - begunAt);
  }
}
