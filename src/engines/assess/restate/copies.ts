import { attempt, isPortError } from '../../../core/errors.ts';
import type { AssessedLog } from '../../../core/findings/assessment.ts';
import type { CopyInfo, PartitionCopies } from '../../../core/findings/restate/clusterState.ts';
import { listJoined, type NodeSettings } from '../../../core/restate/evidence.ts';
import { configuredReplication, copiesIn, trimsWithoutSnapshots } from '../../../core/restate/logs/endLog.ts';
import { lastTrimmedLsn, listRunning } from '../../../core/restate/logs/workingCopies.ts';
import { takesSegments } from '../../../core/restate/placement.ts';
import type { RebuiltSet } from '../../../core/restate/rebuild/rebuildSet.ts';
import { newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, nodeName, PARTITIONS } from '../../../core/restate/values.ts';
import type { RestateContext } from '../../restate/context.ts';
import { findEarlierSize } from '../../restate/observe/earlierSize.ts';
import { cachedNodes } from '../../restate/observe/identity.ts';
import type { RestateObservation } from '../../restate/observe/observe.ts';
import { findForeignSnapshots, findSnapshotDefects } from '../../restate/observe/partitionSnapshots.ts';
import { watchReplicas } from '../../restate/observe/replicaProgress.ts';
import { findEmptiedMembers } from './emptiedMembers.ts';

interface ObservedCluster {
  readonly observation: RestateObservation;
  readonly rebuilt: RebuiltSet;
  readonly logs: readonly AssessedLog[];
  readonly settings: readonly NodeSettings[];
}

/** Counts working copies, which can be fewer than the reachable nodes. */
export async function assessCopies(context: RestateContext, observed: ObservedCluster): Promise<CopyInfo> {
  const { observation, rebuilt, settings } = observed;
  const { sets } = observation.evidence;
  const running = listRunning(observation.evidence);
  const trimmed = new Map(rebuilt.logs.map((log) => [log.logId, lastTrimmedLsn(log)]));
  const [partitionCopies, snapshots, emptiedMembers] = await Promise.all([
    countReplicas(context, observed, running, trimmed),
    checkSnapshots(context, trimmed, observation),
    observation.store.state === 'serves'
      ? findEmptiedMembers(context.cluster, observation.evidence, rebuilt)
      : [],
  ]);
  const ofLogs = newestCopy(CHAINS, sets)?.set.chains?.defaultReplication;
  const ofPartitions = newestCopy(PARTITIONS, sets)?.set.table?.replication;
  const up = rebuilt.nodes.filter(({ id }) => running.has(id));
  const usable = up.filter(takesSegments);
  const replication = {
    actual: ofLogs && Math.min(copiesIn(ofLogs), copiesIn(ofPartitions ?? ofLogs)),
    configured: configuredReplication(settings, up),
    nodes: usable.length,
    earlier: await findEarlierSize(context, {
      fingerprint: rebuilt.identity?.fingerprint,
      nodes: rebuilt.nodes,
      replication: ofLogs,
      settings,
      answering: listJoined(observation.nodes).map(({ address }) => address),
    }),
    refusesPoints: settings.length > 0 && trimsWithoutSnapshots(settings, rebuilt.nodes, ofPartitions),
  };
  return { partitionCopies, snapshots, replication, emptiedMembers };
}

async function countReplicas(
  context: RestateContext,
  { observation: { evidence, store }, rebuilt: { nodes }, logs }: ObservedCluster,
  running: ReadonlySet<number>,
  trimmed: ReadonlyMap<number, bigint>,
): Promise<PartitionCopies[]> {
  if (store.state !== 'serves') return [];
  const partitionIds = logs.filter(({ writable }) => writable).map(({ logId }) => Number(logId));
  const allStalled = await watchReplicas(context, { partitionIds, running });
  const setting = newestCopy(PARTITIONS, evidence.sets)?.set.table?.replication;
  const isMember = (id: number) => nodes.some((node) => node.id === id && node.storageState !== 'disabled');
  // Restate may have moved a partition while its replicas were watched.
  const partitions = (await context.cluster.partitions()) ?? evidence.partitions ?? [];
  return partitions
    .filter(({ partitionId }) => partitionIds.includes(partitionId))
    .map(({ partitionId, currentReplicaSet: replicaSet }) => {
      const stalled = allStalled.filter(
        (one) => one.partitionId === partitionId && replicaSet.includes(one.nodeId),
      );
      return {
        partitionId,
        wanted: setting === undefined ? replicaSet.length : copiesIn(setting),
        working: replicaSet.filter((id) => running.has(id)).length - stalled.length,
        unreachable: replicaSet.filter((id) => !running.has(id) && isMember(id)).length,
        stalled: stalled.map((one) => ({ ...one, name: nodeName(nodes, one.nodeId) })),
        trimmed: trimmed.get(partitionId) ?? 0n,
      };
    });
}

async function checkSnapshots(
  { partitionSnapshots: repository }: RestateContext,
  trimmed: ReadonlyMap<number, bigint>,
  { nodes, evidence: { partitions = [] } }: RestateObservation,
): Promise<CopyInfo['snapshots']> {
  if (repository === undefined) return { state: 'not examined' };
  const { url } = repository;
  const fingerprint = nodes.map(cachedNodes).find(Boolean)?.fingerprint;
  // A partition that has never started has no log yet.
  const partitionIds = [...new Set([...trimmed.keys(), ...partitions.map(({ partitionId }) => partitionId)])];
  const found = await attempt(async () => {
    const [defects, foreign] = await Promise.all([
      findSnapshotDefects(repository, trimmed),
      fingerprint ? findForeignSnapshots(repository, partitionIds, fingerprint) : [],
    ]);
    return { defects, foreign };
  });
  return isPortError(found)
    ? { state: 'failed', url, reason: found.message }
    : { state: 'checked', url, ...found };
}
