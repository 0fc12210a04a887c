import { ascending } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { KnownDamage } from '../../checks/knownDamage.ts';
import type { Repository } from '../../repository.ts';
import { LogArchive } from '../data/logArchive.ts';
import { viewForRestore } from '../moments/batchedEntries.ts';
import type { ArchivedMoment } from '../moments/moments.ts';
import { listBatchedSpans } from '../moments/periods.ts';
import type { NativeCut } from './needs.ts';
import { listNeeds, toLogOfCut } from './needs.ts';
import type { Hole } from './resolution.ts';
import { checkNeeds, Resolver } from './resolver.ts';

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
  const view = await viewForRestore(
    { repository, clusterId: cluster.id },
    (all) => damage?.hideIn(all) ?? all,
  );
  return new Resolver(view, { cutId: id });
}

/** For a report, which only lists the entries of a cut. `intact` hides the objects that are known to be damaged. */
export async function listHolesOfCut(intact: Repository, { id, cluster, logs }: NativeCut): Promise<Hole[]> {
  const archive = new LogArchive({ repository: intact, clusterId: cluster.id });
  const resolver = new Resolver(archive, {
    purpose: 'report',
    cutId: id,
    listBatched: () => listBatchedSpans(archive),
  });
  return (await checkNeeds(resolver, logs.flatMap(listNeeds))).flatMap(({ holes }) => holes);
}
