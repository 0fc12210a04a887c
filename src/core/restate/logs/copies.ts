import { z } from 'zod';
import { type Frozen, serverIdSchema } from '../../codec/common.ts';
import { largest } from '../../compare.ts';
import type { SnapshotDefect } from '../../findings/restate/clusterState.ts';
import { listOf } from '../../text.ts';
import type { NodeSettings, OfflineMarker, ReplicaStatus, StoreKind } from '../evidence.ts';
import type { SignOfLife } from '../nodes/signsOfLife.ts';
import { takesSegments } from '../placement.ts';
import {
  type Chains,
  type ClusterNode,
  type ExtendRequest,
  formatReplication,
  isReplicated,
  type Loglet,
  lastReplicated,
  type PartitionTable,
  type Replication,
  type Segment,
  sameReplication,
  toServerId,
} from '../values.ts';
import { canExtend, copiesIn, type EarlierSize, listGivenUp } from './endLog.ts';
import { canWrite, fMajority, membersOf, spans } from './loglets.ts';
import type { StalledReplica } from './workingCopies.ts';

export interface CopiesState {
  readonly cluster: { readonly id: string; readonly name: string };
  readonly nodes: readonly ClusterNode[];
  readonly removedIds?: readonly number[];
  /** The ids of the nodes that take part in the cluster, including those that only other nodes can reach. */
  readonly answering: ReadonlySet<number>;
  /** The address at which each node is reachable from this machine. */
  readonly addresses?: ReadonlyMap<number, string>;
  readonly signsOfLife?: readonly SignOfLife[];
  readonly storageFailed?: ReadonlySet<number>;
  readonly chains: Chains;
  readonly table: PartitionTable;
  readonly replicas: readonly ReplicaStatus[];
  readonly stalled?: readonly StalledReplica[];
  readonly snapshots: 'configured' | 'none' | 'unknown';
  readonly store: StoreKind;
  readonly controlledBy?: 'tool' | 'operator';
  readonly locations?: readonly Pick<ClusterNode, 'name' | 'address'>[];
  /** The last trimmed LSN of each log. This and the following fields are observed only for a plan. */
  readonly trimmed?: ReadonlyMap<number, bigint>;
  readonly snapshotDefects?: readonly SnapshotDefect[];
  /** Why the partition snapshots could not be checked. */
  readonly snapshotFailure?: string;
  readonly shortLoglets?: readonly ShortLoglet[];
  readonly settings?: readonly NodeSettings[];
  readonly earlierSize?: EarlierSize | undefined;
  /**
   * The directories of the nodes that are to be readmitted, by name. A sentence says why one could not be
   * read.
   */
  readonly directories?: ReadonlyMap<string, OfflineMarker | string>;
}

/** A loglet in which some records have too few copies on the members that have answered. */
export interface ShortLoglet {
  readonly logId: number;
  readonly name: string;
  /** A trim of the records before this LSN removes all of them. */
  readonly end: bigint;
  /**
   * - `copy`: the other members of its nodeset can take copies.
   * - `trim`: they cannot, but a snapshot of the partition can replace the records.
   * - `none`: the cluster takes no snapshots, or no replica has applied the records.
   */
  readonly remedy: 'copy' | 'trim' | 'none';
  /** The names of the members that have not answered, and may hold the other copies. */
  readonly silent: readonly string[];
  /** The LSN after the last record of which no copy was found, or 0. */
  readonly missingEnd: bigint;
}

export function canTrim(state: CopiesState, logId: number, end: bigint): boolean {
  return state.snapshots === 'configured' && findApplied(logId, state) + 1n >= end;
}

export const copiesResultSchema = z.object({
  partition: z.number(),
  /** The number of nodes that hold the partition's state and have applied its log. */
  copies: z.number(),
  /** Log-servers of the last segment. */
  nodeset: z.array(serverIdSchema),
  isWhole: z.boolean(),
  /** The reasons why the partition has too few copies. */
  problems: z.array(z.string()).default([]),
});
export type CopiesResult = Frozen<z.infer<typeof copiesResultSchema>>;

