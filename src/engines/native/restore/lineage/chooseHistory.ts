import { type DrError, ignoreDrError, ignorePortError } from '../../../../core/errors.ts';
import type { ClusterId } from '../../../../core/ids.ts';
import type {
  Destination,
  HistoryObservation,
  ObservedCluster,
} from '../../../../core/native/lineage/history.ts';
import {
  chooseHistory,
  findConfigured,
  listRecentlyReplaced,
  listToMeasure,
  listWithBackups,
  listWithSameName,
  withDoubted,
} from '../../../../core/native/lineage/history.ts';
import { listOf } from '../../../../core/text.ts';
import { findFirstBackupTime } from '../../../../repository/identity.ts';
import { isDeclared } from '../../../../repository/native/lineage/declarations.ts';
import { findLastChainTime, findLastCutTime } from '../../../../repository/native/lineage/restores.ts';
import { viewIncomplete } from '../../../../repository/native/moments/incomplete.ts';
import { listArchivedClusters, newestFirst } from '../../../../repository/native/moments/moments.ts';
import { listPeriods, listRecentPeriods } from '../../../../repository/native/moments/periods.ts';
import { withSavedListings } from '../../../../repository/native/savedListings.ts';
import type { Repository } from '../../../../repository/repository.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import { isFingerprint } from '../../../../repository/retentionPolicy.ts';
import {
  AmbiguousHistory,
  describeAmbiguity,
  describeUnknownHistory,
} from '../../../common/ambiguousHistory.ts';
import { ClusterHistories } from './clusterHistories.ts';

/** Makes the observation from which `core/native/lineage/history.ts` chooses, and asks the operator if it leaves a choice. */

export interface Histories extends HistoryObservation {
  /** Its `points` miss later changes of the repository, so they serve only this choice. */
  readonly reader: ClusterHistories;
}

/** `listed` names the clusters of the repository, if the caller has listed them already. */
export async function observeHistories(
  repository: Repository,
  destination: Partial<Destination>,
  listed?: readonly ClusterId[],
): Promise<Histories> {
  const view = withSavedListings(repository);
  const [reader, withCuts] = await Promise.all([
    ClusterHistories.read(view, destination),
    listed ?? listWithCuts(new RestorePoints(view)),
  ]);
  const { lineage, points } = reader;
  const restored = lineage.listRestores().map(({ clusterId }) => clusterId);
  const stored = [...withCuts, ...restored];
  const own = listOf(destination.clusterId, destination.formerId);
  const connected = own.filter((id) => stored.includes(id)).flatMap((id) => lineage.listConnected(id));
  const clusters = new Map<ClusterId, ObservedCluster>();
  const ids = new Set([...stored, ...own]);
  for (const id of ids) {
    const observe = async (): Promise<void> => {
      // A name costs a read, and only serves to distinguish clusters.
      const name = ids.size > 1 ? await ignoreDrError(() => reader.findName(id)) : destination.name;
      clusters.set(id, { ...(await observeCuts(points, id, own.includes(id))), name });
    };
    // Unrelated clusters may share the repository, with permissions of their own.
    await (connected.length === 0 || connected.includes(id) ? observe() : ignorePortError(observe, 'denied'));
  }
  const observed = { reader, destination, lineage, clusters };
  const toMeasure = listToMeasure(observed);
  for (const [id, cluster] of clusters)
    if (toMeasure.includes(id)) clusters.set(id, { ...cluster, entries: (await reader.measure(id)).entries });
  const replaced = listRecentlyReplaced(observed);
  for (const [id, cluster] of clusters) {
    const restored = replaced.includes(id) ? lineage.listDirectReplacements(id).at(-1) : undefined;
    if (restored === undefined) continue;
    const lastChainAt = await findLastChainTime({ repository: view, clusterId: id }, restored.logs);
    clusters.set(id, { ...cluster, lastChainAt });
  }
  const clusterId = findConfigured(observed);
  if (clusterId === undefined || restored.includes(clusterId)) return observed;
  const location = { repository, clusterId };
  if (listWithSameName(observed).every((id) => id === clusterId) || (await isDeclared(location)))
    return observed;
  return { ...observed, unlinked: { clusterId, firstBackupAt: await findFirstBackupTime(location) } };
}

async function listWithCuts(points: RestorePoints): Promise<ClusterId[]> {
  const withPoints = (await points.list()).map(({ cluster }) => cluster).filter((id) => !isFingerprint(id));
  return [...(withPoints as ClusterId[]), ...(await listArchivedClusters(points.repository))];
}

/** Reads only keys, and lists no data. */
async function observeCuts(
  points: RestorePoints,
  clusterId: ClusterId,
  isOwn: boolean,
): Promise<Omit<ObservedCluster, 'name'>> {
  const location = { repository: points.repository, clusterId };
  const [generations = 0n, , entries = 0n] = newestFirst(await listRecentPeriods(location))[0]?.rank ?? [];
  // A moment without any log does not count.
  let hasCuts = generations > 0n || (await points.list(clusterId)).length > 0;
  // A follower that began during the trouble of a log has recorded only incomplete moments.
  if (isOwn) hasCuts ||= newestFirst(await listPeriods(viewIncomplete(location))).length > 0;
  return { clusterId, hasCuts, entries, lastAt: await findLastCutTime(location) };
}

/** Lists the histories that may be meant. `--from` may name any cluster, including a copy and a replaced one. */
export async function listOffered(histories: Histories, isPointNamed = false): Promise<ClusterId[]> {
  const { from } = histories.destination;
  if (from === undefined)
    return isPointNamed ? chooseHistory(histories) : withDoubted(histories, chooseHistory(histories));
  // Until its first moment, a copy stands for the one from which it was restored.
  const restored = histories.lineage.listRestores().filter(({ isFinished }) => isFinished);
  const all = [...new Set([...listWithBackups(histories), ...restored.map(({ clusterId }) => clusterId)])];
  const named = all.filter((id) => from !== '' && id.startsWith(from.toLowerCase()));
  if (named.length === 1) return named;
  const problem = describeUnknownHistory(histories.reader.points.repository.url, from);
  throw new AmbiguousHistory(problem, await histories.reader.describeAll(all));
}

export async function ambiguous({ reader }: Histories, wanted: string, ids: ClusterId[]): Promise<DrError> {
  const problem = describeAmbiguity(reader.points.repository.url, wanted);
  return new AmbiguousHistory(problem, await reader.describeAll(ids));
}
