import type { RegisterValue } from '../../../core/registerSet.ts';
import type { Content, RebuiltRegister } from '../../../core/restate/rebuild/setEvidence.ts';
import {
  type Chains,
  type ClusterNode,
  formatReplication,
  type NodesConfiguration,
  type PartitionEpoch,
  type PartitionTable,
  type Replication,
  type Segment,
  type StorageState,
  type Value,
} from '../../../core/restate/values.ts';
import { decodeChains } from './decode.ts';
import {
  decodeValue,
  encodeValue,
  type Fields,
  formatIncarnation,
  listOf,
  recordIn,
  withVersion,
} from './flexbuffers.ts';
import { withSchemaVersion } from './schemaRegister.ts';

/**
 * Builds the value of a register that is lost everywhere, including the caches. It is written as JSON, which
 * every server can read. The server rewrites it in its own encoding at the next change.
 */
export function encodeNodes(nodes: NodesConfiguration, modifiedAt: bigint): Uint8Array {
  return encodeValue({
    version: BigInt(nodes.version),
    cluster_fingerprint: nodes.fingerprint,
    cluster_name: nodes.clusterName,
    features: nodes.features,
    modified_at: modifiedAt,
    name_lookup: Object.fromEntries(nodes.nodes.map(({ id, name }) => [name, BigInt(id)])),
    nodes: nodes.nodes.map((node) => [BigInt(node.id), { Node: nodeValue(node) }]),
  });
}

export function encodeChains({ version, logs, defaultReplication = {} }: Chains): Uint8Array {
  return encodeValue({
    version: BigInt(version),
    config: {
      default_provider: {
        replicated: { replication_property: formatReplication(defaultReplication), target_nodeset_size: 0n },
      },
    },
    logs: [...logs].map(([logId, segments]) => [
      BigInt(logId),
      { chain: segments.map((segment) => [segment.base, segmentValue(segment)]) },
    ]),
    modified_at: null,
  });
}

export function encodePartitionTable({ version, partitions, replication }: PartitionTable): Uint8Array {
  return encodeValue({
    version: BigInt(version),
    num_partitions: BigInt(partitions.length),
    partitions: partitions.map(({ id, logId, from, to }) => [
      BigInt(id),
      {
        cf_name: null,
        db_name: null,
        key_range: { start: from, end: to },
        log_id: logId === id ? null : BigInt(logId),
      },
    ]),
    replication: replication === undefined ? 'everywhere' : { limit: formatReplication(replication) },
  });
}

/**
 * Everything else in `base` is kept, including the operator's policies for placement and leadership. A move
 * of the partition that was under way is dropped: it may name lost nodes, and Restate plans it again.
 * `modifiedAt` is in milliseconds since 1970.
 */
export function encodeEpoch(epoch: PartitionEpoch, modifiedAt: bigint, base?: Uint8Array): Uint8Array {
  const fields = base === undefined ? {} : decodeFields(base);
  const { leader } = epoch;
  return encodeValue({
    ...withFreeze(fields, epoch.freeze),
    version: BigInt(epoch.version),
    epoch: epoch.epoch,
    leader_metadata:
      leader === undefined
        ? null
        : {
            ...recordIn(fields.leader_metadata),
            node_id: [BigInt(leader.id), BigInt(leader.generation)],
            partition_id: BigInt(epoch.partitionId),
          },
    current: {
      modified_at: modifiedAt,
      context: {},
      ...recordIn(fields.current),
      version: BigInt(epoch.currentVersion),
      replica_set: epoch.replicaSet.map(BigInt),
      replication: formatReplication(epoch.replication),
    },
    next: null,
  });
}

export function patchFreeze(bytes: Uint8Array, version: number, reason: string): Uint8Array {
  return encodeValue({ ...withFreeze(decodeFields(bytes), reason), version: BigInt(version) });
}

function withFreeze(fields: Fields, reason: string | undefined): Fields {
  if (reason === undefined && fields.leadership_policy === undefined) return fields;
  const { freeze, ...policy } = recordIn(fields.leadership_policy);
  return {
    ...fields,
    leadership_policy: reason === undefined ? policy : { ...policy, freeze: { ...recordIn(freeze), reason } },
  };
}

function nodeValue(node: ClusterNode): Value {
  return {
    name: node.name,
    current_generation: [BigInt(node.id), BigInt(node.generation)],
    address: node.address,
    location: node.location,
    roles: node.roles,
    log_server_config: { storage_state: node.storageState },
    metadata_server_config: { metadata_server_state: node.metadataState },
    worker_config: { worker_state: node.workerState ?? 'active' },
    binary_version: null,
  };
}

