import { durationText } from '../../../cli/text.ts';
import { formatReplication } from '../../../engines/restate/format/flexbuffers.ts';
import { endingText, listOf, pointTitle, titleOf, truncateLines } from '../../../plans/text.ts';
import { bytesText } from '../../../system/progress.ts';
import { describeApplication } from '../../rebuild-metastore/restate/applicationText.ts';
import type { RestoreClusterPlan, RestoredCluster } from './plan.ts';
import { formatTime } from './select.ts';

const PROOFS = {
  barrier: 'proven. All logs were paused at this cut.',
  messages:
    'proven. The records show that no message between partitions is lost or received without having been sent.',
} as const;

export function restoreClusterText(plan: RestoreClusterPlan): string {
  const { at, point, proof, nearestProven, source, nodes, logs } = plan;
  const moment =
    point === undefined ? formatTime(at) : `restore point ${pointTitle(point)}, ${formatTime(at)}`;
  return listOf(
    titleOf(plan, `restore from the repository to ${moment}`),
    `Verdict: ${proof === undefined ? 'UNPROVEN. The logs are cut by the times in their records.' : PROOFS[proof]}`,
    nearestProven !== undefined &&
      `The nearest proven cut is ${durationText(at - nearestProven)} earlier, at ${formatTime(nearestProven)}. --nearest-proven restores it.`,
    source.fingerprint !== plan.cluster.id &&
      `The data is that of cluster ${source.fingerprint}, which an earlier restore has replaced.`,
    nodes.length > 0 && `New nodes: ${nodes.map(({ address }) => address).join(', ')}`,
    ...truncateLines(
      logs.map(({ logId, from, end, snapshotBytes }) => {
        const snapshot = from > 1n ? `a snapshot of ${bytesText(snapshotBytes)}, then ` : '';
        return `  partition ${logId}: ${snapshot}${end - from} records`;
      }),
    ),
    ...endingText(plan),
  ).join('\n');
}

export function restoredClusterText(
  plan: RestoreClusterPlan,
  restored: RestoredCluster,
  configFile: string,
): string {
  const { partitions, fingerprint, configUpdated, replication, application } = restored;
  const silent = partitions.filter(({ writable }) => !writable);
  return listOf(
    `${silent.length === 0 ? 'OK' : 'WARN'}: the cluster is restored to ${formatTime(plan.at)}, with replication ${formatReplication(replication)}.`,
    `${partitions.length - silent.length} of ${partitions.length} partitions answer calls.`,
    ...truncateLines(
      silent.map(
        ({ logId, detail }) => `  Partition ${logId} does not answer yet (${detail ?? 'no answer'}).`,
      ),
    ),
    silent.length > 0 &&
      plan.destination !== undefined &&
      `Check that every node can read its snapshots from ${plan.destination}.`,
    ...describeApplication(application),
    `The cluster has the new fingerprint ${fingerprint}${configUpdated ? `, which is now in ${configFile}` : ''}.`,
    `Set \`cluster.fingerprint\` to it in every ${configUpdated ? 'other ' : ''}configuration of vlog-dr, and restart \`backup --follow\`.`,
  ).join('\n');
}
