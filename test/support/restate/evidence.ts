import type { RegisterValue } from '../../../src/core/registerSet.ts';
import type { ScatteredCopy } from '../../../src/core/restate/evidence.ts';
import { makeLogletId } from '../../../src/core/restate/logs/loglets.ts';
import type { ObservedNode } from '../../../src/core/restate/nodes/nodeTable.ts';
import type { SetEvidence, StoredLoglet } from '../../../src/core/restate/rebuild/setEvidence.ts';
import type { FoundSet } from '../../../src/core/restate/sets.ts';
import {
  CHAINS,
  type ClusterNode,
  EPOCH_PREFIX,
  NODES,
  PARTITIONS,
  SCHEMA,
  type Segment,
} from '../../../src/core/restate/values.ts';

export const FINGERPRINT = 17_877_470_539_160_264_046n;
export const REPLICATION = { node: 2 };

export const ROLES = ['log-server', 'worker', 'metadata-server', 'admin', 'http-ingress'];

export function node(id: number, generation = 1): ClusterNode {
  return {
    id,
    name: `n${id}`,
    generation,
    address: `http://n${id}/`,
    location: '',
    roles: ROLES,
    storageState: 'read-write',
    metadataState: 'member',
  };
}

export function segment(logId: number, index: number, base: bigint): Segment {
  return {
    kind: 'replicated',
    index,
    base,
    logletId: makeLogletId(logId, index),
    sequencer: { id: 1, generation: 1 },
    replication: REPLICATION,
    nodeset: [1, 2, 3],
  };
}

/**
 * Parses one server's state of a segment. For example, `sealed 100/90` is a sealed copy with local tail 100
 * and global tail 90.
 */
export function copy(logId: number, index: number, told: string): ScatteredCopy {
  const [, state, local, global, trim] = /^(open|sealed) (\d+)\/(\d+)(?: trim (\d+))?$/.exec(told) ?? [];
  if (state === undefined) throw new Error(told);
  return {
    logletId: makeLogletId(logId, index),
    localTail: BigInt(local ?? 1),
    knownGlobalTail: BigInt(global ?? 1),
    sealed: state === 'sealed',
    trimPoint: BigInt(trim ?? 0),
  };
}

/**
 * Gives each of these nodes the same copies. For example, `{0: ['sealed 10/10', 'open 3/2']}` describes the
 * two segments of log 0.
 */
export function everywhere(
  logs: Readonly<Record<number, readonly string[]>>,
  nodes: readonly number[] = [1, 2, 3],
): Map<string, readonly StoredLoglet[]> {
  const copies = Object.entries(logs).flatMap(([logId, segments]) =>
    segments.map((told, index) => copy(Number(logId), index, told)),
  );
  return new Map(nodes.map((id) => [`http://n${id}/`, copies]));
}

/** The log-servers' report that a node of this generation has sequenced the loglet. A restore uses generation 0. */
export function sequencedBy(generation: number, logId: number, index = 0): SetEvidence['sequencers'] {
  return [{ logletId: makeLogletId(logId, index), nodeId: 1, sequencer: { id: 1, generation } }];
}

/** Evidence that one leader wrote these loglets of log 0 from LSN 1 on, and had to repeat no record. */
export function writtenByOneLeader(...lengths: number[]): Pick<SetEvidence, 'records' | 'sequencers'> {
  let sequenceNumber = 0n;
  const records = lengths.map((length) =>
    Array.from({ length }, (_, index) => ({
      offset: BigInt(index + 1),
      proposal: { epoch: 1n, sequenceNumber: sequenceNumber++ },
      schedules: [],
    })),
  );
  return {
    records: new Map(records.map((own, index) => [makeLogletId(0, index), own])),
    sequencers: sequencedBy(1, 0),
  };
}

const value = (version: number, text: string): RegisterValue => ({
  version,
  bytes: new TextEncoder().encode(text),
});

export interface SetOptions {
  readonly version?: number;
  readonly fingerprint?: bigint;
  readonly chains?: ReadonlyMap<number, readonly Segment[]>;
  readonly epochs?: boolean;
  readonly schema?: boolean;
  readonly only?: readonly string[];
}

/** Returns a complete register set as found in one source. */
export function found(source: FoundSet['source'], name: string, options: SetOptions = {}): FoundSet {
  const { version = 7, fingerprint = FINGERPRINT, epochs = source !== 'cache', schema = true } = options;
  const chains = options.chains ?? new Map([[0, [segment(0, 0, 1n)]]]);
  const all: [string, RegisterValue][] = [
    [NODES, value(version, `nodes ${version}`)],
    [CHAINS, value(version, `chains ${version}`)],
    [PARTITIONS, value(1, 'table')],
    ...(schema ? [[SCHEMA, value(3, 'schema')] as [string, RegisterValue]] : []),
    ...(epochs ? [[`${EPOCH_PREFIX}0`, value(4, 'epoch')] as [string, RegisterValue]] : []),
  ];
  const registers = new Map(all.filter(([key]) => options.only === undefined || options.only.includes(key)));
  return {
    source,
    name,
    registers,
    ...(registers.has(NODES) && {
      nodes: {
        version,
        clusterName: 'lab',
        fingerprint,
        features: [],
        nodes: [node(1), node(2), node(3)],
      },
    }),
    ...(registers.has(CHAINS) && { chains: { version, logs: chains, defaultReplication: REPLICATION } }),
    ...(registers.has(PARTITIONS) && {
      table: {
        version: 1,
        replication: REPLICATION,
        partitions: [{ id: 0, logId: 0, from: 0n, to: (1n << 64n) - 1n }],
      },
    }),
    epochs: registers.has(`${EPOCH_PREFIX}0`)
      ? [
          {
            version: 4,
            partitionId: 0,
            epoch: 3n,
            replicaSet: [1, 2],
            currentVersion: 2,
            replication: REPLICATION,
          },
        ]
      : [],
  };
}

/** A running node that has joined the cluster and has these register versions in its cache. */
export function live(id: number, versions: Readonly<Record<string, number>>): ObservedNode {
  return {
    address: `http://n${id}/`,
    name: `n${id}`,
    ident: {
      status: 'ALIVE',
      clusterName: 'lab',
      node: { id, generation: 1 },
      roles: ROLES,
      metadataServer: 'MEMBER',
      versions: new Map(Object.entries(versions)),
    },
  };
}

/**
 * A node that was restarted without its metadata. It has no cache and no id, but still has its data
 * directory.
 */
export function waiting(id: number, marker = true): ObservedNode {
  return {
    address: `http://n${id}/`,
    name: `n${id}`,
    ident: {
      status: 'STARTING_UP',
      clusterName: 'lab',
      roles: ROLES,
      metadataServer: 'AWAITING_PROVISIONING',
      versions: new Map(),
    },
    ...(marker && {
      marker: { nodeId: id, nodeName: `n${id}`, clusterName: 'lab', fingerprint: FINGERPRINT },
    }),
  };
}

export function evidence(given: Partial<SetEvidence>): SetEvidence {
  const { observed = [waiting(1), waiting(2), waiting(3)] } = given;
  return {
    configured: { name: 'lab' },
    sets: [],
    markers: observed.flatMap(({ marker, name }) =>
      marker === undefined ? [] : [{ place: `the directory of ${name}`, marker }],
    ),
    stored: everywhere({ 0: ['open 10/8'] }),
    stated: {},
    ...given,
    observed,
  };
}
