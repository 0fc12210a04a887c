import { refusal } from '../../core/errors.ts';
import type { ServerId } from '../../core/ids.ts';
import type { Cluster } from '../../engines/native/cluster.ts';
import { observe } from '../../engines/native/observe.ts';
import { isNotMade } from '../../repository/backends/file.ts';
import type { AdmitPlanInput } from './plan.ts';

export async function observeAdmit(cluster: Cluster, server: ServerId): Promise<AdmitPlanInput> {
  if (!cluster.logServers.has(server))
    throw refusal('E_UNKNOWN_SERVER', { message: `${server} is not in the configuration.` });
  const observation = await observe(cluster);
  const { repository } = cluster.snapshots ?? {};
  // An unreachable repository may hold records of an existing cluster, so this cluster must not be treated as new.
  const repositoryKnows =
    repository !== undefined && observation.repository === undefined && !(await isNotMade(repository.url));
  return { observation, clusterName: cluster.name, server, repositoryKnows };
}