/** Compares the working copies of a partition and of its log with those that they should have. */
export function copiesOf(state: CopiesState, partition: number, replication: Replication): CopiesResult {
  const { chains, nodes } = state;
  const last = lastReplicated(chains.logs.get(partition) ?? []);
  const nodeset = (last?.nodeset ?? []).filter((id) => isStoring(state, id));
  const holders = listWorkingReplicas(state, partition);
  const problems = listOf(
    last !== undefined && (whyMove(last, state, replication) ?? false),
    !canWrite(replication, membersOf(nodeset, nodes)) &&
      'Too few nodes of its log are reachable and accept records.',
    !spans(replication, membersOf(holders, nodes)) &&
      `Too few working nodes have its state: ${holders.map(toServerId).join(', ') || 'none'}.`,
  );
  const isWhole = problems.length === 0;
  return { partition, copies: holders.length, nodeset: nodeset.map(toServerId), isWhole, problems };
}

export function listWorkingReplicas(
  { replicas, answering, stalled = [] }: CopiesState,
  partition: number,
): number[] {
  return replicas
    .filter(
      ({ partitionId, replay, node }) =>
        partitionId === partition && replay === 'active' && answering.has(node.id),
    )
    .map(({ node }) => node.id)
    .filter((id) => !stalled.some(({ partitionId, nodeId }) => partitionId === partition && nodeId === id));
}

export function isStoring({ answering, storageFailed }: CopiesState, id: number): boolean {
  return answering.has(id) && storageFailed?.has(id) !== true;
}

/** The cluster as it would be if these nodes had been given up. */
export function withoutNodes(state: CopiesState, nodes: readonly { readonly id: number }[]): CopiesState {
  const ids = nodes.map(({ id }) => id);
  return {
    ...state,
    nodes: state.nodes.map((node) => (ids.includes(node.id) ? { ...node, storageState: 'disabled' } : node)),
    answering: new Set([...state.answering].filter((id) => !ids.includes(id))),
  };
}

/**
 * A log with sealed segments that depend on a node that was given up. Restate does not re-replicate old
 * records.
 */
export interface ThinLog {
  readonly logId: number;
  /** The first LSN after the last of these segments. */
  readonly end: bigint;
  /** The last record that is in a snapshot of the partition. */
  readonly archived: bigint;
}

/**
 * `covered` holds the LSNs that this run's snapshots are known to cover. It is needed because the replicas
 * report only the oldest snapshot that Restate retains, which can lag for a long time.
 */
export function thinLogs(
  { chains, nodes, replicas }: CopiesState,
  covered?: ReadonlyMap<number, bigint>,
): ThinLog[] {
  const lost = listGivenUp(nodes, chains);
  return [...chains.logs].flatMap(([logId, segments]) => {
    const ended = segments.slice(0, -1);
    const thin = ended.findLastIndex((one) => isReplicated(one) && one.nodeset.some((id) => lost.has(id)));
    const end = segments[thin + 1]?.base;
    if (thin < 0 || end === undefined) return [];
    const reported = highest(replicas, logId, (one) => one.archivedLsn);
    return [{ logId, end, archived: largest(reported, covered?.get(logId) ?? 0n) }];
  });
}

/**
 * Returns the chains of these logs without their thin segments (see `ThinLog`). A log is left out if its
 * snapshot does not cover every record of those segments.
 */
export function withoutThin({ logs }: Chains, thin: readonly ThinLog[]): Map<number, Segment[]> {
  return new Map(
    thin.flatMap(({ logId, end, archived }) => {
      const retained = (logs.get(logId) ?? []).filter(({ base }) => base >= end);
      // A new segment is modelled on the last loglet, so a chain must keep one.
      return archived + 1n >= end && retained.some(isReplicated) ? [[logId, retained]] : [];
    }),
  );
}

/**
 * Plans new segments for logs that depend on a node that was given up, or that have the wrong replication.
 * Restate may move such logs itself, but never to fewer nodes, and not at all without a leader or with
 * `disable-auto-improvement`.
 */
