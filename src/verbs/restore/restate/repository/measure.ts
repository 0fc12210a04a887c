import { sumBy } from '../../../../core/compare.ts';
import { EXIT } from '../../../../core/errorCatalogue.ts';
import { causeOf, isFailure } from '../../../../core/errors.ts';
import type { RestoreMeasurement } from '../../../../core/restate/restoreTime.ts';
import { requireBackups } from '../../../../engines/backups.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import { WATCH_MS } from '../../../../engines/restate/load/oldCluster.ts';
import type { PlanKind } from '../../../../plans/flow.ts';
import { addMeasurement } from '../../../../repository/restate/bases/measurements.ts';
import { type Clock, steadyClock } from '../../../../system/ports.ts';
import type { RestoreClusterPlan } from './plan.ts';

/** Every partition answers when this step ends. */
const LAST_TIMED_STEP = 'verify';
const MAX_JUMP_MS = 500;

/** Times a restore from the start of its planning, and stores the result for later estimates. */
export class RestoreTimer {
  readonly #connection: RestateConnection;
  readonly #clock: Clock;
  readonly #startedAt: number;
  #hasPlanned = false;

  constructor(connection: RestateConnection) {
    this.#connection = connection;
    this.#clock = steadyClock(connection.clock);
    this.#startedAt = this.#clock.now();
  }

  get elapsedMs(): number {
    return this.#clock.now() - this.#startedAt;
  }

  /**
   * At the end of planning, how much longer a restore after a disaster would still watch the follower's
   * archive. A test restore does not watch it, so a measurement must add this time.
   */
  get remainingWatchMs(): number {
    return Math.max(0, WATCH_MS - this.elapsedMs);
  }

  /**
   * Returns a kind whose `apply` is timed. The wait for a confirmation lies between this call and `apply`,
   * and does not count. A saved plan or a resumed run never uses this kind, because its total is unknown.
   */
  endPlanning(kind: PlanKind<RestoreClusterPlan>): PlanKind<RestoreClusterPlan> {
    // A second plan follows an attempt that found damage, so its time is not that of one restore.
    if (this.#hasPlanned) return kind;
    this.#hasPlanned = true;
    const planningMs = this.elapsedMs + this.remainingWatchMs;
    const apply: typeof kind.apply = async (plan, deps) => {
      const { clock } = this.#connection;
      const [appliedAt, beforeMs] = [clock.now(), this.elapsedMs];
      const applied = await kind.apply(plan, deps);
      // The journal has wall-clock times, which are useless if the clock was set meanwhile.
      const jumpMs = Math.abs(clock.now() - appliedAt - (this.elapsedMs - beforeMs));
      const answeredAt = deps.journal.report().find(({ step }) => step === LAST_TIMED_STEP)?.finishedAt;
      if (answeredAt === undefined || jumpMs > MAX_JUMP_MS) return applied;
      const durationMs = planningMs + answeredAt - appliedAt;
      if (plan.copy === undefined && applied.exit === EXIT.done)
        await this.store(BigInt(plan.cluster.id), plan, { source: 'restore', durationMs });
      return applied;
    };
    return { ...kind, apply };
  }

  /** A recovery account often may only read the repository, so a failure is merely noted. */
  async store(
    fingerprint: bigint,
    { logs }: Pick<RestoreClusterPlan, 'logs'>,
    { source, durationMs }: Pick<RestoreMeasurement, 'source' | 'durationMs'>,
  ): Promise<void> {
    const { clock, reporter } = this.#connection;
    try {
      await addMeasurement(requireBackups(this.#connection).backups.repository, fingerprint, {
        source,
        at: clock.now(),
        durationMs: Math.ceil(durationMs),
        snapshotBytes: sumBy(logs, ({ snapshotBytes }) => snapshotBytes),
        records: sumBy(logs, ({ from, end }) => Number(end - from)),
      });
    } catch (error) {
      if (!isFailure(error)) throw error;
      reporter.note(`The time of this restore was not stored for later estimates: ${causeOf(error)}`);
    }
  }
}
