import { normalAddress } from '../../../config/restateAddresses.ts';
import { attempt, DrError, isPortError, PortError } from '../../../core/errors.ts';
import type { NodeEvidence, NodeIdent } from '../../../core/restate/evidence.ts';
import { withoutHold } from '../../../core/restate/nodes/inspection.ts';
import {
  CHAINS,
  type Chains,
  NODES,
  type NodesConfiguration,
  type Segment,
} from '../../../core/restate/values.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { steadyClock } from '../../../system/ports.ts';
import type { BackedUpRestate } from '../context.ts';
import { decodeChains, decodedOrUndefined, decodeNodes } from '../format/decode.ts';
import { RemovedNodes } from '../nodes/removedNodes.ts';

/** The chains and the nodes of a cluster at one moment. */
export interface ClusterView {
  /**
   * Increases whenever a node's registers were read again. The logs may then belong to a restored cluster.
   */
  readonly revision: number;
  readonly nodes: NodesConfiguration;
  readonly logs: ReadonlyMap<number, readonly Segment[]>;
  /** The addresses of the nodes that have just answered, by node id. */
  readonly reachable: ReadonlyMap<number, string>;
}

/** What one joined node caches. */
interface NodeCache {
  readonly id: number;
  /** Changes when the node restarts or learns of newer registers. */
  readonly signature: string;
  readonly nodes: NodesConfiguration;
  readonly chains: Chains;
}

/** The part of a context that reading the logs needs. A standby has no more than that. */
export type WatchedCluster = Pick<BackedUpRestate, 'cluster' | 'clock' | 'expected'>;

/** A slower node is left out until it answers, so that a frozen node does not delay the archive. */
const SLOW_MS = 500;
/** After a longer pause, another cluster could answer with the same ids and versions. */
const STALE_MS = 5_000;
const RECENT_MS = 1_000;

/**
 * Follows the chains through the nodes' caches. The metadata store is not used, because logs keep accepting
 * records while it is down, and because a node reveals with one cheap call whether its cache has changed.
 */
export class ClusterWatch {
  readonly #context: WatchedCluster;
  readonly #addresses = new Set<string>();
  readonly #caches = new Map<string, NodeCache>();
  readonly #probes = new Map<string, Promise<void>>();
  readonly #versions = new Map<string, string>();
  readonly #removed = new RemovedNodes();
  #revision = 0;
  #polledAt = -Infinity;
  #failure = 'no node has joined the cluster';
  #bug: { readonly error: unknown } | undefined;

  constructor(context: WatchedCluster) {
    this.#context = { ...context, clock: steadyClock(context.clock) };
  }

