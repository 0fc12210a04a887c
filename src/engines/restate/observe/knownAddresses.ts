import type { NodeEvidence } from '../../../core/restate/evidence.ts';
import { RemovedNodes } from '../nodes/removedNodes.ts';
import { cachedNodes } from './identity.ts';

/** The addresses of a cluster: the configured ones, and those that were learned from its nodes. */
export class KnownAddresses {
  readonly configured: readonly string[];
  readonly #found = new Set<string>();
  readonly #removed = new RemovedNodes();
  /** Duplicate addresses: those of nodes that answer at another address. */
  #others: ReadonlySet<string> = new Set();

  constructor(configured: readonly string[]) {
    this.configured = configured;
  }

  all(): string[] {
    return [...new Set([...this.configured, ...this.#found])];
  }

  /** One address for each node. */
  distinct(): string[] {
    return this.all().filter((address) => !this.#others.has(address));
  }

  add(addresses: Iterable<string>): void {
    for (const address of addresses) this.#found.add(address);
  }

  /**
   * Takes the replies of all addresses, and the same without duplicates. Both sets change together, or a
   * concurrent call would count a node's second address as an unreachable node.
   */
  learn(seen: ReadonlyMap<string, NodeEvidence>, nodes: readonly NodeEvidence[]): void {
    this.add(seen.keys());
    for (const address of this.#removed.findIn(nodes.flatMap((node) => cachedNodes(node) ?? [])))
      if (seen.get(address)?.answer.kind !== 'answered') this.#found.delete(address);
    this.#others = new Set(this.all().filter((known) => nodes.every(({ address }) => address !== known)));
  }
}
