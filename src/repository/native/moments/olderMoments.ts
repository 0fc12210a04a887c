import { type Span, without } from '../../../core/archive.ts';
import type { LogId } from '../../../core/ids.ts';
import { MAX_SKEW_MS } from '../../../system/ports.ts';
import { listData } from '../catalogue/listData.ts';
import type { SkippedPeriods } from '../catalogue/listPeriodKeys.ts';
import { allDataPrefix, logletOfKey } from '../data/format.ts';
import { parseSummary } from './format.ts';
import { type Moment, replayMoments } from './moment.ts';
import { newestFirst } from './moments.ts';
import { type ArchiveLocation, type Period, readBatch } from './periods.ts';
import { groupStored, isCurrent, listHeldSpans } from './stored.ts';

/**
 * Older moments also need entries that have since been trimmed, given up or dismissed, which the check of the newest
 * moment does not cover. This tests with few requests whether such entries may be missing. Only `checkMoments` can
 * show which moments that affects.
 */
export async function mayLackOlderEntries(
  location: ArchiveLocation,
  newest: Moment,
  { periods, skipped }: { readonly periods: readonly Period[]; readonly skipped: SkippedPeriods },
): Promise<boolean> {
  const layouts = [...newest.logs.values()].map(({ layout }) => layout);
  const hasDismissed = layouts.some(({ segments }) =>
    segments.some(({ setAside }) => setAside !== undefined),
  );
  if (hasDismissed) return true;
  if (layouts.every(({ from, gaps }) => from === 0n && gaps === undefined)) return false;
  const oldest = await Promise.all(listOldest(periods).map((period) => readFirstMoment(location, period)));
  if (oldest.length === 0 || oldest.includes(undefined)) return true;

  const listing = await listData(location, allDataPrefix(location.clusterId));
  const stored = groupStored(listing);
  const isHeld = (span: SkippedPeriods['needs'][number]): boolean =>
    isCurrent(span, stored) && without(span, listHeldSpans(stored.get(span.logletId))).length === 0;
  if (!skipped.needs.every(isHeld)) return true;
  // A loglet may have been created and trimmed between the two moments, so the loglets of a log are taken together.
  const loglets = [...listing.skipped, ...listing.keys.flatMap((key) => logletOfKey(key) ?? [])];
  const held = new Map<LogId, Span[]>();
  for (const [logletId, logId] of new Map(loglets.map((one) => [one.logletId, one.logId]))) {
    const loglet = stored.get(logletId);
    if (loglet?.setAside === 0) held.set(logId, [...(held.get(logId) ?? []), ...listHeldSpans(loglet)]);
  }
  const mayLackEntries = (moment: Moment | undefined): boolean =>
    layouts.some(({ logId, from, gaps = [] }) => {
      const first = moment?.logs.get(logId)?.layout;
      const neverNeeded = [{ from: 0n, to: first?.from ?? 0n }, ...(first?.gaps ?? [])];
      return [{ from: 0n, to: from }, ...gaps].some(
        (span) => without(span, [...neverNeeded, ...(held.get(logId) ?? [])]).length > 0,
      );
    });
  return oldest.some(mayLackEntries);
}

/** The periods of two followers overlap, so the one that ended first need not have the oldest moment. */
function listOldest(periods: readonly Period[]): Period[] {
  const ranked = newestFirst(periods);
  const beganAt = ranked.reduce((first, { firstAt }) => Math.min(first, firstAt), Infinity);
  // The followers' clocks may differ a little.
  return ranked.filter((period) => period === ranked.at(-1) || period.firstAt <= beganAt + MAX_SKEW_MS);
}

async function readFirstMoment({ repository }: ArchiveLocation, period: Period): Promise<Moment | undefined> {
  const key = period.sources.find((one) => parseSummary(one)?.firstAt !== 0);
  const read = key === undefined ? undefined : await readBatch(repository, key);
  return read?.ok ? replayMoments(read.value.moments.slice(0, 1)) : undefined;
}
