import { namedScopes, SCOPES, type ScopedCopies } from '../durability.ts';
import { type ServerId, serverId } from '../ids.ts';
import type { MissingInput } from '../missingInput.ts';
import type { RegisterSet, RegisterValue } from '../registerSet.ts';
import type { NodeIncarnation } from './evidence.ts';

/** Names of Restate's registers. One of them holds the chains of all logs. */
export const NODES = 'nodes_config';
export const CHAINS = 'bifrost_config';
export const PARTITIONS = 'partition_table';
export const SCHEMA = 'schema_registry';
/** The deployments of a backup, until a rebuild has compared them with those of the partitions. */
export const WITHHELD_SCHEMA = 'vlog_dr_withheld_schema_registry';
export const RULES = 'rule_book';
export const EPOCH_PREFIX = 'pp_epoch_';

/**
 * Sorts registers into the order for filling an empty store. Epochs come first: a node that learns of a
 * partition before its epoch creates a new epoch, and the mismatch crashes other nodes.
 */
export function inFillOrder(set: RegisterSet): (readonly [string, RegisterValue])[] {
  const last = [CHAINS, PARTITIONS, NODES];
  const rank = (key: string) => (key.startsWith(EPOCH_PREFIX) ? -2 : last.indexOf(key));
  return [...set].sort(([one], [other]) => rank(one) - rank(other) || (one < other ? -1 : 1));
}

/**
 * A value as Restate writes it, decoded without knowing its shape. Whole numbers are bigint: some are beyond
 * 2^53.
 */
export type Value =
  | null
  | boolean
  | bigint
  | number
  | string
  | Uint8Array
  | readonly Value[]
  | { readonly [key: string]: Value };

/** The states that a nodes configuration can record for a log-server's disk. */
export const STORAGE_STATES = [
  'read-write',
  'read-only',
  'provisioning',
  'data-loss',
  'gone',
  'disabled',
] as const;
export type StorageState = (typeof STORAGE_STATES)[number];

/** Formats a node id as Restate prints it, such as `N3`. */
export function toServerId(nodeId: number): ServerId {
  return serverId(`N${nodeId}`);
}

export function toNodeId(id: string): number {
  return Number(id.slice(1));
}

export interface ClusterNode {
  readonly id: number;
  readonly name: string;
  readonly generation: number;
  readonly address: string;
  /** `region.zone`, as the engine writes it; empty where none was given. */
  readonly location: string;
  readonly roles: readonly string[];
  readonly storageState: StorageState;
  /** Present if an operator has excluded the node from new replica sets. */
  readonly workerState?: 'draining' | 'disabled';
  /** The node's state in the built-in metadata store, as Restate names it. */
  readonly metadataState: string;
  /** The version of Restate that the node last started with. */
  readonly version?: string;
}

export interface NodesConfiguration {
  readonly version: number;
  readonly clusterName: string;
  readonly fingerprint: bigint;
  readonly features: readonly string[];
  readonly nodes: readonly ClusterNode[];
  /** The ids of removed nodes, which are never given out again. Absent if there are none. */
  readonly removedIds?: readonly number[];
}

/** Copies by failure domain, as written: `{node: 2}`, `{zone: 2, node: 3}`. */
export type Replication = ScopedCopies;

export function sameReplication(a: Replication, b: Replication): boolean {
  return SCOPES.every((scope) => a[scope] === b[scope]);
}

/** A segment of a chain: either a loglet, or a seal marker that ends the log until it is extended. */
export type Segment =
  | {
      readonly kind: 'replicated';
      readonly index: number;
      /** The segment's first LSN. */
      readonly base: bigint;
      readonly logletId: bigint;
      readonly sequencer: NodeIncarnation;
      readonly replication: Replication;
      readonly nodeset: readonly number[];
    }
  | {
      readonly kind: 'sealed';
      readonly index: number;
      readonly base: bigint;
      /** If false, the next append extends the log. */
      readonly permanent: boolean;
    }
  /** A kind that vlog-dr does not know. It is passed through unchanged, and no decision is based on it. */
  | { readonly kind: 'other'; readonly index: number; readonly base: bigint; readonly name: string };

