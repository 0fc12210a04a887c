import { listRunning } from '../../../restate/logs/workingCopies.ts';
import { describeObstacles, findObstacles, type Obstacle } from '../../../restate/placement.ts';
import { capital, inflect, listOf, logsText } from '../../../text.ts';
import type { Assessment } from '../../assessment.ts';
import type { Check } from '../../finding.ts';
import { NOT_EXAMINED } from '../../margin.ts';
import type { RestateState } from '../clusterState.ts';

/** Returns none while the store is lost or stale, because no setting can be trusted or changed then. */
export function listObstacles(state: RestateState, subject: Obstacle['subject']): Obstacle[] {
  const { metaStore, outdated, evidence } = state;
  const { nodes, chains, table } = evidence.sets.find(({ source }) => source === 'store') ?? {};
  if (nodes === undefined || metaStore.health === 'lost' || outdated !== undefined) return [];
  return findObstacles({ nodes: nodes.nodes, running: listRunning(evidence), chains, table }).filter(
    (obstacle) => obstacle.subject === subject,
  );
}

export const placementBlocked: Check<RestateState> = (state) => {
  const [ofLogs, ofPartitions] = [listObstacles(state, 'logs'), listObstacles(state, 'partitions')];
  const stuck = state.logs
    .filter(({ writable, taking }) => !writable && taking !== NOT_EXAMINED)
    .map(({ logId }) => logId);
  const obstacles = [...ofLogs, ...ofPartitions];
  if (obstacles.length === 0) return [];
  const isLogStopped = ofLogs.length > 0 && stuck.length > 0;
  const hasNoWorker = ofPartitions.some(({ names }) => names.length === 0);
  const effectOnLogs = isLogStopped
    ? `${capital(logsText(stuck))} ${inflect(stuck.length, 'takes', 'take')} no records, ` +
      'and Restate cannot add a usable segment.'
    : 'Restate cannot add a usable segment, so a log will stop when it is next sealed, for example by a restart.';
  return {
    code: 'PLACEMENT_BLOCKED',
    severity: isLogStopped || hasNoWorker ? 'critical' : 'warning',
    serverIds: [...new Set(obstacles.flatMap(({ names }) => names))],
    message: listOf(
      ofLogs.length > 0 && effectOnLogs,
      ofPartitions.length > 0 && 'Restate cannot place new replicas of partitions.',
      describeObstacles(obstacles),
    ).join(' '),
  };
};

/** Whether the worst problem is an outage that needs a change of a setting, and no recovery. */
export function isStoppedBySetting([worst]: Assessment['findings']): boolean {
  return worst?.code === 'PLACEMENT_BLOCKED' && worst.severity === 'critical';
}
