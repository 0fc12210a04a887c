import { toArray } from '../../../system/concurrency.ts';
import { isInRange, type UnlistedKeys } from '../../keyRange.ts';
import type { ArchiveLocation } from '../location.ts';
import { type LogletSpan, periodsPrefix } from '../moments/format.ts';
import type { PeriodPage } from './format.ts';
import { listAround, type SkippedRange } from './listAround.ts';

/** What the catalogue says about the periods that were not listed. None of them is open, or has the newest moment. */
export interface SkippedPeriods {
  readonly times: PeriodPage['times'];
  /** At least the entries that their moments need. */
  readonly needs: readonly LogletSpan[];
  readonly keys: readonly UnlistedKeys[];
}

export type PeriodFilter = (page: PeriodPage) => boolean;

/** Lists the keys of a cluster's periods, except for the catalogue's pages that `maySkip` accepts. */
export async function listPeriodKeys(
  { repository, clusterId }: ArchiveLocation,
  maySkip: PeriodFilter,
): Promise<{ readonly keys: readonly string[]; readonly skipped: SkippedPeriods }> {
  const prefix = periodsPrefix(clusterId);
  const toRange = ({ from, to }: PeriodPage) => ({
    prefix,
    after: prefix + from,
    before: prefix + to,
  });
  const { periods: all = [] } = (await repository.catalogue?.(clusterId)) ?? {};
  const hidden = repository.hiddenKeys?.() ?? [];
  const chosen = all.filter((page) => maySkip(page) && !hidden.some((key) => isInRange(key, toRange(page))));
  // The oldest periods are deleted first. While one remains before the pages, the deletions have not reached them.
  for (const pages of [chosen, chosen.slice(1)]) {
    const [first] = pages;
    if (first === undefined) break;
    const ranges = pages.map(toRange);
    const keys = await listAround(repository, prefix, joinAdjacent(ranges));
    const hasEarlier = keys.some((key) => key < toRange(first).after);
    const hasLater = keys.some((key) => key > toRange(pages.at(-1) ?? first).before);
    if (!hasEarlier || !hasLater) continue;
    const needs = all.slice(all.indexOf(first)).flatMap((page) => page.needs);
    return { keys, skipped: { times: pages.flatMap(({ times }) => times), needs, keys: ranges } };
  }
  return { keys: await toArray(repository.list(prefix)), skipped: { times: [], needs: [], keys: [] } };
}

function joinAdjacent(ranges: readonly SkippedRange[]): SkippedRange[] {
  const joined: { readonly after: string; before: string }[] = [];
  for (const { after, before } of ranges) {
    const last = joined.at(-1);
    if (last?.before === after) last.before = before;
    else joined.push({ after, before });
  }
  return joined;
}
