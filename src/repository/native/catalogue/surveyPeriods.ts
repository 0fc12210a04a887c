import { without } from '../../../core/archive.ts';
import { sha256 } from '../../../core/canonical.ts';
import { grouped, sumBy } from '../../../core/compare.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { ArchiveLocation } from '../location.ts';
import { joinRanges } from '../moments/check.ts';
import type { LogletSpan } from '../moments/format.ts';
import { listLongestLogs } from '../moments/moment.ts';
import { newestFirst } from '../moments/moments.ts';
import { listPeriods, type Period, readPeriod } from '../moments/periods.ts';
import { mergeSpans } from '../moments/stored.ts';
import { listNeeds, toLogOfCut } from '../resolve/needs.ts';
import type { PeriodPage } from './format.ts';

export interface PeriodLimits {
  /** The ids of a page's periods share this many characters. They are ULIDs, so five stand for about nine hours. */
  readonly idLength: number;
  /** Each new page costs a read of its indexes, so a long retention is catalogued over several rounds. */
  readonly mostNewPages: number;
  /** Fewer keys than this are not worth the request that skips them. */
  readonly pageKeys: number;
}

interface Candidate extends Omit<PeriodPage, 'times' | 'needs'> {
  readonly periods: readonly Period[];
}

const READS_AT_A_TIME = 4;

/** Lists all periods, and summarises the older ones. It reads only the indexes that `known` does not describe. */
export async function surveyPeriods(
  location: ArchiveLocation,
  known: readonly PeriodPage[],
  limits: PeriodLimits,
  signal?: AbortSignal,
): Promise<PeriodPage[]> {
  const candidates = listCandidates(await listPeriods(location), limits);
  const digests = new Set(candidates.map(({ digest }) => digest));
  // A page leaves out the needs that the next page has, so it is valid only together with all later ones.
  const valid = known.slice(known.findLastIndex(({ digest }) => !digests.has(digest)) + 1);
  const reusable = new Map(valid.map((page) => [page.digest, page]));
  const pages: PeriodPage[] = [];
  let added = 0;
  for (const { periods, ...head } of candidates) {
    signal?.throwIfAborted();
    const isNew = !reusable.has(head.digest);
    if (isNew && added === limits.mostNewPages) continue;
    const summary = reusable.get(head.digest) ?? (await summarize(location, periods));
    if (summary === undefined) continue;
    if (isNew) added += 1;
    const previous = pages.pop();
    if (previous !== undefined)
      pages.push({ ...previous, needs: dropRepeated(previous.needs, summary.needs) });
    pages.push({ ...summary, ...head });
  }
  return pages;
}

/** The first page is about to expire, and a follower with a slow clock may still add periods to the last two. */
function listCandidates(all: readonly Period[], { idLength, pageKeys }: PeriodLimits): Candidate[] {
  const [newest] = newestFirst(all);
  const groups = [...grouped(all, ({ id }) => id.slice(0, idLength))];
  const candidates = groups.map(([from, periods], index) => ({
    from,
    to: groups[index + 1]?.[0] ?? from,
    digest: sha256(`${from} ${periods.flatMap(({ lastAt, sources }) => (lastAt > 0 ? sources : []))}`),
    hasSurplus: periods.some(({ mayHaveBatches, lastAt }) => lastAt === 0 || mayHaveBatches),
    periods,
  }));
  const settled = candidates
    .slice(1, -2)
    .filter(({ periods }) => periods.every((one) => !one.isOpen && one !== newest));
  const keys = sumBy(settled, ({ periods }) => sumBy(periods, (period) => period.keys.length));
  return keys < pageKeys ? [] : settled;
}

/** Returns `undefined` if an index is unreadable. */
async function summarize(
  location: ArchiveLocation,
  periods: readonly Period[],
): Promise<Pick<PeriodPage, 'times' | 'needs'> | undefined> {
  const found = await TaskPool.each(periods, READS_AT_A_TIME, async (period) => {
    const { changes, damage } = await readPeriod(location, period);
    const times = joinRanges(changes.map(({ at }) => ({ from: at, until: at })));
    return {
      isDamaged: damage.length > 0,
      times,
      needs: mergeSpans(listLongestLogs(changes).map(toLogOfCut).flatMap(listNeeds)),
    };
  });
  if (found.some(({ isDamaged }) => isDamaged)) return undefined;
  return {
    times: joinRanges(found.flatMap(({ times }) => times)).map(({ from, until }) => ({ from, until })),
    needs: mergeSpans(found.flatMap(({ needs }) => needs)),
  };
}

function dropRepeated(needs: readonly LogletSpan[], later: readonly LogletSpan[]): LogletSpan[] {
  const toName = ({ logletId, setAside }: LogletSpan): string => `${logletId} ${setAside}`;
  const repeated = grouped(later, toName);
  return needs.filter((span) => without(span, repeated.get(toName(span)) ?? []).length > 0);
}
