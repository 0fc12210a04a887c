import type { ClusterId } from '../../../../core/ids.ts';
import type { Selector } from '../../../../core/moment.ts';
import { findLastCutTime, listGrowth, sumEnds } from '../../../../repository/native/lineage/restores.ts';
import { pickPoint, type RestorePoints } from '../../../../repository/restorePoints.ts';
import { TaskPool } from '../../../../system/concurrency.ts';
import type { IncompleteCut, StoredCut } from '../cuts.ts';
import { findExactCut, searchCuts, searchIncompleteCuts } from '../cuts.ts';
import type { Search } from '../doubts.ts';
import type { UnusableCuts } from '../unusableCuts.ts';
import { ambiguous, type Histories } from './chooseHistory.ts';

/** Finds a cut in the past of one cluster, which includes the clusters before its restore (protocol §10). */

export interface HistorySearch extends Pick<Search, 'searched'> {
  /** The cluster at which the search began. */
  readonly history: ClusterId;
  /** It is incomplete only if the history has no complete cut, or was restored from this one. */
  readonly cut: StoredCut | undefined;
  /** A later, incomplete moment. */
  readonly newer?: IncompleteCut | undefined;
}

/** The result of going back through the restores from one cluster. */
interface Past extends Pick<HistorySearch, 'cut' | 'newer'> {
  /** The cluster that was in use at the requested time. The cut is its own, or the one that it was restored from. */
  readonly inUse: ClusterId;
}

/** Goes back through the restores until it reaches the cluster that has the point, or was in use at the time. */
export async function searchHistory(
  histories: Histories,
  history: ClusterId,
  selector: Selector,
): Promise<HistorySearch> {
  const { points, lineage } = histories.reader;
  const searched = new Map<ClusterId, readonly UnusableCuts[]>();

  const searchCluster = async (inUse: ClusterId): Promise<Past> => {
    if (selector.kind === 'point') return { inUse, cut: await findNamed(points, inUse, selector.text) };
    const complete = await searchCuts(points, inUse, selector.at);
    const incomplete = await searchIncompleteCuts(points, inUse, complete.cut, selector.at);
    searched.set(inUse, [...complete.damaged, ...incomplete.damaged]);
    return { inUse, cut: complete.cut, newer: incomplete.cut };
  };

  const follow = async (clusterId: ClusterId, later: readonly ClusterId[]): Promise<Past> => {
    const own = await searchCluster(clusterId);
    const restore = lineage.findRestore(clusterId);
    if (own.cut !== undefined || restore === undefined || later.includes(clusterId)) return own;
    // Until its first moment, a cluster is known to hold only what it was restored with.
    const standsForPoint =
      selector.kind === 'point'
        ? selector.text === restore.point.id
        : restore.isFinished && selector.at >= Math.max(restore.restoredAt, restore.point.at);
    if (standsForPoint) return { ...own, cut: await findExactCut(points, restore.source, restore.point) };
    const pasts = await TaskPool.each(lineage.listPastClusters(clusterId), 1, (id) =>
      follow(id, [...later, clusterId]),
    );
    const past = (await choosePast(histories, pasts, selector)) ?? own;
    // A cluster that the restore has passed over may have been the only one in use.
    for (const passedOver of selector.kind === 'point' ? [] : lineage.listPassedOver(clusterId)) {
      const other = await follow(passedOver, [...later, clusterId]);
      if (await hasEndedBefore(histories, past, other))
        throw await ambiguous(histories, selector.text, [past.inUse, other.inUse]);
    }
    return { ...past, newer: own.newer ?? past.newer };
  };

  const { cut, newer } = await follow(history, []);
  return cut === undefined ? { history, searched, cut: newer } : { history, searched, cut, newer };
}

async function findNamed(
  points: RestorePoints,
  cluster: ClusterId,
  wanted: string,
): Promise<StoredCut | undefined> {
  const ref = pickPoint(await points.list(cluster), wanted);
  const point = ref && (await points.find(ref.id, cluster));
  return point?.engine === 'native' ? point : undefined;
}

/** Throws if two clusters were in use at the time and differ, or if each has a point with the name. */
async function choosePast(
  histories: Histories,
  pasts: readonly Past[],
  selector: Selector,
): Promise<Past | undefined> {
  const [a, b] = pasts
    .filter(findCut)
    .sort((one, other) => findActiveAt(histories, one) - findActiveAt(histories, other));
  if (a === undefined || b === undefined || findCut(a)?.id === findCut(b)?.id) return a;
  const isSettled =
    selector.kind !== 'point' && (hasSameEntries(histories, a, b) || (await hasEndedBefore(histories, a, b)));
  if (isSettled) return b;
  throw await ambiguous(
    histories,
    selector.text,
    pasts.map(({ inUse }) => inUse),
  );
}

const findCut = ({ cut, newer }: Past): StoredCut | undefined => cut ?? newer;

/** The last time, up to the requested one, at which the cluster is known to have been in use. */
function findActiveAt({ reader }: Histories, { inUse, cut, newer }: Past): number {
  return Math.max(reader.lineage.findRestore(inUse)?.restoredAt ?? 0, cut?.at ?? 0, newer?.at ?? 0);
}

/** Whether `a` had recorded its last cut before `b` was in use with other entries. */
async function hasEndedBefore(histories: Histories, a: Past, b: Past): Promise<boolean> {
  if (findCut(a) === undefined || findCut(b) === undefined || hasSameEntries(histories, a, b)) return false;
  const lastAt = await findLastCutTime({
    repository: histories.reader.points.repository,
    clusterId: a.inUse,
  });
  return Math.max(lastAt, findActiveAt(histories, a)) < findActiveAt(histories, b);
}

/** Equal ends show equal entries only if the same cluster has appended the last of them. */
function hasSameEntries({ reader: { lineage } }: Histories, ...pasts: [Past, Past]): boolean {
  const [a, b] = pasts.map(findCut);
  if (a === undefined || b === undefined) return false;
  const findWriter = ({ cluster, logs }: StoredCut): ClusterId | undefined => {
    const clusters = new Set([cluster.id]);
    for (const id of clusters) {
      const restore = lineage.findRestore(id);
      if (restore === undefined || sumEnds(restore.logs) !== sumEnds(logs)) return id;
      clusters.add(restore.source);
    }
    return undefined;
  };
  const hasSameEnds = listGrowth(a.logs, b.logs).length + listGrowth(b.logs, a.logs).length === 0;
  return hasSameEnds && findWriter(a) === findWriter(b);
}
