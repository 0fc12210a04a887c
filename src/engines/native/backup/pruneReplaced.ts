import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { hideObjects } from '../../../repository/checks/knownDamage.ts';
import { cataloguePrefix } from '../../../repository/native/catalogue/format.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { allDataPrefix } from '../../../repository/native/data/format.ts';
import { toLocation } from '../../../repository/native/inheritance/record.ts';
import { listOrigins, writeOrigin } from '../../../repository/native/lineage/origins.ts';
import type { ArchiveLocation } from '../../../repository/native/location.ts';
import { allBatchesPrefix } from '../../../repository/native/moments/format.ts';
import { incompletePrefix } from '../../../repository/native/moments/incomplete.ts';
import { findArchivedMoment, newestFirst } from '../../../repository/native/moments/moments.ts';
import { listPeriods, listRecentPeriods } from '../../../repository/native/moments/periods.ts';
import { countByCluster, findClaimed } from '../../../repository/native/resolve/claims.ts';
import type { NativeCut } from '../../../repository/native/resolve/needs.ts';
import { toNativeCut } from '../../../repository/native/resolve/open.ts';
import { filterUnlocked } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { unlessSigned } from '../../../repository/signed/keyless.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { BackedUpCluster } from '../cluster.ts';
import { verifyCut } from '../observe/verifyPoint.ts';
import { findNewestCut } from '../restore/cuts.ts';
import { ClusterHistories } from '../restore/lineage/clusterHistories.ts';

/** What a prune deletes of a cluster from which the current one descends. */
export interface SourcePrune {
  readonly clusterId: ClusterId;
  /** In the order of deletion, so that an interrupted prune leaves nothing that names a deleted object. */
  readonly deleted: string[];
  /** The number of objects that stay, because the backups of a later cluster include them. */
  readonly inherited?: number;
  readonly neededBy?: { clusterId: ClusterId; objects: number }[];
  /** The reason why nothing is deleted. */
  readonly keptBecause?: string;
}

/** The times that must stay restorable. */
export interface SourceRetention {
  readonly keepFrom: number;
  /** The start of the follower's retention, if that is later. The cluster's own moments reach no further back. */
  readonly archivedFrom?: number;
}

type Pruning = Pick<BackedUpCluster, 'archive' | 'clock' | 'name'>;

/** Returns `undefined` for a cluster that was not restored, which saves a listing of the whole repository. */
async function readHistories({
  archive: { repository, clusterId },
  name,
}: Pruning): Promise<ClusterHistories | undefined> {
  const origins = await unlessSigned(listOrigins(repository, clusterId));
  return origins.length === 0 ? undefined : await ClusterHistories.read(repository, { clusterId, name });
}

/**
 * Plans to delete the restore points and entries of the clusters that this one has replaced, once they have
 * expired. Their chain snapshots and configurations stay.
 */
export async function planSourcesPrune(
  cluster: BackedUpCluster,
  retention: SourceRetention | undefined,
): Promise<SourcePrune[]> {
  const { repository, clusterId } = cluster.archive;
  const histories = await readHistories(cluster);
  if (histories === undefined) return [];
  const { lineage } = histories;
  const replaced = lineage.listAllReplaced(clusterId);
  // If a replaced cluster is production after all, it also needs the clusters before it.
  const [candidate] = await histories.filterCandidates(replaced);
  const sources = (await listOrigins(repository, clusterId)).map(({ source }) => source);
  const expired: SourcePrune[] = [];
  for (const id of new Set([...replaced, ...sources])) {
    if (!replaced.includes(id))
      expired.push(keep(id, 'This cluster has not replaced it, so use its own configuration to prune it.'));
    else if (lineage.listDirectReplacements(clusterId).length > 0)
      expired.push(
        keep(id, 'This cluster has been replaced too, so only its replacement prunes earlier clusters.'),
      );
    else if (candidate !== undefined) expired.push(keep(id, describeContinued(candidate)));
    else expired.push(await planSource(histories, clusterId, id, retention));
  }
  if (expired.every(({ deleted }) => deleted.length === 0)) return expired;
  const plans = await spareClaimed(cluster, expired);
  // If only objects are left that were inherited, an earlier prune has made the following check.
  if (plans.every(({ deleted }) => deleted.every((key) => toLocation(key) !== undefined))) return plans;
  // A cut that was recorded during an unfinished restore lacks logs that only the source's backups hold.
  const restored = lineage.findRestore(clusterId)?.logs.map(({ logId }) => logId) ?? [];
  const pruned = hideObjects(repository, new Set(plans.flatMap(({ deleted }) => deleted)));
  if (await hasIntactCut({ repository: pruned, clusterId }, restored)) return plans;
  return plans.map((plan) =>
    keep(plan.clusterId, 'This cluster has no intact restore point or moment with all restored logs yet.'),
  );
}

/**
 * Keeps the objects that the backups of other clusters need. The current cluster needs its inherited ones until none
 * of its backups predates their trim. Backups that this very prune deletes still count, because it deletes them last.
 */
