import { normalAddress } from '../../../config/restateAddresses.ts';
import type { NodesConfiguration } from '../../../core/restate/values.ts';

/**
 * Notices which addresses have left a cluster. A process that runs for months would otherwise keep calling
 * every node that it has ever known.
 */
export class RemovedNodes {
  readonly #listed = new Set<string>();
  #newest: NodesConfiguration | undefined;

  /**
   * Takes the configurations that the nodes have cached, and returns the addresses that only outdated ones
   * have listed. Another cluster's configuration says nothing about the nodes of this one.
   */
  findIn(configurations: readonly NodesConfiguration[]): string[] {
    for (const one of configurations) {
      if (one.fingerprint !== this.#newest?.fingerprint) this.#listed.clear();
      if (one.fingerprint !== this.#newest?.fingerprint || one.version > this.#newest.version)
        this.#newest = one;
      for (const { address } of one.nodes) this.#listed.add(normalAddress(address));
    }
    const current = new Set(this.#newest?.nodes.map(({ address }) => normalAddress(address)));
    const removed = [...this.#listed].filter((address) => !current.has(address));
    for (const address of removed) this.#listed.delete(address);
    return removed;
  }
}