export function newSegments(state: CopiesState, replication: Replication): ExtendRequest[] {
  const { chains, nodes, answering } = state;
  const here = nodes.flatMap((node) => (takesSegments(node) && isStoring(state, node.id) ? node.id : []));
  const [first] = here;
  if (first === undefined || !canExtend(replication, here, nodes)) return [];
  return [...chains.logs].flatMap(([logId, segments]) => {
    const [last, end] = [segments.findLast(isReplicated), segments.at(-1)];
    const isClosed = end?.kind === 'other' || (end?.kind === 'sealed' && end.permanent);
    if (last === undefined || isClosed || whyMove(last, state, replication) === undefined) return [];
    // Each log starts at a different spare node, to spread the load. The minimum size is the one that Restate
    // uses.
    const spare = here.filter((id) => !last.nodeset.includes(id));
    const rotated = [...spare.splice(logId % spare.length), ...spare];
    const size = Math.max(last.nodeset.length, 2 * copiesIn(replication) - 1);
    const chosen = [...last.nodeset.filter((id) => here.includes(id)), ...rotated].slice(0, size);
    const nodeset = canExtend(replication, chosen, nodes) ? chosen : here;
    const sequencer = answering.has(last.sequencer.id) ? last.sequencer.id : first;
    return { logId, replication, nodeset, sequencer };
  });
}

function whyMove(last: Loglet, { nodes }: CopiesState, replication: Replication): string | undefined {
  const lost = membersOf(last.nodeset, nodes).filter(({ state }) => state === 'disabled');
  if (lost.length > 0) return `Its log still depends on ${lost.map(({ serverId }) => serverId).join(', ')}.`;
  if (sameReplication(last.replication, replication)) return undefined;
  return `Its log still has the replication ${formatReplication(last.replication)}.`;
}

/**
 * Lists the logs in which some records may be neither on the running nodes nor covered by a snapshot taken
 * now.
 */
export function listLogsAtRisk(state: CopiesState): number[] {
  return [...state.chains.logs]
    .filter(
      ([logId, segments]) =>
        !isHeld(unapplied(logId, segments, state), state) ||
        findMissingEnd(logId, state) > findApplied(logId, state) + 1n,
    )
    .map(([logId]) => logId);
}

/** The logs that a replica without a snapshot could not read from their beginning. */
export function listIncompleteLogs(state: CopiesState): number[] {
  const isComplete = (logId: number, segments: readonly Segment[]): boolean =>
    segments[0]?.base === 1n &&
    !state.trimmed?.get(logId) &&
    isHeld(segments, state) &&
    findMissingEnd(logId, state) === 0n;
  return [...state.chains.logs]
    .filter(([logId, segments]) => !isComplete(logId, segments))
    .map(([logId]) => logId);
}

/** The segments that a snapshot taken now would not cover. */
function unapplied(logId: number, segments: readonly Segment[], state: CopiesState): Segment[] {
  if (state.snapshots !== 'configured') return [...segments];
  const applied = findApplied(logId, state);
  return segments.filter((_, at) => (segments[at + 1]?.base ?? applied + 2n) > applied + 1n);
}

/**
 * Whether the running nodes have every record. A node that was disabled or removed since may have held the
 * only copy of some.
 */
export function isHeld(
  segments: readonly Segment[],
  { nodes, answering }: Pick<CopiesState, 'nodes' | 'answering'>,
): boolean {
  const here = new Set([...answering].map(toServerId));
  return segments.filter(isReplicated).every(({ replication, nodeset }) => {
    const asWritten = membersOf(nodeset, nodes).map((member) => ({
      ...member,
      state: 'read-write' as const,
    }));
    return fMajority(replication, asWritten, here) === 'yes';
  });
}

/**
 * A quorum of members does not prove that they have every record, because a node with `force-node-id` returns
 * under its old id after it has lost its data.
 */
function findMissingEnd(logId: number, { shortLoglets = [] }: CopiesState): bigint {
  return shortLoglets.flatMap((one) => (one.logId === logId ? one.missingEnd : [])).reduce(largest, 0n);
}

function findApplied(logId: number, { replicas, answering }: CopiesState): bigint {
  return highest(replicas, logId, (one) =>
    one.replay === 'active' && answering.has(one.node.id) ? one.appliedLsn : undefined,
  );
}

function highest(
  replicas: readonly ReplicaStatus[],
  partitionId: number,
  lsnOf: (one: ReplicaStatus) => bigint | undefined,
): bigint {
  return replicas
    .filter((one) => one.partitionId === partitionId)
    .map((one) => lsnOf(one) ?? 0n)
    .reduce(largest, 0n);
}
