import { describeSplit, type EnsembleMember, EnsembleSplit } from '../../core/native/ensemble.ts';
import { waitAtMost } from '../../system/hedge.ts';
import { systemClock } from '../../system/machine.ts';
import { formatServer, type ZooKeeperServer } from './address.ts';
import type { ServerStatus } from './serverStatus.ts';

/**
 * After the connected server has answered, the others get this long. A hung member must not cost a full
 * timeout.
 */
const GRACE_MS = 300;
/** How often the members are asked while calls are being made. */
const INTERVAL_MS = 1_000;

export function toMember(server: ZooKeeperServer, status: ServerStatus): EnsembleMember {
  const address = formatServer(server);
  if (status.state === 'unreachable') return { address, problem: status.reason };
  if (status.state === 'noQuorum') return { address, problem: 'not in the quorum' };
  return status.state === 'serving' ? { address, mode: status.mode } : { address };
}

/**
 * Refuses every call while the servers of a URL do not form one ensemble (protocol §11).
 *
 * A server changes its configuration only by restarting, which ends its connections. So a new connection is
 * checked before its first call, and later checks run in the background, where they add no latency to
 * appends.
 */
export class SplitGuard {
  readonly #servers: readonly ZooKeeperServer[];
  readonly #readStatus: (server: ZooKeeperServer) => Promise<ServerStatus>;
  /** The last answer of each server. An answer that misses the grace period counts as soon as it arrives. */
  readonly #members = new Map<ZooKeeperServer, EnsembleMember>();
  readonly #asking = new Map<ZooKeeperServer, Promise<void>>();
  #checked: { readonly connection: object; readonly done: Promise<void> } | undefined;
  #askedAt = 0;

  constructor(
    servers: readonly ZooKeeperServer[],
    readStatus: (server: ZooKeeperServer) => Promise<ServerStatus>,
  ) {
    this.#servers = servers;
    this.#readStatus = readStatus;
  }

  /** Throws `EnsembleSplit`. A server that does not answer is no evidence of a split. */
  async assertWhole(connection: { readonly server: ZooKeeperServer }): Promise<void> {
    if (this.#servers.length < 2) return;
    const isDue = performance.now() - this.#askedAt >= INTERVAL_MS;
    // A known split is confirmed first, because the operator may have resolved it since.
    if (this.#checked?.connection !== connection || (isDue && this.#findSplit() !== undefined))
      this.#checked = { connection, done: this.#check(connection.server) };
    else if (isDue) void this.#askAll();
    await this.#checked.done;
    const split = this.#findSplit();
    if (split !== undefined) throw new EnsembleSplit(split, [...this.#members.values()]);
  }

  async #check(connected: ZooKeeperServer): Promise<void> {
    const others = this.#askAll();
    // A request that is already under way may have reached the server's previous process.
    await this.#asking.get(connected);
    this.#members.set(connected, toMember(connected, await this.#readStatus(connected)));
    await waitAtMost(systemClock, GRACE_MS, others);
  }

  #askAll(): Promise<unknown> {
    this.#askedAt = performance.now();
    for (const server of this.#servers) {
      if (this.#asking.has(server)) continue;
      const answered = this.#readStatus(server).then((status) => {
        this.#members.set(server, toMember(server, status));
        this.#asking.delete(server);
      });
      this.#asking.set(server, answered);
    }
    return Promise.all(this.#asking.values());
  }

  #findSplit(): string | undefined {
    const unknown = (server: ZooKeeperServer): EnsembleMember => ({ address: formatServer(server) });
    return describeSplit(this.#servers.map((server) => this.#members.get(server) ?? unknown(server)));
  }
}
