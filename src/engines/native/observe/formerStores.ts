import { ignoreDrError, ignorePortError } from '../../../core/errors.ts';
import type { ServerAnswer } from '../../../core/evidence.ts';
import type { ServerStatus } from '../../../core/native/logletState.ts';
import { readRestoreState } from '../../../log/restoreState.ts';
import { listFormerIds } from '../../../repository/native/lineage/origins.ts';
import type { Cluster } from '../cluster.ts';

type Identity = Pick<Cluster, 'clusterId' | 'archive'> & Partial<Pick<Cluster, 'metaStore'>>;

/**
 * Whether this is an unused store with an id that the cluster had before a restore. A restore does not change
 * the configuration on the servers' hosts, so they format new disks with that id.
 */
export async function hasFormerId(
  { clusterId, archive, metaStore }: Identity,
  status: ServerStatus,
): Promise<boolean> {
  if (archive === undefined || status.clusterId === clusterId || status.pledged > 0) return false;
  // After a restore with read-only access, only the MetaStore knows the former id.
  const state = metaStore && (await ignorePortError(() => readRestoreState({ metaStore, clusterId })));
  if (state?.formerId === status.clusterId) return true;
  const ids = await ignoreDrError(() => ignorePortError(() => listFormerIds(archive.repository, clusterId)));
  return ids?.includes(status.clusterId) ?? false;
}

/** Reports a newly formatted store with a former id as a new store of this cluster. */
export async function recognizeNewStore(cluster: Identity, answer: ServerAnswer): Promise<ServerAnswer> {
  if (answer.kind !== 'other cluster' || answer.status.generation !== undefined) return answer;
  return (await hasFormerId(cluster, answer.status)) ? { ...answer, kind: 'unadmitted' } : answer;
}
