import { asFailure, causeOf } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { reconfigure } from '../../../log/client/reconfigure/reconfigure.ts';
import { Semaphore } from '../../../system/concurrency.ts';
import { type Clock, steadyClock } from '../../../system/ports.ts';
import { backOffMs } from '../../../system/retry.ts';
import { type Cluster, logContext } from '../cluster.ts';
import type { ArchivedLog } from './archivedLog.ts';
import type { LogWatch } from './logWatch.ts';

/** By the first attempt, a live sequencer would have committed its entries or given up. */
const WAIT = { firstMs: 10_000, mostMs: 60_000 } as const;
const LOGS_AT_A_TIME = 4;

interface Suspect {
  /** The last loglet and its bounds. Any change shows that a client or a sequencer is still working on the log. */
  state: string;
  since: number;
  tries: number;
  error?: unknown;
}

/**
 * A crashed sequencer or client can leave the end of a log undecided. The next append would reconfigure the log,
 * but an idle log gets none, and would prevent the moments of all logs. The follower therefore reconfigures it,
 * as any client may (protocol §10).
 */
export class AbandonedLogs {
  readonly #cluster: Cluster;
  readonly #clock: Clock;
  readonly #suspects = new Map<LogId, Suspect>();
  readonly #running = new Set<LogId>();
  readonly #turns = new Semaphore(LOGS_AT_A_TIME);
  readonly #reconfigured: LogId[] = [];
  #isStopped = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#clock = steadyClock(cluster.clock);
  }

  /** Starts the reconfigurations that are due. They run beside the rounds, because they may wait for a timeout. */
  check({ logs, obstacle }: LogWatch): void {
    const now = this.#clock.now();
    for (const log of logs.values()) {
      const { logId, committed, limit } = log;
      // Without a current chain and a seal quorum, the log needs a recovery by the operator.
      if (obstacle !== undefined || limit === undefined || committed === limit) {
        this.#suspects.delete(logId);
        continue;
      }
      const state = `${log.last.logletId} ${committed} ${limit}`;
      const suspect = this.#suspects.get(logId) ?? { state, since: now, tries: 0 };
      this.#suspects.set(logId, suspect);
      if (this.#running.has(logId)) continue;
      if (suspect.state !== state) [suspect.state, suspect.since, suspect.error] = [state, now, undefined];
      // A log has a layout only if it agrees with its backup. Otherwise a successor could reuse positions.
      if (log.layout !== undefined && now - suspect.since >= backOffMs(WAIT, suspect.tries))
        void this.#reconfigure(log, suspect);
    }
  }

  /** Returns the logs that were reconfigured since the last call. */
  takeReconfigured(): LogId[] {
    return this.#reconfigured.splice(0);
  }

  /** Describes a failed reconfiguration. An unexpected error is thrown instead. */
  findObstacle(): string | undefined {
    const [logId, suspect] = [...this.#suspects].find(([, { error }]) => error !== undefined) ?? [];
    if (suspect === undefined) return undefined;
    return (
      `The end of log ${logId} is undecided, and the follower cannot reconfigure it: ${causeOf(asFailure(suspect.error))} ` +
      `Start any stopped servers, or run \`vlog-dr reconfigure ${logId} --apply\`.`
    );
  }

  /** A reconfiguration that has begun is not awaited, because any client can complete it. */
  stop(): void {
    this.#isStopped = true;
  }

  async #reconfigure({ logId, last }: ArchivedLog, suspect: Suspect): Promise<void> {
    this.#running.add(logId);
    try {
      await this.#turns.take(async () => {
        if (this.#isStopped) return;
        const { outcome } = await reconfigure(logContext(this.#cluster, logId), { suspect: last.logletId });
        if (outcome === 'installed') this.#reconfigured.push(logId);
      });
      suspect.error = undefined;
    } catch (error) {
      suspect.error = error;
    }
    suspect.since = this.#clock.now();
    suspect.tries += 1;
    this.#running.delete(logId);
  }
}
