import type { ClusterId } from '../../../core/ids.ts';
import type { Selector } from '../../../core/moment.ts';
import { findLastCutTime, listGrowth, sumEnds } from '../../../repository/native/succession.ts';
import { pickPoint, type RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { ambiguous, type Histories } from './chooseHistory.ts';
import type { IncompleteCut, StoredCut } from './cuts.ts';
import { findExactCut, searchCuts, searchIncompleteCuts } from './cuts.ts';
import type { Search } from './doubts.ts';
import type { UnusableCuts } from './unusableCuts.ts';

/** Finds a cut in the past of one cluster, which includes the clusters before its restore (protocol §10). */

export interface HistorySearch extends Pick<Search, 'searched'> {
  /** The cluster at which the search began. */
  readonly history: ClusterId;
  /** It is incomplete only if the history has no complete cut, or was restored from this one. */
  readonly cut: StoredCut | undefined;
  /** A later, incomplete moment. */
  readonly newer?: IncompleteCut | undefined;
}

/** The result of following one line of restores. */
interface Line extends Pick<HistorySearch, 'cut' | 'newer'> {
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

  const searchCluster = async (inUse: ClusterId): Promise<Line> => {
    if (selector.kind === 'point') return { inUse, cut: await findNamed(points, inUse, selector.text) };
    const complete = await searchCuts(points, inUse, selector.at);
    const incomplete = await searchIncompleteCuts(points, inUse, complete.cut, selector.at);
    searched.set(inUse, [...complete.damaged, ...incomplete.damaged]);
    return { inUse, cut: complete.cut, newer: incomplete.cut };
  };

  const follow = async (clusterId: ClusterId, later: readonly ClusterId[]): Promise<Line> => {
    const own = await searchCluster(clusterId);
    const restore = lineage.findRestore(clusterId);
    if (own.cut !== undefined || restore === undefined || later.includes(clusterId)) return own;
    // Until its first moment, a cluster is known to hold only what it was restored with.
    const standsForPoint =
      selector.kind === 'point'
        ? selector.text === restore.point.id
        : restore.isFinished && selector.at >= Math.max(restore.restoredAt, restore.point.at);
    if (standsForPoint) return { ...own, cut: await findExactCut(points, restore.source, restore.point) };
    const lines = await TaskPool.each(lineage.listLines(clusterId), 1, (id) =>
      follow(id, [...later, clusterId]),
    );
    const line = (await chooseLine(histories, lines, selector)) ?? own;
    return { ...line, newer: own.newer ?? line.newer };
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

/** Throws if two lines were in use at the time and differ, or if each has a point with the name. */
async function chooseLine(
  histories: Histories,
  lines: readonly Line[],
  selector: Selector,
): Promise<Line | undefined> {
  const { points, lineage } = histories.reader;
  const found = lines.flatMap((line) => {
    const cut = line.cut ?? line.newer;
    const restoredAt = lineage.findRestore(line.inUse)?.restoredAt ?? 0;
    return cut ? { line, cut, activeAt: Math.max(restoredAt, cut.at, line.newer?.at ?? 0) } : [];
  });
  const [a, b] = found.sort((one, other) => one.activeAt - other.activeAt);
  if (a === undefined || b === undefined || a.cut.id === b.cut.id) return a?.line;
  if (selector.kind !== 'point') {
    const lastAt = await findLastCutTime({ repository: points.repository, clusterId: a.line.inUse });
    const hasEnded = Math.max(lastAt, a.activeAt) < b.activeAt;
    if (hasEnded || hasSameEntries(histories, a.cut, b.cut)) return b.line;
  }
  const clusters = lines.map(({ inUse }) => inUse);
  throw await ambiguous(histories, selector.text, clusters);
}

/** Equal ends show equal entries only if the same cluster has appended the last of them. */
function hasSameEntries({ reader: { lineage } }: Histories, a: StoredCut, b: StoredCut): boolean {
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
