import { coverageOf, coverageOfAll, without } from '../../../core/archive.ts';
import { ascending } from '../../../core/compare.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listFolders } from '../../folders.ts';
import type { Repository } from '../../repository.ts';
import type { NativePoint } from '../../restorePoint.ts';
import { withoutCatalogue } from '../catalogue/store.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { withReplacements } from '../data/replacements.ts';
import type { SpareEntries } from '../data/spareEntries.ts';
import { withDigest } from '../snapshots/format.ts';
import { viewForRestore } from './batchedEntries.ts';
import { type Batch, MOMENTS_PREFIX, parsePeriodKey } from './format.ts';
import {
  compareRanks,
  listNeededSpans,
  type Moment,
  type MomentLog,
  rankMoment,
  replayMoments,
} from './moment.ts';
import {
  type ArchiveLocation,
  listPeriods,
  listRecentPeriods,
  type Period,
  type PeriodContent,
  readPeriod,
} from './periods.ts';
import { listLoglet } from './stored.ts';

export type ArchivedMoment = Moment & Pick<Batch, 'clusterName' | 'writtenBy'>;

const LOGS_AT_A_TIME = 16;

/** Lists the clusters whose entries a follower has archived. */
export async function listArchivedClusters(repository: Repository): Promise<ClusterId[]> {
  return await listFolders(repository, MOMENTS_PREFIX, (key) => parsePeriodKey(key)?.clusterId);
}

/** Returns the periods that have moments, beginning with the one that has the newest. */
export function newestFirst(periods: readonly Period[]): Period[] {
  return periods
    .filter(({ lastAt }) => lastAt > 0)
    .sort((a, b) => compareRanks(b.rank, a.rank) || b.lastAt - a.lastAt);
}

/** Yields every readable moment, one period after another. The periods of two followers overlap. */
export async function* listMoments(location: ArchiveLocation): AsyncIterable<ArchivedMoment> {
  for (const period of newestFirst(await listPeriods(location)).reverse()) {
    const content = await readPeriod(location, period);
    for (const index of content.changes.keys()) {
      const moment = momentAt(content, index);
      if (moment !== undefined) yield moment;
    }
  }
}

export interface FoundMoment {
  readonly moment: ArchivedMoment | undefined;
  /** The unreadable objects that may hold a better match. */
  readonly damage: PeriodContent['damage'];
}

/** Finds the newest moment, the newest one that is not after `at`, or the one with this time and `id`. */
export async function findArchivedMoment(
  location: ArchiveLocation,
  { at = Number.POSITIVE_INFINITY, id }: { readonly at?: number; readonly id?: string } = {},
): Promise<FoundMoment> {
  let best: ArchivedMoment | undefined;
  const damage: PeriodContent['damage'][number][] = [];
  const list = at === Number.POSITIVE_INFINITY ? listRecentPeriods : listPeriods;
  for (const period of newestFirst(await list(location))) {
    if (period.firstAt > at || (id !== undefined && period.lastAt < at)) continue;
    if (best && (compareRanks(period.rank, rankMoment(best)) || period.lastAt - best.at) <= 0) break;
    const content = await readPeriod(location, period);
    const index = content.changes.findLastIndex((one) => (id === undefined ? one.at <= at : one.id === id));
    if (index === content.changes.length - 1) damage.push(...content.damage);
    const moment = momentAt(content, index);
    if (moment && (!best || (compareRanks(rankMoment(moment), rankMoment(best)) || moment.at - best.at) > 0))
      best = moment;
  }
  return { moment: best, damage };
}

function momentAt({ batches: [batch], changes }: PeriodContent, index: number): ArchivedMoment | undefined {
  const moment = replayMoments(changes.slice(0, index + 1));
  return moment && batch && { ...moment, clusterName: batch.clusterName, writtenBy: batch.writtenBy };
}

/**
 * Presents a moment as a restore point, without writing anything. The point's manifests and its newest entries
 * exist only in the returned view of the repository, which must not be used for writing. Entries that the
 * repository has lost are missing from the manifests, so the checks of a restore point report them. With
 * `spares`, the manifests name the objects of other clusters for those entries, which only `spares` can read.
 */
export async function openMoment(
  location: ArchiveLocation,
  { logs, clusterName, incomplete: _, ...head }: ArchivedMoment,
  spares?: SpareEntries,
): Promise<{ readonly point: NativePoint; readonly repository: Repository }> {
  const view = await viewForRestore(location);
  const sorted = [...logs.values()].sort((a, b) => ascending(a.layout.logId, b.layout.logId));
  const point = withDigest({
    ...({ schemaVersion: 1, kind: 'restore-point', engine: 'native' } as const),
    ...head,
    cluster: { id: location.clusterId, name: clusterName },
    logs: await TaskPool.each(sorted, LOGS_AT_A_TIME, (log) => describeLog(view, log, spares)),
  });
  return { point: await withReplacements(view.repository, point, 'moment'), repository: view.repository };
}

async function describeLog(
  view: LogArchive,
  log: MomentLog,
  spares: SpareEntries | undefined,
): Promise<NativePoint['logs'][number]> {
  const { logId } = log.layout;
  const segments: NativePoint['logs'][number]['segments'][number][] = [];
  for (const needed of listNeededSpans(log)) {
    const { logletId, from, to } = needed;
    const stored = await listLoglet(withoutCatalogue(view), { logId, logletId });
    const own = coverageOf(stored.setAside === (needed.setAside ?? 0) ? stored.objects : [], needed);
    const others = own.gaps.length > 0 ? await spares?.listObjects({ logId, logletId }) : undefined;
    const { used, gaps } = others
      ? coverageOf([...own.used, ...coverageOfAll(others, own.gaps).used], needed)
      : own;
    const [segment, spans] = [{ ...needed, end: to }, without(needed, gaps)];
    const { digest } = await view.putManifest(logId, segment, { spans, objects: used });
    const key = view.manifestKeyAt(logId, segment, { manifest: digest, spans });
    segments.push({ logletId, from, to, manifest: { key, digest } });
  }
  return { ...log.layout, end: log.end, segments };
}
