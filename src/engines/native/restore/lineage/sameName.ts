import type { ClusterId } from '../../../../core/ids.ts';
import { isNewCluster, listLostWithSameName } from '../../../../core/native/lineage/history.ts';
import { clustersIn, findFirstBackupTime } from '../../../../repository/identity.ts';
import { unlessSigned } from '../../../../repository/signed/keyless.ts';
import type { DescribedCluster } from '../../../common/ambiguousHistory.ts';
import type { Cluster } from '../../cluster.ts';
import { observeHistories } from './chooseHistory.ts';

/** Describes the clusters that a running one may have been meant to continue. Throws `PortError`. */
export async function describeLostWithSameName(cluster: Cluster): Promise<DescribedCluster<ClusterId>[]> {
  const { archive, clock, clusterId, name } = cluster;
  const now = clock.now();
  // This first test spares an established cluster the listing of the whole repository.
  if (archive === undefined || !isNewCluster(await findFirstBackupTime(archive), now)) return [];
  const clusters = await unlessSigned(clustersIn(archive.repository));
  if (clusters.every((id) => id === clusterId)) return [];
  const histories = await observeHistories(archive.repository, { clusterId, name, isLost: true }, clusters);
  // An unfinished restore stands for the cluster before it, which is not the running one.
  if (histories.unlinked?.clusterId !== clusterId) return [];
  return await histories.reader.describeAll(listLostWithSameName(histories, now));
}
