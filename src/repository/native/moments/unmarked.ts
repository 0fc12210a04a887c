import { grouped } from '../../../core/compare.ts';
import { toArray } from '../../../system/concurrency.ts';
import { endOfPrefix, type KeyRange } from '../../keyRange.ts';
import { allBatchesPrefix, batchesPrefix, parseSummary, periodsPrefix } from './format.ts';
import type { ArchiveLocation, Period } from './periods.ts';

/**
 * Finds the periods that have batches in `range`, but have lost their marker and their index. No search for a moment
 * sees them. `known` must have been listed before this call.
 */
export async function listUnmarkedPeriods(
  { repository, clusterId }: ArchiveLocation,
  known: readonly Period[],
  range: KeyRange,
): Promise<Period[]> {
  const prefix = allBatchesPrefix(clusterId);
  const keys = await toArray(repository.list(prefix, range));
  const unknown = grouped(keys.filter(parseSummary), (key) => key.slice(prefix.length, key.lastIndexOf('/')));
  for (const { id } of known) unknown.delete(id);
  const periods: Period[] = [];
  for (const [id, sources] of unknown) {
    // A follower may have begun a period since they were listed. It has then written the marker first.
    if ((await toArray(repository.list(periodsPrefix(clusterId) + id))).length > 0) continue;
    const summary = parseSummary(sources.at(-1) ?? '');
    if (summary?.lastAt)
      periods.push({ ...summary, id, isOpen: true, isStopped: false, isFollowed: true, sources, keys: [] });
  }
  return periods;
}

/** Object Lock keeps the batches of old periods, so a listing of all of them can be long. */
export function toLatestBatches(
  { clusterId }: ArchiveLocation,
  periods: readonly Period[],
  count: number,
): KeyRange {
  const before = periods
    .map(({ id }) => id)
    .sort()
    .at(-count - 1);
  return { after: before && endOfPrefix(batchesPrefix(clusterId, before)) };
}
