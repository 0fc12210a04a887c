import { nextCommand } from '../../../core/commandLine.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterState } from '../../../core/findings/clusterState.ts';
import type { Finding } from '../../../core/findings/finding.ts';
import { momentText } from '../../../core/text.ts';
import type { Cluster } from '../../../engines/native/cluster.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { RestorePoint } from '../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';

/** Recommends the restore to a cluster without logs, if the repository has a point of an earlier one with its name. */
export async function findRestoreAvailable(cluster: Cluster, state: ClusterState): Promise<Finding[]> {
  const { repository } = cluster.archive ?? {};
  if (repository === undefined || !state.observation.registerReadable || state.logs.length > 0) return [];
  // An unreachable repository is reported as a separate finding.
  const point = await ignorePortError(() => findPredecessorPoint(cluster, repository));
  if (point === undefined) return [];
  return [
    {
      code: 'RESTORE_AVAILABLE',
      message: `This cluster has no logs. The repository has restore point ${point.id} of ${momentText(point.at)}, from an earlier cluster with the same name. If this cluster replaces that one, restore the point before you create any log.`,
      next: nextCommand('restore', '--to', point.id),
    },
  ];
}

async function findPredecessorPoint(
  { clusterId, name }: Cluster,
  repository: Repository,
): Promise<RestorePoint | undefined> {
  const points = new RestorePoints(repository);
  const excluded = new Set<string>([clusterId]);
  for (const ref of (await points.list()).toReversed()) {
    const item = excluded.has(ref.cluster) ? undefined : await points.read(ref);
    if (item === undefined || 'problem' in item) continue;
    if (item.point.engine === 'native' && item.point.cluster.name === name) return item.point;
    excluded.add(ref.cluster);
  }
  return undefined;
}
