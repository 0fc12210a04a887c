import { PortError } from '../../../src/core/errors.ts';
import type { RegisterSet } from '../../../src/core/registerSet.ts';
import type { DigestRange, NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { makeLogletId } from '../../../src/core/restate/logs/loglets.ts';
import type { SignOfLife } from '../../../src/core/restate/nodes/signsOfLife.ts';
import { CHAINS, NODES, type Replication } from '../../../src/core/restate/values.ts';
import type { RestateCluster } from '../../../src/engines/restate/cluster.ts';
import { encodeChains, encodeNodes } from '../../../src/engines/restate/format/encode.ts';
import { copy, FINGERPRINT, node, REPLICATION, ROLES, segment } from './evidence.ts';

export interface Standing {
  /** The records that each node holds of the only loglet. A node that is not listed here is unreachable. */
  readonly held: Readonly<Record<number, readonly DigestRange[]>>;
  /** The exclusive end of the loglet. */
  readonly tail: bigint;
  /** The state of the loglet on every node. It is not reflected in the chain. */
  readonly state?: 'open' | 'sealed';
  readonly store?: 'serves' | 'lost';
  /** The space left in the cluster's etcd, if it is filling up. */
  readonly room?: 'little' | 'none';
  /** The replication of new segments. */
  readonly replication?: Replication;
  /** A node that was declared lost. */
  readonly lost?: number;
  /** Nodes that answer but have not joined the cluster. */
  readonly waiting?: readonly number[];
  readonly registers?: RegisterSet;
  readonly signsOfLife?: readonly SignOfLife[];
}

const IDS = [1, 2, 3];
const addressOf = (id: number) => `http://n${id}/`;

/** Returns the registers of a three-node cluster that has one log with one loglet. */
export function registersOfThree(replication: Replication = REPLICATION, lost?: number): RegisterSet {
  const nodes = {
    version: 7,
    clusterName: 'lab',
    fingerprint: FINGERPRINT,
    features: [],
    nodes: IDS.map((id) => (id === lost ? { ...node(id), storageState: 'disabled' as const } : node(id))),
  };
  const chains = { version: 7, logs: new Map([[0, [segment(0, 0, 1n)]]]), defaultReplication: replication };
  return new Map([
    [NODES, { version: 7, bytes: encodeNodes(nodes, 1n) }],
    [CHAINS, { version: 7, bytes: encodeChains(chains) }],
  ]);
}

/** A fake cluster whose state never changes, for testing read-only code. */
export function standingCluster({
  held,
  tail,
  state = 'open',
  store = 'serves',
  room,
  replication,
  lost,
  waiting = [],
  signsOfLife = [],
  registers = registersOfThree(replication, lost),
}: Standing): RestateCluster {
  const gone = (subject: string) => new PortError('unavailable', { subject, message: 'connection refused' });
  const evidenceOf = (id: number): NodeEvidence => ({
    address: addressOf(id),
    answer:
      held[id] === undefined
        ? { kind: 'silent', reason: 'connection refused' }
        : {
            kind: 'answered',
            caches: registers,
            ident: {
              status: 'ALIVE',
              clusterName: 'lab',
              ...(!waiting.includes(id) && { node: { id, generation: 1 } }),
              roles: ROLES,
              metadataServer: 'MEMBER',
              versions: new Map([...registers].map(([key, { version }]) => [key, version])),
            },
          },
  });
  const heldAt = (address: string) => {
    const found = held[IDS.find((id) => addressOf(id) === address) ?? 0];
    if (found === undefined) throw gone(address);
    return found;
  };
  const readAll = async () => {
    if (store === 'lost') throw gone('the store');
    return registers;
  };
  const health = store === 'lost' ? ('lost' as const) : ('ok' as const);
  const etcd = { id: 'e1', endpoint: 'http://e1:2379', state: 'ok' as const, detail: 'etcd 3.6' };
  const members = room === undefined ? [] : [{ ...etcd, room }];
  const look = { partitionId: 0, leader: { id: 1, generation: 1 }, leaderEpoch: 1n };
  return {
    kind: 'restate',
    registers: {
      description: { kind: 'restate', endpoints: [] },
      readAll,
      get: async (key: string) => (await readAll()).get(key),
      proveWritable: async () => undefined,
      versions: async () => new Map([...(await readAll())].map(([key, { version }]) => [key, version])),
      health: async () => ({ health, members }),
    },
    locateStore: async () => ({ is: 'configured' }),
    observe: async () => IDS.map(evidenceOf),
    identify: async (address: string) => {
      const answer = IDS.map(evidenceOf).find((one) => one.address === address)?.answer;
      if (answer?.kind !== 'answered') throw gone(address);
      return answer.ident;
    },
    readTime: async () => Date.now(),
    signsOfLife: async () => signsOfLife,
    copies: async (address: string, ids: readonly bigint[]) =>
      ids.map((id) => {
        const last = heldAt(address).at(-1)?.to ?? 0n;
        if (id !== makeLogletId(0, 0)) return { ...copy(0, 0, 'open 1/1'), logletId: id };
        return copy(0, 0, `${state} ${last + 1n}/${tail < last + 1n ? tail : last + 1n}`);
      }),
    digest: async (address: string) => heldAt(address),
    findTail: async () => ({ state: 'open', lsn: tail }),
    partitions: async () => [{ ...look, currentVersion: 1, currentReplicaSet: [1, 2] }],
    replicas: async () =>
      (held[2] === undefined && signsOfLife.length === 0 ? [1] : [1, 2]).map((id) => ({
        partitionId: 0,
        node: { id, generation: 1 },
        leads: id === 1,
        replay: 'active',
        appliedLsn: tail - 1n,
      })),
    answers: async () => ({ state: 'yes' }),
    queryApplication: async () => [],
    admins: async () => [{ address: 'http://n1:9070' }],
    settings: async () => [],
    applicationSettings: async () => [],
    sequencers: async () => [],
    snapshotRepository: async () => 'none',
    defaultFeatures: async () => undefined,
    records: { read: async (_: string, { to }: { to: bigint }) => ({ records: [], next: to + 1n }) },
  } as unknown as RestateCluster;
}

export const exists = (from: bigint, to: bigint): DigestRange => ({ from, to, state: 'exists' });
