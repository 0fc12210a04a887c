import { z } from 'zod';
import type { Decoded } from '../../../core/codec/chain.ts';
import { firstProblem, toBuffer, UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { SameText } from '../../../core/codec/remembered.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { isWithheld, released } from '../../../core/restate/rebuild/atPoint.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import {
  CHAINS,
  type Chains,
  type ClusterNode,
  EPOCH_PREFIX,
  NODES,
  type NodesConfiguration,
  PARTITIONS,
  type PartitionEpoch,
  type PartitionTable,
  type Replication,
  type Segment,
  STORAGE_STATES,
} from '../../../core/restate/values.ts';
import { decodeValue, parseExactJson, parseIncarnation, parseReplication } from './flexbuffers.ts';

/** The content of a register; `undefined` if the register is absent or cannot be decoded. */
export function decodedOrUndefined<T>(
  register: RegisterValue | undefined,
  decode: (bytes: Uint8Array) => Decoded<T>,
): T | undefined {
  const decoded = register && decode(register.bytes);
  return decoded?.ok ? decoded.value : undefined;
}

/** Throws `PortError` if the register with this key could not be decoded. */
export function requireDecoded<T>(key: string, decoded: Decoded<T>): T {
  if (decoded.ok) return decoded.value;
  throw new PortError('corrupt', { subject: `restate ${key}`, message: decoded.problem });
}

const decodedNodes = new SameText<Decoded<NodesConfiguration>>({ texts: 1, longest: 1024 * 1024 });

/**
 * Like the other decoders, extracts only the fields that decisions need. Never throws: a failure is a
 * one-line problem.
 */
export function decodeNodes(bytes: Uint8Array): Decoded<NodesConfiguration> {
  return decodedNodes.take(toKey(bytes), () => parseNodes(bytes));
}

function toKey(bytes: Uint8Array): string {
  return toBuffer(bytes).toString('latin1');
}

function parseNodes(bytes: Uint8Array): Decoded<NodesConfiguration> {
  return decodeAs(nodesSchema, bytes, (raw) => {
    const removedIds = raw.nodes.filter(([, entry]) => entry === 'Tombstone').map(([id]) => id);
    return {
      version: raw.version,
      clusterName: raw.cluster_name,
      fingerprint: raw.cluster_fingerprint ?? 0n,
      features: raw.features ?? [],
      nodes: raw.nodes.flatMap(([id, entry]) => toNode(id, entry) ?? []).sort((a, b) => a.id - b.id),
      ...(removedIds.length > 0 && { removedIds }),
    };
  });
}

/** The store and the cache of every node usually hold the same bytes, and long chains are slow to decode. */
const decodedChains = new SameText<Decoded<Chains>>({ texts: 1, longest: 16 * 1024 * 1024 });

export function decodeChains(bytes: Uint8Array): Decoded<Chains> {
  return decodedChains.take(toKey(bytes), () => parseChains(bytes));
}

function parseChains(bytes: Uint8Array): Decoded<Chains> {
  return decodeAs(chainsSchema, bytes, (raw) => {
    const provider = defaultProviderSchema.safeParse(raw.config?.default_provider);
    const logs = raw.logs
      .map(([logId, { chain }]): [number, Segment[]] => [logId, chain.map(toSegment).sort(byBase)])
      .sort(([a], [b]) => a - b);
    const settings = provider.data?.replicated.replication_property;
    return {
      version: raw.version,
      logs: new Map(logs),
      ...(settings !== undefined && { defaultReplication: released(settings) }),
      ...(settings !== undefined && isWithheld(settings) && { isWithheld: true }),
    };
  });
}

export function decodePartitionTable(bytes: Uint8Array): Decoded<PartitionTable> {
  return decodeAs(partitionTableSchema, bytes, (raw) => {
    const limit = limitOf(raw.replication);
    return {
      version: raw.version,
      ...(limit === undefined ? {} : { replication: limit }),
      partitions: raw.partitions
        .map(([id, { log_id, key_range }]) => ({
          id,
          // A partition's log has the partition's id, unless the table names another one.
          logId: log_id ?? id,
          from: key_range.start,
          to: key_range.end,
        }))
        .sort((a, b) => a.id - b.id),
    };
  });
}

export function decodeEpoch(partitionId: number, bytes: Uint8Array): Decoded<PartitionEpoch> {
  return decodeAs(
    epochSchema,
    bytes,
    ({
      version,
      epoch,
      leader_metadata,
      current,
      leadership_policy: policy,
      placement_policy: placement,
    }) => ({
      version,
      partitionId,
      epoch,
      ...(leader_metadata == null ? {} : { leader: leader_metadata.node_id }),
      replicaSet: current.replica_set,
      currentVersion: current.version,
      replication: current.replication,
      ...(policy?.freeze != null && { freeze: policy.freeze.reason }),
      ...(placement?.freeze != null && { placementFreeze: placement.freeze.reason }),
    }),
  );
}

function decodeAs<Raw, T>(schema: z.ZodType<Raw>, bytes: Uint8Array, build: (raw: Raw) => T): Decoded<T> {
  const decoded = decodeValue(bytes);
  if (!decoded.ok) return decoded;
  const parsed = schema.safeParse(decoded.value, UNTIL_FIRST_PROBLEM);
  if (parsed.success) return { ok: true, value: build(parsed.data) };
  return { ok: false, problem: firstProblem(parsed.error) };
}

function toNode(id: number, entry: z.infer<typeof nodesSchema>['nodes'][number][1]): ClusterNode | undefined {
  if (typeof entry !== 'object' || entry === null || !('Node' in entry)) return undefined;
  const node = (entry as { Node: z.infer<typeof nodeSchema> }).Node;
  const workerState = node.worker_config?.worker_state;
  return {
    id,
    name: node.name,
    generation: node.current_generation.generation,
    address: node.address,
    location: node.location,
    roles: node.roles,
    // An unknown state is treated as the most cautious one: the node must be asked, but its answer proves
    // nothing.
    storageState:
      STORAGE_STATES.find((known) => known === node.log_server_config?.storage_state) ?? 'data-loss',
    ...((workerState === 'draining' || workerState === 'disabled') && { workerState }),
    metadataState: node.metadata_server_config?.metadata_server_state ?? 'none',
    ...(node.binary_version != null && { version: node.binary_version }),
  };
}

function toSegment([base, raw]: [bigint, z.infer<typeof segmentSchema>]): Segment {
  const { index, kind } = raw;
  if (kind === 'sealed') {
    const seal = sealParamsSchema.safeParse(raw.params);
    // A seal that cannot be parsed counts as permanent, so that this tool never lifts it.
    return { kind, index, base, permanent: seal.data?.permanent_seal ?? true };
  }
  const params = kind === 'replicated' ? logletParamsSchema.safeParse(raw.params) : undefined;
  if (params?.success !== true) return { kind: 'other', index, base, name: kind };
  const { loglet_id: logletId, sequencer, replication, nodeset } = params.data;
  return { kind: 'replicated', index, base, logletId, sequencer, replication, nodeset };
}

function byBase(one: Segment, other: Segment): number {
  return one.base < other.base ? -1 : 1;
}

function limitOf(replication: unknown): PartitionTable['replication'] {
  if (typeof replication !== 'object' || replication === null || !('limit' in replication)) return undefined;
  return replication.limit as PartitionTable['replication'];
}

/**
 * Schemas of Restate's registers. They check only the fields that we need, and allow any that a later version
 * adds. Maps with numeric keys are encoded as lists of pairs.
 */
const number = z
  .bigint()
  .refine((value) => value >= 0n && value < 1n << 53n)
  .transform(Number);
const pairs = <T extends z.ZodType>(value: T) => z.array(z.tuple([number, value]));

/** A string that `parse` accepts, transformed into its result. */
function parsedText<T>(parse: (text: string) => T | undefined, expected: string) {
  return z.string().transform((text, context) => {
    const parsed = parse(text);
    if (parsed !== undefined) return parsed;
    context.addIssue(expected);
    return z.NEVER;
  });
}

const replicationText = parsedText(parseReplication, 'copies, like {node: 2}');

const replicationObject = z
  .strictObject({ node: number.optional(), zone: number.optional(), region: number.optional() })
  .transform((parts): Replication => Object.fromEntries(Object.entries(parts)));
const replication = z.union([
  replicationText,
  replicationObject,
  number.transform((node): Replication => ({ node })),
]);

const incarnationText = parsedText(parseIncarnation, 'a node, like N1:2');

const incarnationPair = z.tuple([number, number]).transform(([id, generation]) => ({ id, generation }));

/** A state is any string, because a later version may add states. */
const word = z.string();

const nodeSchema = z.looseObject({
  name: z.string(),
  current_generation: incarnationPair,
  address: z.string(),
  location: z.string().default(''),
  roles: z.array(z.string()),
  binary_version: z.string().nullish().catch(undefined),
  log_server_config: z.looseObject({ storage_state: word }).optional(),
  worker_config: z.looseObject({ worker_state: word }).optional().catch(undefined),
  metadata_server_config: z.looseObject({ metadata_server_state: word }).optional(),
});

const nodesSchema = z.looseObject({
  version: number,
  cluster_name: z.string(),
  cluster_fingerprint: z.bigint().nullish(),
  features: z.array(z.string()).nullish(),
  /** A deleted node remains in the list as a tombstone. */
  nodes: pairs(z.union([z.looseObject({ Node: nodeSchema }), z.unknown()])),
});

const segmentSchema = z.looseObject({ index: number, kind: z.string(), params: z.unknown() });

const chainsSchema = z.looseObject({
  version: number,
  config: z.looseObject({ default_provider: z.unknown() }).optional(),
  logs: pairs(z.looseObject({ chain: z.array(z.tuple([z.bigint(), segmentSchema])) })),
});

/** JSON inside a string of a chain's segment. */
const jsonText = z.string().transform((text, context): unknown => {
  try {
    return parseExactJson(text);
  } catch {
    context.addIssue('JSON');
    return z.NEVER;
  }
});

const logletParamsSchema = jsonText.pipe(
  z.looseObject({
    loglet_id: z.bigint(),
    sequencer: incarnationText,
    replication,
    nodeset: z.array(number),
  }),
);

/** The parameters of the seal marker that ends a chain. */
const sealParamsSchema = jsonText.pipe(z.looseObject({ permanent_seal: z.boolean().default(false) }));

const defaultProviderSchema = z.looseObject({
  replicated: z.looseObject({ replication_property: replication }),
});

const partitionTableSchema = z.looseObject({
  version: number,
  replication: z.union([z.looseObject({ limit: replication }), z.unknown()]).optional(),
  partitions: pairs(
    z.looseObject({
      log_id: number.nullish(),
      key_range: z.looseObject({ start: z.bigint(), end: z.bigint() }),
    }),
  ),
});

const policySchema = z.looseObject({ freeze: z.looseObject({ reason: z.string() }).nullish() }).nullish();

const epochSchema = z.looseObject({
  version: number,
  epoch: z.bigint(),
  leader_metadata: z.looseObject({ node_id: incarnationPair, partition_id: number }).nullish(),
  current: z.looseObject({ version: number, replica_set: z.array(number), replication }),
  leadership_policy: policySchema,
  placement_policy: policySchema,
});

/**
 * Decodes a set of registers. A register that cannot be decoded is left out: a damaged copy is not evidence,
 * and does not block the recovery as long as another copy exists.
 */
export function decodeSet(
  source: FoundSet['source'],
  name: string,
  registers: RegisterSet,
): { readonly set: FoundSet; readonly damaged: readonly string[] } {
  const damaged: string[] = [];
  const sound = new Map(registers);
  const read = <T>(key: string, decode: (bytes: Uint8Array) => Decoded<T>): T | undefined => {
    const register = registers.get(key);
    if (register === undefined) return undefined;
    const decoded = decode(register.bytes);
    if (decoded.ok) return decoded.value;
    sound.delete(key);
    damaged.push(`${key} in ${name} is not used. ${decoded.problem}`);
    return undefined;
  };
  const nodes = read(NODES, decodeNodes);
  const chains = read(CHAINS, decodeChains);
  const table = read(PARTITIONS, decodePartitionTable);
  const epochs = [...registers.keys()].flatMap((key) => {
    const partitionId = key.startsWith(EPOCH_PREFIX) ? Number(key.slice(EPOCH_PREFIX.length)) : Number.NaN;
    if (!Number.isSafeInteger(partitionId)) return [];
    return read(key, (bytes) => decodeEpoch(partitionId, bytes)) ?? [];
  });
  const set: FoundSet = {
    source,
    name,
    epochs,
    registers: sound,
    ...omitUndefined({ nodes, chains, table }),
  };
  return { set, damaged };
}
