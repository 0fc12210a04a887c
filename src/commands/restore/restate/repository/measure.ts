import { EXIT } from '../../../../core/errorCatalogue.ts';
import type { RestateConnection } from '../../../../engines/restate/connection.ts';
import { storeMeasurement, withWatchMs } from '../../../../engines/restate/restore/measure.ts';
import { type Clock, steadyClock } from '../../../../system/ports.ts';
import type { RestatePlanKind } from '../../../shared/planTarget.ts';
import type { RestoreClusterPlan } from './draft.ts';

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

  get #elapsedMs(): number {
    return this.#clock.now() - this.#startedAt;
  }

  /**
   * Returns a kind whose `apply` is timed. The wait for a confirmation lies between this call and `apply`,
   * and does not count. A saved plan or a resumed run never uses this kind, because its total is unknown.
   */
  endPlanning(kind: RestatePlanKind<RestoreClusterPlan>): RestatePlanKind<RestoreClusterPlan> {
    // A second plan follows an attempt that found damage, so its time is not that of one restore.
    if (this.#hasPlanned) return kind;
    this.#hasPlanned = true;
    const planningMs = withWatchMs(this.#elapsedMs);
    const apply: typeof kind.apply = async (plan, deps) => {
      const { clock } = this.#connection;
      const [appliedAt, beforeMs] = [clock.now(), this.#elapsedMs];
      const applied = await kind.apply(plan, deps);
      // The journal has wall-clock times, which are useless if the clock was set meanwhile.
      const jumpMs = Math.abs(clock.now() - appliedAt - (this.#elapsedMs - beforeMs));
      const answeredAt = deps.journal.report().find(({ step }) => step === LAST_TIMED_STEP)?.finishedAt;
      if (answeredAt === undefined || jumpMs > MAX_JUMP_MS) return applied;
      const durationMs = planningMs + answeredAt - appliedAt;
      if (plan.copy === undefined && applied.exit === EXIT.done)
        await storeMeasurement(this.#connection, BigInt(plan.cluster.id), {
          source: 'restore',
          durationMs,
          logs: plan.logs,
        });
      return applied;
    };
    return { ...kind, apply };
  }
}
