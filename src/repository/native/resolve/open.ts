import { ascending } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import type { Repository } from '../../repository.ts';
import { viewForRestore } from '../moments/batchedEntries.ts';
import type { ArchivedMoment } from '../moments/moments.ts';
import type { NativeCut } from './needs.ts';
import { toLogOfCut } from './needs.ts';
import { Resolver } from './resolver.ts';
export function toNativeCut(
  clusterId: ClusterId,
  { id, at, clusterName, writtenBy, logs }: ArchivedMoment,
): NativeCut {
  const sorted = [...logs.values()].map(toLogOfCut).sort((a, b) => ascending(a.logId, b.logId));
  return { id, at, writtenBy, cluster: { id: clusterId, name: clusterName }, logs: sorted };
}

/**
 * Returns the resolver with which a cut is read. It unpacks the open batches in memory. An object that is on record
 * as damaged is still tried, because it may have been put back since.
 */
export async function openResolver(repository: Repository, { id, cluster }: NativeCut): Promise<Resolver> {
  const damage = await ignorePortError(() => KnownDamage.read(repository, cluster.id));
  const view = await viewForRestore({ repository, clusterId: cluster.id }, damage?.intact);
  return new Resolver(view, { cutId: id });
}
