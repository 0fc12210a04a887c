import { listRunning } from '../../../restate/logs/workingCopies.ts';
import { describeObstacles, findObstacles, type Obstacle } from '../../../restate/placement.ts';
import {
  describePartitions,
  findFreezes,
  findMissingIngress,
  lacksLeader,
  type ServingCluster,
} from '../../../restate/serving.ts';
import { capital, inflect, listOf, logsText } from '../../../text.ts';
import type { Assessment } from '../../assessment.ts';
import type { Check } from '../../finding.ts';
import { NOT_EXAMINED } from '../../margin.ts';
import type { RestateState } from '../clusterState.ts';

/** Returns `undefined` while the store is lost or stale, because no setting can be trusted or changed then. */
function readSettings({ metaStore, outdated, evidence }: RestateState): ServingCluster | undefined {
  const { nodes, chains, table, epochs = [] } = evidence.sets.find(({ source }) => source === 'store') ?? {};
  if (nodes === undefined || metaStore.health === 'lost' || outdated !== undefined) return undefined;
  const { replicas } = evidence;
  return { nodes: nodes.nodes, running: listRunning(evidence), chains, table, epochs, replicas };
}

export function listObstacles(state: RestateState, ...subjects: Obstacle['subject'][]): Obstacle[] {
  const cluster = readSettings(state);
  if (cluster === undefined) return [];
  // A standby has no services yet, and a cluster may get all its work from Kafka.
  const needsIngress = state.hasDeployments && !state.hasSubscriptions;
  const all = [
    ...findObstacles(cluster),
    ...findFreezes(cluster),
    ...(needsIngress ? findMissingIngress(cluster) : []),
  ];
  return subjects.flatMap((subject) => all.filter((obstacle) => obstacle.subject === subject));
}

/** The partitions that have no leader because of a freeze. */
export function listFrozen(state: RestateState): number[] {
  const cluster = readSettings(state);
  const freezes = cluster === undefined ? [] : findFreezes(cluster);
  return freezes.flatMap(({ subject, partitionIds }) => (subject === 'leaders' ? partitionIds : []));
}

export const placementBlocked: Check<RestateState> = (state) => {
  // The other remedies need the controller, so it comes first.
  const obstacles = listObstacles(state, 'controller', 'logs', 'leaders', 'partitions', 'calls');
  const cluster = readSettings(state);
  if (cluster === undefined || obstacles.length === 0) return [];
  const affects = (subject: Obstacle['subject']) => obstacles.some((one) => one.subject === subject);
  const stuck = state.logs
    .filter(({ writable, taking }) => !writable && taking !== NOT_EXAMINED)
    .map(({ logId }) => logId);
  const isLogStopped = (affects('logs') || affects('controller')) && stuck.length > 0;
  const frozen = listFrozen(state);
  const leaderless = cluster.epochs
    .filter(
      (epoch) => frozen.includes(epoch.partitionId) || (affects('controller') && lacksLeader(cluster, epoch)),
    )
    .map(({ partitionId }) => partitionId)
    .sort((a, b) => a - b);
  const hasNoWorker = obstacles.some(({ subject, names }) => subject === 'partitions' && names.length === 0);
  const effectOnLogs = isLogStopped
    ? `${capital(logsText(stuck))} ${inflect(stuck.length, 'takes', 'take')} no records, ` +
      'and Restate cannot add a usable segment.'
    : affects('logs') &&
      'Restate cannot add a usable segment, so a log will stop when it is next sealed, for example by a restart.';
  return {
    code: 'PLACEMENT_BLOCKED',
    severity: isLogStopped || hasNoWorker || leaderless.length > 0 ? 'critical' : 'warning',
    serverIds: [...new Set(obstacles.flatMap(({ names }) => names))],
    message: listOf(
      effectOnLogs,
      leaderless.length > 0 &&
        `${capital(describePartitions(leaderless))} ${inflect(leaderless.length, 'has', 'have')} no leader.`,
      affects('partitions') && 'Restate cannot place new replicas of partitions.',
      describeObstacles(obstacles),
    ).join(' '),
  };
};

/** Whether the worst problem is an outage that needs a change of a setting, and no recovery. */
export function isStoppedBySetting([worst]: Assessment['findings']): boolean {
  return worst?.code === 'PLACEMENT_BLOCKED' && worst.severity === 'critical';
}