function segmentValue(segment: Segment): Value {
  const index = BigInt(segment.index);
  if (segment.kind === 'other')
    throw new Error(`cannot encode a segment of kind ${segment.name}; it can only be copied`);
  if (segment.kind === 'sealed') {
    const params = JSON.stringify({ permanent_seal: segment.permanent, sealed_at: Number(MODIFIED_AT) });
    return { created_at: null, index, kind: 'sealed', params };
  }
  const { logletId, sequencer, replication, nodeset } = segment;
  const params =
    `{"loglet_id":${logletId},"sequencer":"${formatIncarnation(sequencer)}","replication":` +
    `${JSON.stringify(replication)},"nodeset":[${nodeset.join(',')}]}`;
  return { created_at: null, index, kind: 'replicated', params };
}

/**
 * The patch functions change a few fields of a register and keep the rest, including fields that this tool
 * does not know. Each throws if the bytes cannot be decoded, so an unreadable register is never changed.
 */
export interface NodeChange {
  readonly address?: string;
  readonly generation?: number;
  readonly storageState?: StorageState;
  readonly workerState?: 'draining';
}

/** Changes the generations or states of some nodes in a nodes configuration. */
export function patchNodes(
  bytes: Uint8Array,
  version: number,
  changes: ReadonlyMap<number, NodeChange>,
): Uint8Array {
  const fields = decodeFields(bytes);
  const nodes = listOf(fields.nodes).map((entry) => {
    const [id, retained] = listOf(entry);
    const change = changes.get(Number(id));
    const stored = recordIn(retained);
    if (change === undefined || !('Node' in stored)) return entry;
    return [id ?? null, { ...stored, Node: changedNode(recordIn(stored.Node), change) }];
  });
  return encodeValue({ ...fields, nodes, version: BigInt(version) });
}

/**
 * Removes nodes as `restatectl nodes remove` does: a tombstone keeps each id taken, and the name becomes
 * free.
 */
export function removeNodes(bytes: Uint8Array, version: number, ids: readonly number[]): Uint8Array {
  const fields = decodeFields(bytes);
  const nodes = listOf(fields.nodes).map((entry) => {
    const [id = null] = listOf(entry);
    return ids.includes(Number(id)) ? [id, 'Tombstone'] : entry;
  });
  const names = Object.entries(recordIn(fields.name_lookup)).filter(([, id]) => !ids.includes(Number(id)));
  return encodeValue({ ...fields, nodes, name_lookup: Object.fromEntries(names), version: BigInt(version) });
}

export function patchFeatures(bytes: Uint8Array, version: number, features: readonly string[]): Uint8Array {
  return encodeValue({ ...decodeFields(bytes), features, version: BigInt(version) });
}

/** Adds the nodes that joined after this nodes configuration was written. */
function withJoined(bytes: Uint8Array, all: readonly ClusterNode[]): Uint8Array {
  const fields = decodeFields(bytes);
  const entries = listOf(fields.nodes);
  const known = new Set(entries.map((entry) => Number(listOf(entry)[0])));
  const joined = all.filter(({ id }) => !known.has(id));
  if (joined.length === 0) return bytes;
  const names = Object.fromEntries(joined.map(({ id, name }) => [name, BigInt(id)]));
  return encodeValue({
    ...fields,
    name_lookup: { ...recordIn(fields.name_lookup), ...names },
    nodes: [...entries, ...joined.map((node) => [BigInt(node.id), { Node: nodeValue(node) }])],
  });
}

function changedNode(node: Fields, { address, generation, storageState, workerState }: NodeChange): Fields {
  const [id] = listOf(node.current_generation);
  return {
    ...node,
    ...(address !== undefined && { address }),
    ...(generation !== undefined && { current_generation: [id ?? null, BigInt(generation)] }),
    ...(workerState !== undefined && {
      worker_config: { ...recordIn(node.worker_config), worker_state: workerState },
    }),
    ...(storageState !== undefined && {
      log_server_config: { ...recordIn(node.log_server_config), storage_state: storageState },
    }),
  };
}

/**
 * Replaces the chains of these logs. Existing segments are kept as written, except for their sequencer,
 * replication and nodeset.
 */
export function patchChains(
  bytes: Uint8Array,
  version: number,
  logs: ReadonlyMap<number, readonly Segment[]>,
): Uint8Array {
  const fields = decodeFields(bytes);
  const before = new Map(
    listOf(fields.logs).map((entry) => {
      const [logId, log] = listOf(entry);
      return [Number(logId), recordIn(log)];
    }),
  );
  for (const [logId, segments] of logs) {
    const log = before.get(logId) ?? {};
    const chain = segments.map((segment): Value => [segment.base, withParams(rawIn(log, segment), segment)]);
    before.set(logId, { ...log, chain });
  }
  const after = [...before].map(([logId, log]): Value => [BigInt(logId), log]);
  return encodeValue({ ...fields, logs: after, version: BigInt(version) });
}

