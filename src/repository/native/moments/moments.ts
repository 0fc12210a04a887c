import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listFolders } from '../../folders.ts';
import { clustersIn } from '../../identity.ts';
import type { Repository } from '../../repository.ts';
import { unlessSigned } from '../../signed/keyless.ts';
import { type Batch, MOMENTS_PREFIX, parsePeriodKey } from './format.ts';
import { compareRanks, type Moment, rankMoment, replayMoments } from './moment.ts';
import {
  type ArchiveLocation,
  listPeriods,
  listRecentPeriods,
  type Period,
  type PeriodContent,
  readPeriod,
} from './periods.ts';

export type ArchivedMoment = Moment & Pick<Batch, 'clusterName' | 'writtenBy'>;

const CLUSTERS_AT_A_TIME = 8;

/** Lists the clusters whose entries a follower has archived. */
export async function listArchivedClusters(repository: Repository): Promise<ClusterId[]> {
  const [marked, stored = []] = await Promise.all([
    listFolders(repository, MOMENTS_PREFIX, (key) => parsePeriodKey(key)?.clusterId),
    ignorePortError(() => unlessSigned(clustersIn(repository)), 'denied'),
  ]);
  const others = stored.filter((clusterId) => !marked.includes(clusterId));
  const unmarked = await TaskPool.each(others, CLUSTERS_AT_A_TIME, async (clusterId) => {
    // Unrelated clusters may share the repository, with keys or permissions of their own.
    const list = () => unlessSigned(listPeriods({ repository, clusterId }));
    return (await ignorePortError(list, 'denied'))?.length ? [clusterId] : [];
  });
  return [...marked, ...unmarked.flat()];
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
  /** In each period that may hold a better match: the first unreadable object, and the period's batches or its index. */
  readonly damage: readonly (PeriodContent['damage'][number] & Pick<Period, 'sources'>)[];
}

/** Finds the newest moment, the newest one that is not after `at`, or the one with this time and `id`. */
export async function findArchivedMoment(
  location: ArchiveLocation,
  { at = Number.POSITIVE_INFINITY, id }: { readonly at?: number; readonly id?: string } = {},
): Promise<FoundMoment> {
  let best: ArchivedMoment | undefined;
  const damage: FoundMoment['damage'][number][] = [];
  const list = at === Number.POSITIVE_INFINITY ? listRecentPeriods : listPeriods;
  for (const period of newestFirst(await list(location))) {
    if (period.firstAt > at || (id !== undefined && period.lastAt < at)) continue;
    if (best && (compareRanks(period.rank, rankMoment(best)) || period.lastAt - best.at) <= 0) break;
    const content = await readPeriod(location, period);
    const index = content.changes.findLastIndex((one) => (id === undefined ? one.at <= at : one.id === id));
    const [first] = content.damage;
    if (first !== undefined && index === content.changes.length - 1)
      damage.push({ ...first, sources: period.sources });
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