export type Loglet = Extract<Segment, { readonly kind: 'replicated' }>;

export function isReplicated(segment: Segment): segment is Loglet {
  return segment.kind === 'replicated';
}

/** The replicated segments of all logs. */
export function listLoglets(chains: Chains | undefined): Loglet[] {
  return [...(chains?.logs.values() ?? [])].flat().filter(isReplicated);
}

/** The last replicated segment, which is the template for a new one. */
export function lastReplicated(segments: readonly Segment[]): Loglet | undefined {
  return segments.findLast(isReplicated);
}

/** The register `bifrost_config`: the chains of all logs, by log id. Segments ascend by base. */
export interface Chains {
  readonly version: number;
  readonly logs: ReadonlyMap<number, readonly Segment[]>;
  /**
   * The replication of new segments. It has its usual value even while a restore point withholds new
   * segments.
   */
  readonly defaultReplication?: Replication;
  /**
   * Present while no log can get a new segment, because a restore point is being created or was interrupted.
   */
  readonly isWithheld?: true;
}

export interface PartitionTable {
  readonly version: number;
  /** The number of copies of a partition's state. Absent if every node has one. */
  readonly replication?: Replication;
  readonly partitions: readonly {
    readonly id: number;
    readonly logId: number;
    readonly from: bigint;
    readonly to: bigint;
  }[];
}

/** A register `pp_epoch_<partition>`. */
export interface PartitionEpoch {
  readonly version: number;
  readonly partitionId: number;
  readonly epoch: bigint;
  readonly leader?: NodeIncarnation;
  readonly replicaSet: readonly number[];
  /** The version of the replica set alone. Nodes remember the highest that they have seen. */
  readonly currentVersion: number;
  readonly replication: Replication;
  /** Present if the election of a leader is frozen: the reason that was given for it. */
  readonly freeze?: string;
  /** Present if Restate may not change the replica set: the reason that was given. Encoding ignores it. */
  readonly placementFreeze?: string;
}

/**
 * A reason why a rebuilt register is not proven:
 *
 *   - `contradiction`: nothing may be applied.
 *   - `loss`: no reachable node holds some acknowledged records.
 *   - `unproven`: the result depends on an assumption that could not be verified.
 */
export interface Problem {
  readonly weighs: 'contradiction' | 'loss' | 'unproven';
  readonly logId?: number;
  /** A whole sentence. */
  readonly message: string;
  /** Sets of nodes. The problem would be settled if any one of these sets answered. */
  readonly wouldSettle?: readonly (readonly string[])[];
  /**
   * The nodes that the consent names instead of the log. The list is empty if the rebuild takes no risk of its own, and
   * so needs no consent.
   */
  readonly consentFor?: readonly string[];
  /** Present if evidence that cannot be read yet may settle the problem. */
  readonly isPending?: true;
  /** The value with which the operator can settle the problem. */
  readonly input?: MissingInput;
}

export function contradiction(message: string): Problem {
  return { weighs: 'contradiction', message };
}

/** A fact that the evidence lacks. It blocks a rebuild as a contradiction does. */
export function missingFact(message: string, input: MissingInput | undefined): Problem {
  return { weighs: 'contradiction', message, ...(input && { input }) };
}

export function formatReplication(replication: Replication): string {
  const parts = namedScopes(replication).map(({ scope, need }) => `${scope}: ${need}`);
  return `{${parts.join(', ')}}`;
}

/** The parameters of a new segment. */
export interface ExtendRequest {
  readonly logId: number;
  readonly replication: Replication;
  readonly nodeset: readonly number[];
  readonly sequencer: number;
}

/** Operators know a node by its name. A node that the configuration does not list is shown by its id. */
export function nodeName(nodes: readonly ClusterNode[], id: number): string {
  return nodes.find((node) => node.id === id)?.name ?? toServerId(id);
}

export function listLogletIds(chains: Chains | undefined): bigint[] {
  return listLoglets(chains).map(({ logletId }) => logletId);
}
