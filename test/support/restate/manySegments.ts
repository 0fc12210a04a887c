import { PortError } from '../../../src/core/errors.ts';
import type { RegisterSet } from '../../../src/core/registerSet.ts';
import type { NodeEvidence, NodeIdent, ScatteredCopy } from '../../../src/core/restate/evidence.ts';
import { makeLogletId, splitLogletId } from '../../../src/core/restate/logs/loglets.ts';
import { CHAINS, NODES, type Segment } from '../../../src/core/restate/values.ts';
import type { RestateCluster } from '../../../src/engines/restate/cluster.ts';
import { encodeChains, encodeNodes } from '../../../src/engines/restate/format/encode.ts';
import { copy, FINGERPRINT, node, REPLICATION, segment } from './evidence.ts';
import { standingCluster } from './standingCluster.ts';

export const NODE_IDS = [1, 2, 3, 4, 5];

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const addressOf = (id: number): string => `http://n${id}/`;
const idAt = (address: string): number => NODE_IDS.find((id) => addressOf(id) === address) ?? 0;

/** Each loglet is on three of the five nodes, and consecutive loglets have different nodesets. */
export function nodesetOf(logId: number, index: number): number[] {
  return range(3).map((at) => ((logId + index + at) % NODE_IDS.length) + 1);
}

/**
 * A fake cluster of five nodes whose logs have many segments of nine records each. Like a real log-server,
 * each node lists a loglet only after it has been asked about it. A test changes the public fields to damage
 * the cluster.
 */
export class ManySegments {
  readonly counts = { observations: 0, logletRequests: 0 };
  /** The number of segments that each log has on the log-servers, in the store, and in the nodes' caches. */
  readonly segments: { stored: number; inStore: number; cached: number };
  /** Nodes that do not respond at all. */
  readonly down = new Set<number>();
  /** Nodes that respond, and appear in queries, but whose log-server cannot be reached. */
  readonly slow = new Set<number>();
  /** Nodes that belong to another cluster. */
  readonly foreign = new Set<number>();
  /** The generation that each node reports for itself, if it has restarted since the last query. */
  readonly generations = new Map<number, number>();
  /** Called after the nodes have listed their loglets. */
  afterListing: () => void = () => undefined;

  readonly #logs: number;
  readonly #overrides = new Map<string, string>();
  readonly #loaded = new Map(NODE_IDS.map((id) => [id, new Set<bigint>()]));

  constructor({ logs, segments }: { readonly logs: number; readonly segments: number }) {
    this.#logs = logs;
    this.segments = { stored: segments, inStore: segments, cached: segments };
  }

  /** Replaces the copies of a loglet on these nodes. See `copy` for the format of `state`. */
  set(logId: number, index: number, state: string, nodeIds = nodesetOf(logId, index)): void {
    for (const id of nodeIds) this.#overrides.set(`${id} ${makeLogletId(logId, index)}`, state);
  }

  cluster(): RestateCluster {
    const base = standingCluster({ held: { 1: [] }, tail: 10n });
    const readAll = async () => this.#registers(this.segments.inStore);
    return {
      ...base,
      registers: { ...base.registers, readAll, versions: async () => versionsIn(await readAll()) },
      observe: async () => {
        this.counts.observations += 1;
        return NODE_IDS.map((id) => this.#evidence(id));
      },
      identify: async (address) => this.#ident(idAt(address)),
      copies: async (address, logletIds) => {
        const id = idAt(address);
        if (this.slow.has(id) && logletIds.length > 0)
          throw new PortError('unavailable', { subject: address, message: 'deadline exceeded' });
        this.counts.logletRequests += logletIds.length;
        for (const logletId of logletIds) this.#loaded.get(id)?.add(logletId);
        return logletIds.map((logletId) => this.#copy(id, logletId));
      },
      digest: async (address, { logletId, from, to }) => {
        const last = this.#copy(idAt(address), logletId).localTail - 1n;
        return last < from ? [] : [{ from, to: last < to ? last : to, state: 'exists' }];
      },
      sequencers: async () => {
        const rows = [...this.#loaded].flatMap(([nodeId, logletIds]) =>
          [...(this.down.has(nodeId) ? [] : logletIds)].map((logletId) => ({
            logletId,
            nodeId,
            state: { generation: 1, copy: this.#copy(nodeId, logletId) },
          })),
        );
        this.afterListing();
        return rows;
      },
      partitions: async () => [],
      replicas: async () => [],
    };
  }

  #copy(nodeId: number, logletId: bigint): ScatteredCopy {
    const { logId, index } = splitLogletId(logletId);
    const last = this.segments.stored - 1;
    const isHeld = logId < this.#logs && index <= last && nodesetOf(logId, index).includes(nodeId);
    const intact = isHeld ? `${index < last ? 'sealed' : 'open'} 10/10` : 'open 1/1';
    return copy(logId, index, this.#overrides.get(`${nodeId} ${logletId}`) ?? intact);
  }

  #evidence(id: number): NodeEvidence {
    const address = addressOf(id);
    if (this.down.has(id)) return { address, answer: { kind: 'silent', reason: 'connection refused' } };
    return { address, answer: { kind: 'answered', ident: this.#ident(id), caches: this.#caches(id) } };
  }

  #ident(id: number): NodeIdent {
    return {
      status: 'ALIVE',
      clusterName: 'lab',
      node: { id, generation: this.generations.get(id) ?? 1 },
      roles: node(id).roles,
      metadataServer: 'MEMBER',
      versions: versionsIn(this.#caches(id)),
    };
  }

  #caches(id: number): RegisterSet {
    return this.#registers(this.segments.cached, this.foreign.has(id) ? FINGERPRINT + 1n : FINGERPRINT);
  }

  readonly #encodedChains = new Map<number, Uint8Array>();

  /** The version of the chains is their number of segments. With no segments, the register is absent. */
  #registers(segments: number, fingerprint = FINGERPRINT): RegisterSet {
    const nodes = NODE_IDS.map((id) => node(id));
    const configuration = { version: 7, clusterName: 'lab', fingerprint, features: [], nodes };
    const registers = new Map([[NODES, { version: 7, bytes: encodeNodes(configuration, 1n) }]]);
    if (segments === 0) return registers;
    const bytes = this.#encodedChains.get(segments) ?? this.#encodeChains(segments);
    this.#encodedChains.set(segments, bytes);
    return registers.set(CHAINS, { version: segments, bytes });
  }

  #encodeChains(segments: number): Uint8Array {
    const chain = (logId: number): Segment[] =>
      range(segments).map((index) => ({
        ...segment(logId, index, BigInt(1 + 9 * index)),
        nodeset: nodesetOf(logId, index),
      }));
    const logs = new Map(range(this.#logs).map((logId) => [logId, chain(logId)]));
    return encodeChains({ version: segments, logs, defaultReplication: REPLICATION });
  }
}

function versionsIn(registers: RegisterSet): Map<string, number> {
  return new Map([...registers].map(([key, { version }]) => [key, version]));
}
