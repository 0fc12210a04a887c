import { largest } from '../../compare.ts';
import type { NodeIdent, PartitionStatus, ReplicaStatus } from '../evidence.ts';
import { showsParticipation } from '../nodes/signsOfLife.ts';
import type { RebuiltLog } from '../rebuild/rebuiltLog.ts';
import type { SetEvidence } from '../rebuild/setEvidence.ts';
import type { Chains, ClusterNode, Segment } from '../values.ts';
import { canWrite, membersOf } from './loglets.ts';

/**
 * Whether a log takes appends, as far as its log-servers show. The answer is `not examined` in two cases: the
 * kind of loglet has no log-servers, or the answer depends on running nodes that this machine cannot reach.
 */
export function judgeAppends(
  { last, segments }: RebuiltLog,
  nodes: readonly ClusterNode[],
  { observed, signsOfLife = [] }: Pick<SetEvidence, 'observed' | 'signsOfLife'>,
): 'yes' | 'no' | 'not examined' {
  const segment = segments.at(-1)?.segment;
  if (segment?.kind === 'other') return 'not examined';
  if (segment?.kind !== 'replicated' || last === 'sealed') return 'no';
  const storing = observed.flatMap(({ ident }) =>
    ident?.roles.includes('log-server') && !ident.isStorageFailed ? (ident.node?.id ?? []) : [],
  );
  const suffice = (ids: readonly number[]): boolean => {
    const nodeset = segment.nodeset.filter((id) => ids.includes(id));
    return canWrite(segment.replication, membersOf(nodeset, nodes));
  };
  if (last === 'active' && suffice(storing)) return 'yes';
  const hidden = signsOfLife.map(({ nodeId }) => nodeId).filter((id) => segment.nodeset.includes(id));
  return hidden.length > 0 && suffice([...storing, ...hidden]) ? 'not examined' : 'no';
}

/**
 * Whether a node should join the built-in metadata store and has not. A node that once started under an id
 * that was then removed keeps trying to join under that id, until its metadata directory is replaced.
 */
export function awaitsMembership(
  { node, metadataServer }: NodeIdent,
  nodes: readonly ClusterNode[],
): boolean {
  const own = nodes.find(({ id }) => id === node?.id);
  return (
    own?.metadataState === 'provisioning' &&
    own.roles.includes('metadata-server') &&
    metadataServer !== 'MEMBER'
  );
}

/** The ids of the nodes that take part in the cluster, whether or not this machine can reach them. */
export function listRunning({
  observed,
  signsOfLife = [],
}: Pick<SetEvidence, 'observed' | 'signsOfLife'>): Set<number> {
  return new Set([
    ...observed.flatMap(({ ident }) => ident?.node?.id ?? []),
    ...signsOfLife.filter(showsParticipation).map(({ nodeId }) => nodeId),
  ]);
}

/** A replica on a running node that neither keeps up with its log nor makes progress. */
export interface StalledReplica {
  readonly partitionId: number;
  readonly nodeId: number;
  /** Absent if the node runs no processor for the partition. */
  readonly last?: ReplicaStatus;
}

/**
 * Judges the replicas of running nodes from samples of their state, oldest first. A replica works if it has
 * reached the position that the most advanced replica had in the first sample, or if it has advanced. A
 * single sample cannot show more: under load every follower lags, and a stuck follower is still listed as
 * active.
 */
export function findStalledReplicas(
  partitions: readonly PartitionStatus[],
  samples: readonly (readonly ReplicaStatus[])[],
  running: ReadonlySet<number>,
): StalledReplica[] {
  return partitions.flatMap(({ partitionId, currentReplicaSet }) => {
    const ofPartition = samples.map((sample) => sample.filter((one) => one.partitionId === partitionId));
    const target = (ofPartition[0] ?? []).map(({ appliedLsn }) => appliedLsn).reduce(largest, 0n);
    return currentReplicaSet.flatMap((nodeId) => {
      const history = ofPartition.flat().filter(({ node }) => node.id === nodeId);
      if (!running.has(nodeId) || isWorking(history, target)) return [];
      const last = history.findLast(({ replay }) => replay !== 'starting') ?? history.at(-1);
      return { partitionId, nodeId, ...(last && { last }) };
    });
  });
}

function isWorking(history: readonly ReplicaStatus[], target: bigint): boolean {
  // A processor that is starting reports no position, so opening its store would look like progress.
  const started = history.filter(({ replay, broken }) => replay !== 'starting' && broken === undefined);
  const initial = started[0]?.appliedLsn ?? 0n;
  return started.some(
    ({ replay, appliedLsn }) => appliedLsn > initial || (replay === 'active' && appliedLsn >= target),
  );
}

/** The last LSN that has been trimmed from a log, or 0. */
export function lastTrimmedLsn({
  segments,
}: {
  readonly segments: readonly {
    readonly segment: Segment;
    readonly observed?: { readonly trimPoint: bigint };
  }[];
}): bigint {
  return segments
    .flatMap(({ segment, observed }) =>
      observed !== undefined && observed.trimPoint > 0n ? segment.base + observed.trimPoint - 1n : [],
    )
    .reduce(largest, (segments[0]?.segment.base ?? 1n) - 1n);
}

/** The last trimmed LSN of each log, according to its chain and to these copies of its loglets. */
export function findLastTrimmed(
  { logs }: Chains,
  copies: readonly { readonly logletId: bigint; readonly trimPoint: bigint }[],
): Map<number, bigint> {
  const trimmed = copies.filter(({ trimPoint }) => trimPoint > 0n);
  return new Map(
    [...logs].map(([logId, chain]) => {
      const segments = chain.flatMap((segment) => [
        { segment },
        ...trimmed
          .filter(({ logletId }) => segment.kind === 'replicated' && segment.logletId === logletId)
          .map((observed) => ({ segment, observed })),
      ]);
      return [logId, lastTrimmedLsn({ segments })];
    }),
  );
}

/** Restate stops a replica that has applied records beyond the tail of its log, and seals that log. */
export function isAheadOfLog({ broken }: ReplicaStatus): boolean {
  return broken === 'ahead_of_log';
}