  /**
   * A text that changes whenever a node reports another version of any register that it caches, or stops
   * answering. It is `undefined` if the nodes have not been polled recently.
   */
  get cachedVersions(): string | undefined {
    const isRecent = this.#context.clock.now() - this.#polledAt <= RECENT_MS;
    return isRecent
      ? [...this.#addresses].map((address) => this.#versions.get(address)).join(' ')
      : undefined;
  }

  /**
   * Throws `PortError` if no node that has joined answers, and `E_WRONG_CLUSTER` if only another cluster
   * does.
   */
  async poll(): Promise<ClusterView> {
    const { cluster, clock } = this.#context;
    if (this.#caches.size === 0)
      for (const evidence of await cluster.observe()) {
        this.#addresses.add(evidence.address);
        this.#remember(evidence.address, evidence);
      }
    else if (clock.now() - this.#polledAt > STALE_MS) this.#caches.clear();
    const started = [...this.#addresses].filter((address) => !this.#probes.has(address));
    await waitAtMost(clock, SLOW_MS, Promise.all(started.map((address) => this.#startProbe(address))));
    while (this.#listAnswering().length === 0 && this.#probes.size > 0)
      await Promise.race(this.#probes.values());
    if (this.#bug !== undefined) throw this.#bug.error;
    this.#polledAt = clock.now();
    return this.#buildView();
  }

  #startProbe(address: string): Promise<void> {
    const probe = this.#probe(address)
      .catch((error: unknown) => {
        this.#bug = { error };
      })
      .finally(() => this.#probes.delete(address));
    this.#probes.set(address, probe);
    return probe;
  }

  async #probe(address: string): Promise<void> {
    const { cluster } = this.#context;
    const ident = await attempt(() => cluster.identify(address));
    this.#versions.set(address, isPortError(ident) ? 'unreachable' : [...ident.versions.values()].join());
    if (isPortError(ident)) this.#failure = ident.message;
    if (isPortError(ident) || ident.node === undefined) this.#caches.delete(address);
    else if (this.#caches.get(address)?.signature !== sign(ident))
      this.#remember(address, await cluster.observeNode(address));
  }

  #remember(address: string, { answer }: NodeEvidence): void {
    this.#caches.delete(address);
    if (answer.kind !== 'answered' || answer.ident.node === undefined) return;
    const nodes = decodedOrUndefined(answer.caches.get(NODES), decodeNodes);
    const chains = decodedOrUndefined(answer.caches.get(CHAINS), decodeChains);
    if (nodes === undefined || chains === undefined) return;
    // The placeholder of an unfinished recovery would look like the loss of every record.
    if (chains.logs.size === 0) {
      this.#failure = 'the cluster has no logs yet';
      return;
    }
    this.#caches.set(address, { id: answer.ident.node.id, signature: sign(answer.ident), nodes, chains });
    this.#revision += 1;
  }

  #listAnswering(): (NodeCache & { readonly address: string })[] {
    return [...this.#caches].flatMap(([address, cache]) =>
      this.#probes.has(address) ? [] : [{ ...cache, address }],
    );
  }

  #buildView(): ClusterView {
    const { name, fingerprint } = this.#context.expected;
    const answering = this.#listAnswering();
    const named = answering.filter(({ nodes }) => nodes.clusterName === name);
    const wanted = fingerprint ?? named[0]?.nodes.fingerprint;
    const own = named.filter(({ nodes }) => nodes.fingerprint === wanted);
    const [first] = own;
    if (first === undefined) throw this.#explainNoView(answering[0]?.nodes);
    // A slow node still counts here, because it may be the only one that knows the newest chain.
    const all = [...this.#caches.values()].filter(({ nodes }) => nodes.fingerprint === wanted);
    const { nodes } = all.reduce((a, b) => (b.nodes.version > a.nodes.version ? b : a), first);
    const { chains } = all.reduce((a, b) => (b.chains.version > a.chains.version ? b : a), first);
    const reachable = new Map(own.map(({ id, address }) => [id, address]));
    for (const { id, address, storageState } of nodes.nodes)
      if (!reachable.has(id) && storageState !== 'disabled') this.#addresses.add(normalAddress(address));
    for (const address of this.#removed.findIn([nodes]))
      if (!this.#caches.has(address)) this.#addresses.delete(address);
    // The seal of an inspection lies far beyond the log's end, so it says nothing about which records are
    // committed.
    const logs = new Map([...chains.logs].map(([logId, segments]) => [logId, withoutHold(segments)]));
    return { revision: this.#revision, nodes, logs, reachable };
  }

  #explainNoView(other: NodesConfiguration | undefined): Error {
    if (other === undefined)
      return new PortError('unavailable', { subject: 'read the chains', message: this.#failure });
    return new DrError('E_WRONG_CLUSTER', {
      message:
        `The nodes belong to cluster ${other.clusterName} with fingerprint ${other.fingerprint}, ` +
        'which is not the configured one. No record was archived.',
    });
  }
}

function sign({ node, versions }: NodeIdent): string {
  return [node?.id, node?.generation, versions.get(NODES), versions.get(CHAINS)].join();
}
