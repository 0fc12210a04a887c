import { ignoreDrError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import type { ClusterProgress } from '../../../core/lineage.ts';
import { DAY_MS } from '../../../core/quantities.ts';
import { clustersIn, findFirstBackupTime } from '../../../repository/identity.ts';
import type { ArchiveLocation } from '../../../repository/native/moments/periods.ts';
import { isNewStart } from '../../../repository/native/newStart.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import type { DescribedCluster } from './clusterHistories.ts';
import { ClusterHistories } from './clusterHistories.ts';

/**
 * After a total loss, automation may set up a cluster with the same name and a new id. No restore has linked the
 * two, so the new cluster looks healthy, although it lacks every earlier entry.
 */

/** An operator who has used the new cluster for this long knows that the earlier entries are missing. */
const NOTICED_WITHIN_MS = 7 * DAY_MS;

/** Lists those of `clusters` that have this name, and that are neither copies nor replaced. */
export async function filterNamesakes(
  histories: ClusterHistories,
  clusters: readonly ClusterId[],
  name: string,
): Promise<ClusterId[]> {
  const named: ClusterId[] = [];
  for (const id of clusters)
    if (!histories.lineage.isCopy(id) && (await ignoreDrError(() => histories.findName(id))) === name)
      named.push(id);
  return await histories.filterContenders(named);
}

/** Returns the time of the cluster's first backup, if the cluster was still new at `now`. */
async function findRecentStart(location: ArchiveLocation, now: number): Promise<number | undefined> {
  const start = (await findFirstBackupTime(location)) ?? now;
  return now - start < NOTICED_WITHIN_MS ? start : undefined;
}

/** Lists those of `clusters` with the new cluster's name whose backups ended before its own began. */
export async function listLostNamesakes(
  histories: ClusterHistories,
  { clusterId, name }: Pick<Cluster, 'clusterId' | 'name'>,
  { clusters, now }: { readonly clusters: readonly ClusterId[]; readonly now: number },
): Promise<ClusterId[]> {
  const { lineage, points } = histories;
  const own = [clusterId, ...lineage.listSuccessors(clusterId)];
  const others = clusters
    .flatMap((id) => [id, ...lineage.listSuccessors(id)])
    .filter((id) => !own.includes(id));
  if (others.length === 0 || lineage.findRestore(clusterId) !== undefined) return [];
  const location = { repository: points.repository, clusterId };
  const start = await findRecentStart(location, now);
  if (start === undefined || (await isNewStart(location))) return [];
  const namesakes = await histories.listProgress(await filterNamesakes(histories, others, name));
  const hasEnded = ({ clusterId: id, lastAt }: ClusterProgress): boolean => {
    // A restored cluster may have been lost before its first moment.
    const activeUntil = Math.max(lastAt, lineage.findRestore(id)?.restoredAt ?? 0);
    return activeUntil > 0 && activeUntil <= start;
  };
  return namesakes.filter(hasEnded).map((one) => one.clusterId);
}

/** Describes the clusters that a running one may have been meant to continue. Throws `PortError`. */
export async function describeLostNamesakes(cluster: Cluster): Promise<DescribedCluster[]> {
  const { archive, clock } = cluster;
  const now = clock.now();
  // This first test spares an established cluster the listing of the whole repository.
  if (archive === undefined || (await findRecentStart(archive, now)) === undefined) return [];
  const clusters = await unlessSigned(clustersIn(archive.repository));
  if (clusters.every((id) => id === cluster.clusterId)) return [];
  const histories = await ClusterHistories.read(archive.repository);
  const lost = await listLostNamesakes(histories, cluster, { clusters, now });
  return await TaskPool.each(lost, 1, (id) => histories.describe(id));
}
