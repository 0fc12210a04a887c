import { ascending } from '../../../core/compare.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import type { KeyRange } from '../../keyRange.ts';
import type { Repository } from '../../repository.ts';

/** A range whose bounds are not keys of objects. */
export interface SkippedRange extends KeyRange {
  readonly after: string;
  readonly before: string;
}

const LISTINGS_AT_A_TIME = 16;

/** Lists the keys with a prefix, except for those in some disjoint ranges. */
export async function listAround(
  repository: Repository,
  prefix: string,
  skipped: readonly SkippedRange[],
): Promise<string[]> {
  if (skipped.length === 0) return await toArray(repository.list(prefix));
  const sorted = skipped.toSorted((a, b) => ascending(a.after, b.after));
  const wanted = [...sorted, undefined].map((next, index) => ({
    after: sorted[index - 1]?.before,
    before: next?.after,
  }));
  const found = await TaskPool.each(wanted, LISTINGS_AT_A_TIME, (range) =>
    toArray(repository.list(prefix, range)),
  );
  return found.flat();
}
