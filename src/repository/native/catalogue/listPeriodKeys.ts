import { toArray } from '../../../system/concurrency.ts';
import { isInRange, type UnlistedKeys } from '../../keyRange.ts';
import type { ArchiveLocation } from '../location.ts';
import { type LogletSpan, parseSummary, periodsPrefix } from '../moments/format.ts';
import type { PeriodPage } from './format.ts';
import { listAround, type SkippedRange } from './listAround.ts';

/** The catalogue's summary of the periods that were not listed. None of them is open, or has the newest moment. */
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
  for (const pages of [chosen, chosen.slice(1)]) {
    const [first] = pages;
    if (first === undefined) break;
    const ranges = pages.map(toRange);
    const keys = await listAround(repository, prefix, joinAdjacent(ranges));
    const hasEarlier = isBeyondDeletions(pages, keys);
    const hasLater = keys.some((key) => key > toRange(pages.at(-1) ?? first).before);
    if (!hasEarlier || !hasLater) continue;
    const needs = all.slice(all.indexOf(first)).flatMap((page) => page.needs);
    return { keys, skipped: { times: pages.flatMap(({ times }) => times), needs, keys: ranges } };
  }
  return { keys: await toArray(repository.list(prefix)), skipped: { times: [], needs: [], keys: [] } };
}

/**
 * Periods are deleted in the order of their ends, which differs from that of their keys if two followers run. A prune
 * may spare one expired period, so it takes two older ones to show that the deletions have not reached the pages.
 */
function isBeyondDeletions(pages: readonly PeriodPage[], keys: readonly string[]): boolean {
  const startsAt = pages.flatMap(({ times }) => times).reduce((at, { from }) => Math.min(at, from), Infinity);
  const ends = keys.flatMap((key) => parseSummary(key)?.lastAt ?? []);
  return ends.filter((lastAt) => lastAt > 0 && lastAt < startsAt).length >= 2;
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