async function spareClaimed(
  { archive, clock }: Pick<BackedUpCluster, 'archive' | 'clock'>,
  plans: readonly SourcePrune[],
): Promise<SourcePrune[]> {
  const repository = withCatalogue(archive.repository, clock);
  const expiring = plans.filter(({ keptBecause }) => keptBecause === undefined);
  const claimed = await findClaimed(repository, {
    keys: expiring.flatMap(({ deleted }) => deleted),
    expiring: new Set(expiring.map(({ clusterId }) => clusterId)),
  });
  const spared: SourcePrune[] = [];
  for (const plan of plans) {
    const deleted = plan.deleted.filter((key) => !claimed.has(key));
    if ((await filterUnlocked(repository, deleted, (key) => key)).length < deleted.length) {
      // A cluster that stays has claims of its own.
      const locked = keep(plan.clusterId, 'Some of its objects are still locked.');
      return await spareClaimed(
        { archive, clock },
        plans.map((one) => (one === plan ? locked : one)),
      );
    }
    const own = new Map([...claimed].filter(([key]) => toLocation(key)?.clusterId === plan.clusterId));
    spared.push(
      own.size === 0 ? plan : { ...plan, deleted, inherited: own.size, neededBy: countByCluster(own) },
    );
  }
  return spared;
}

function describeContinued(clusterId: ClusterId): string {
  return (
    `Cluster ${clusterId} was still in use after it was replaced. ` +
    'If this cluster is production, run `vlog-dr backup --as-production`.'
  );
}

/** Reads every entry of the newest restore point, or else of the newest moment. */
async function hasIntactCut(location: ArchiveLocation, logIds: readonly LogId[]): Promise<boolean> {
  const { repository, clusterId } = location;
  const isIntact = async (cut: NativeCut): Promise<boolean> =>
    logIds.every((logId) => cut.logs.some((log) => log.logId === logId)) &&
    (await verifyCut(repository, cut)).problems.length === 0;

  const points = new RestorePoints(repository);
  const newest = (await points.list(clusterId)).at(-1);
  const item = newest && (await points.read(newest));
  if (item && 'point' in item && item.point.engine === 'native' && (await isIntact(item.point))) return true;
  const { moment } = await findArchivedMoment(location);
  return moment !== undefined && (await isIntact(toNativeCut(clusterId, moment)));
}

async function planSource(
  { points, lineage }: ClusterHistories,
  current: ClusterId,
  source: ClusterId,
  retention: SourceRetention | undefined,
): Promise<SourcePrune> {
  const { repository } = points;
  const refs = await points.list(source);
  const periods = await listRecentPeriods({ repository, clusterId: source });
  // The backups of a source may be large, so they are listed only once they have expired.
  const isEmpty = refs.length + periods.length === 0 && (await listBackupKeys(points, source)).length === 0;
  if (isEmpty) return { clusterId: source, deleted: [] };
  if (retention === undefined)
    return keep(source, 'They expire only with --data and an --older-than above 0.');
  const { keepFrom, archivedFrom = keepFrom } = retention;
  const replacedAt = lineage.listDirectReplacements(source).map(({ restoredAt }) => restoredAt);
  if (Math.max(...replacedAt, refs.at(-1)?.at ?? 0, newestFirst(periods)[0]?.lastAt ?? 0) >= keepFrom)
    return keep(source, 'It was replaced too recently.');
  const hasCuts = (await findNewestCut(points, current)) !== undefined;
  if (hasCuts && (await findNewestCut(points, current, Math.max(keepFrom, archivedFrom))) === undefined)
    return keep(source, 'The retention includes times before the first moment of this cluster.');
  if (refs.some(({ name }) => name !== undefined)) return keep(source, 'It has a named restore point.');
  return { clusterId: source, deleted: await listBackupKeys(points, source) };
}

/** In the order of deletion. */
async function listBackupKeys(points: RestorePoints, source: ClusterId): Promise<string[]> {
  const { repository } = points;
  const refs = await points.list(source);
  const data = await toArray((repository.inheritances?.stored ?? repository).list(allDataPrefix(source)));
  const periods = await listPeriods({ repository, clusterId: source });
  const isObject = (key: string): boolean => key.includes('/objects/');
  return [
    ...(await toArray(repository.list(cataloguePrefix(source)))),
    ...refs.map(({ key }) => key),
    ...(await toArray(repository.list(incompletePrefix(source)))).toReversed(),
    // A marker without its index would make the period open again.
    ...periods.flatMap(({ keys }) => keys.toReversed()),
    // Batches show their period too, which stays readable if the last ones go first.
    ...(await toArray(repository.list(allBatchesPrefix(source)))).toReversed(),
    ...data.filter((key) => !isObject(key)),
    ...data.filter(isObject),
  ];
}

function keep(clusterId: ClusterId, keptBecause: string): SourcePrune {
  return { clusterId, deleted: [], keptBecause };
}

/** Call this before any other deletion, which may destroy the evidence from which an origin was derived. */
export async function applySourcesPrune(cluster: Pruning, plans: readonly SourcePrune[]): Promise<void> {
  const { repository, clusterId } = cluster.archive;
  const histories = await readHistories(cluster);
  for (const id of [clusterId, ...plans.map((plan) => plan.clusterId)]) {
    const origin = histories?.lineage.findRestore(id);
    if (origin === undefined || origin.intent !== undefined || !origin.isFinished) continue;
    const intent = {
      name: (await histories?.findName(id)) ?? cluster.name,
      replaces: origin.replaces,
      isFinished: true,
    };
    // An account that only prunes may lack the permission to write.
    await ignorePortError(() => writeOrigin(repository, { ...origin, intent }), 'denied');
  }
  // A restore may have inherited objects since the plan was made.
  const final = await spareClaimed(cluster, plans);
  for (const { deleted } of final.toReversed()) for (const key of deleted) await repository.delete(key);
}
