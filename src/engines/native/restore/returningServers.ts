import type { ServerId } from '../../../core/ids.ts';
import { durationText, inflect, listed } from '../../../core/text.ts';
import { type LiveServers, probeServers } from '../../../log/client/reconfigure/provision.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';

/** This is long enough for the restart of a process or a container. */
export const RETURN_MS = 60_000;
export const POLL_MS = 500;

/**
 * Waits for the servers of a restore while they restart. Continuing without a server means copying everything
 * again, onto fewer servers. All logs of a run share one instance, so a lost server delays the run only once.
 */
export class ReturningServers {
  /** The servers that have answered the plan or this run. The others were down from the start. */
  readonly #expected: Set<ServerId>;
  readonly #unreachableSince = new Map<ServerId, number>();

  constructor(planned: readonly ServerId[] = []) {
    this.#expected = new Set(planned);
  }

  /** Returns the live servers, as soon as every expected server has answered or has been given up. */
  probe(cluster: Cluster): Promise<LiveServers> {
    const probe = () => probeServers(cluster, cluster.clusterId);
    return pollUntil(cluster.clock, { everyMs: POLL_MS }, probe, (live) => !this.#mustWait(cluster, live));
  }

  #mustWait({ clock, reporter }: Cluster, { candidates, unreachable }: LiveServers): boolean {
    for (const { serverId } of candidates) {
      this.#expected.add(serverId);
      this.#unreachableSince.delete(serverId);
    }
    const now = clock.now();
    const missing = unreachable.filter((id) => this.#expected.has(id));
    const added = missing.filter((id) => !this.#unreachableSince.has(id));
    for (const id of added) this.#unreachableSince.set(id, now);
    if (added.length > 0)
      reporter.warn(
        `${listed(added)} ${inflect(added.length, 'is', 'are')} unreachable. The restore waits up to ` +
          `${durationText(RETURN_MS)} for ${inflect(added.length, 'it', 'them')} to return.`,
      );
    return missing.some((id) => now - (this.#unreachableSince.get(id) ?? now) < RETURN_MS);
  }
}
