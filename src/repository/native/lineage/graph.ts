import { grouped } from '../../../core/compare.ts';
import { DrError, isPortError, type PortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { clustersIn } from '../../identity.ts';
import type { Repository } from '../../repository.ts';
import { unlessSigned } from '../../signed/keyless.ts';
import { listRecords, type Origin, type RecordRef, readOrigin } from './origins.ts';

/**
 * Says which cluster was restored from which. Unrelated clusters may share the repository, with keys or permissions of
 * their own, so an unreadable record is a value. A search passes over it, and a deletion must stop at it.
 */

/** The restore that has created a cluster. With neither `origin` nor `failure`, its records are damaged. */
export interface Link {
  readonly clusterId: ClusterId;
  /** Newest first. Their keys show the restore and its role, even if they cannot be read. */
  readonly records: readonly RecordRef[];
  readonly origin?: Origin | undefined;
  /** Why this account or this release cannot read the origin. */
  readonly failure?: DrError | PortError;
}

interface LinkSearch {
  /** Includes the restores that have left no record, at the cost of requests for every cluster. */
  readonly includesUnrecorded?: boolean;
  /** Selects restores by their newest record, before any is read. */
  readonly isWanted?: (newest: RecordRef) => boolean;
}

const PARALLEL_READS = 8;

/** Lists the restored clusters, including copies and unfinished restores. Throws `PortError` if it cannot list them. */
export async function readLinks(
  repository: Repository,
  { includesUnrecorded = false, isWanted = () => true }: LinkSearch = {},
): Promise<Link[]> {
  const [refs, stored] = await Promise.all([
    unlessSigned(listRecords(repository)),
    includesUnrecorded ? unlessSigned(clustersIn(repository)) : [],
  ]);
  const byCluster = grouped(refs, (ref) => ref.clusterId);
  const read = async (clusterId: ClusterId): Promise<Link[]> => {
    const records = byCluster.get(clusterId);
    if (records?.[0] && !isWanted(records[0])) return [];
    try {
      const origin = await readOrigin(repository, clusterId, records);
      return records || origin ? [{ clusterId, records: records ?? [], origin }] : [];
    } catch (failure) {
      if (!(failure instanceof DrError || isPortError(failure, 'denied'))) throw failure;
      return [{ clusterId, records: records ?? [], failure }];
    }
  };
  return (await TaskPool.each([...new Set([...stored, ...byCluster.keys()])], PARALLEL_READS, read)).flat();
}

/** Returns the origins that can be read. */
export async function readOrigins(
  repository: Repository,
  search: LinkSearch = { includesUnrecorded: true },
): Promise<Origin[]> {
  return (await readLinks(repository, search)).flatMap(({ origin }) => origin ?? []);
}