/** Sets the replication that new segments will have. */
export function patchLogReplication(bytes: Uint8Array, replication: Replication): Uint8Array {
  const fields = decodeFields(bytes);
  const config = recordIn(fields.config);
  const { replicated } = recordIn(config.default_provider);
  const changed = { ...recordIn(replicated), replication_property: formatReplication(replication) };
  return encodeValue({ ...fields, config: { ...config, default_provider: { replicated: changed } } });
}

function patchPartitionReplication(bytes: Uint8Array, replication: Replication): Uint8Array {
  const fields = decodeFields(bytes);
  return encodeValue({
    ...fields,
    replication: { ...recordIn(fields.replication), limit: formatReplication(replication) },
  });
}

function rawIn(log: Fields, { base, index, kind }: Segment): Fields | undefined {
  for (const entry of listOf(log.chain)) {
    const [at, raw] = listOf(entry);
    const fields = recordIn(raw);
    const sameKind = kind === 'other' || fields.kind === kind;
    if (at === base && Number(fields.index) === index && sameKind) return fields;
  }
  return undefined;
}

function withParams(raw: Fields | undefined, segment: Segment): Value {
  if (raw === undefined) return segmentValue(segment);
  if (segment.kind !== 'replicated' || typeof raw.params !== 'string') return raw;
  const now = { ...segment, sequencer: formatIncarnation(segment.sequencer) };
  const params = raw.params.replace(
    /"(sequencer|replication|nodeset)"\s*:\s*(?:"[^"]*"|\{[^}]*\}|\[[^\]]*\]|\d+)/g,
    (_, name: 'sequencer' | 'replication' | 'nodeset') => `"${name}":${JSON.stringify(now[name])}`,
  );
  return params === raw.params ? raw : { ...raw, params };
}

function decodeFields(bytes: Uint8Array): Fields {
  const decoded = decodeValue(bytes);
  if (!decoded.ok) throw new Error(`cannot change an unreadable register: ${decoded.problem}`);
  return recordIn(decoded.value);
}

/**
 * Must not be 0, which no server can read. It is a constant because a plan depends only on the evidence, not
 * on the clock.
 */
const MODIFIED_AT = 1n;

/** Encodes a rebuilt register. The same evidence always gives the same bytes. */
export function registerValue({ version, content }: RebuiltRegister): RegisterValue {
  if (content.kind === 'copy') return content.value;
  if (content.kind === 'lifted') return lifted(content.value, version);
  return { version, bytes: encodeFields(content, version) };
}

/** Sets the register's version. Returns the value unchanged if this tool cannot rewrite its content. */
function lifted(value: RegisterValue, version: number): RegisterValue {
  try {
    return { version, bytes: withSchemaVersion(value.bytes, version) };
  } catch {
    return value;
  }
}

function encodeFields(
  content: Exclude<Content, { readonly kind: 'copy' | 'lifted' }>,
  version: number,
): Uint8Array {
  switch (content.kind) {
    case 'nodes': {
      const { base, nodes } = content;
      if (base === undefined) return encodeNodes({ ...nodes, version }, MODIFIED_AT);
      const changes = nodes.nodes.map(({ id, generation, storageState }) => {
        const isDisabled = storageState === 'disabled';
        return [id, { generation, ...(isDisabled && { storageState }) }] as const;
      });
      return withJoined(patchNodes(base.bytes, version, new Map(changes)), nodes.nodes);
    }
    case 'chains': {
      const { base, chains, made, replication } = content;
      if (base === undefined) return encodeChains({ ...chains, version });
      const changed = [...chains.logs].filter(([logId]) => made.has(logId));
      const bytes = patchChains(base.bytes, version, new Map(changed));
      const before = decodeChains(base.bytes);
      const withheld = before.ok && before.value.isWithheld ? before.value.defaultReplication : undefined;
      const usual = replication ?? withheld;
      return usual === undefined ? bytes : patchLogReplication(bytes, usual);
    }
    case 'table': {
      const { base, table, replication } = content;
      if (base === undefined) return encodePartitionTable({ ...table, version });
      const bytes = withVersion(base.bytes, version);
      return replication === undefined ? bytes : patchPartitionReplication(bytes, replication);
    }
    case 'epoch':
      return encodeEpoch(content.epoch, MODIFIED_AT, content.base?.bytes);
  }
}
