import { ignorePortError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { allDataPrefix } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { allBatchesPrefix } from '../../../repository/native/moments/format.ts';
import { findArchivedMoment, newestFirst, openMoment } from '../../../repository/native/moments/moments.ts';
import { listPeriods } from '../../../repository/native/moments/periods.ts';
import { type Origin, writeOrigin } from '../../../repository/native/origins.ts';
import { hasReplaced } from '../../../repository/native/succession.ts';
import { filterUnlocked, type Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { toArray } from '../../../system/concurrency.ts';
import type { BackedUpCluster } from '../cluster.ts';
import { mapLimit, verifyLog, verifyPoint } from '../observe/observePoint.ts';

/** What a prune deletes of a cluster from which the current one descends. */
export interface SourcePrune {
  readonly clusterId: ClusterId;
  /** In the order of deletion, so that an interrupted prune leaves nothing that names a deleted object. */
  readonly deleted: string[];
  /** The reason why nothing is deleted. */
  readonly keptBecause?: string;
}

/**
 * Plans to delete the restore points and entries of the clusters that were replaced before `keepFrom`. Their
 * chain snapshots and configurations stay. `origins` starts with that of the current cluster.
 */
export async function planSourcesPrune(
  { archive, reporter }: Pick<BackedUpCluster, 'archive' | 'reporter'>,
  origins: readonly Origin[],
  keepFrom: number | undefined,
): Promise<SourcePrune[]> {
  const { repository } = archive;
  const points = new RestorePoints(repository);
  const plans: SourcePrune[] = [];
  let isCopy = false;
  for (const origin of origins) {
    isCopy ||= !(await hasReplaced(repository, origin));
    plans.push(
      isCopy
        ? keep(origin.source, 'This cluster is only a copy of it, so use its own configuration to prune it.')
        : await planSource(points, origin, keepFrom),
    );
  }
  if (plans.every(({ deleted }) => deleted.length === 0)) return plans;
  // A cut that was recorded during an unfinished restore lacks logs that only the source's backups hold.
  const restored = origins.flatMap(({ logs }) => logs.map(({ logId }) => logId));
  if ((await hasIntactPoint({ archive, reporter }, restored)) || (await hasIntactMoment(archive, restored)))
    return plans;
  return plans.map((plan) =>
    keep(plan.clusterId, 'This cluster has no intact restore point or moment with all restored logs yet.'),
  );
}

/** Reads every entry of the newest restore point. */
async function hasIntactPoint(
  { archive, reporter }: Pick<BackedUpCluster, 'archive' | 'reporter'>,
  logIds: readonly LogId[],
): Promise<boolean> {
  const points = new RestorePoints(archive.repository);
  const newest = (await points.list(archive.clusterId)).at(-1);
  const item = newest && (await points.read(newest));
  if (item === undefined || 'problem' in item || item.point.engine !== 'native') return false;
  const held = new Set(item.point.logs.map(({ logId }) => logId));
  if (!logIds.every((logId) => held.has(logId))) return false;
  return (await verifyPoint(points, item.ref, reporter)).problems.length === 0;
}

/** Reads every entry of the newest archived moment. */
async function hasIntactMoment(archive: LogArchive, logIds: readonly LogId[]): Promise<boolean> {
  const { moment } = await findArchivedMoment(archive);
  if (moment === undefined || !logIds.every((logId) => moment.logs.has(logId))) return false;
  const { point, repository } = await openMoment(archive, moment);
  const view = archive.withRepository(repository);
  const logs = await mapLimit(point.logs, (log) => verifyLog(view, log, new Map()));
  return logs.every(({ problems }) => problems.length === 0);
}

async function planSource(
  points: RestorePoints,
  { source, restoredAt }: Origin,
  keepFrom: number | undefined,
): Promise<SourcePrune> {
  const { repository } = points;
  const refs = await points.list(source);
  const data = await toArray(repository.list(allDataPrefix(source)));
  const periods = await listPeriods({ repository, clusterId: source });
  const isObject = (key: string): boolean => key.includes('/objects/');
  const deleted = [
    ...refs.map(({ key }) => key),
    // A marker without its index would make the period open again.
    ...periods.flatMap(({ keys }) => keys.toReversed()),
    ...(await toArray(repository.list(allBatchesPrefix(source)))),
    ...data.filter((key) => !isObject(key)),
    ...data.filter(isObject),
  ];
  if (deleted.length === 0) return { clusterId: source, deleted };
  if (keepFrom === undefined) return keep(source, 'They expire only with --data and --older-than.');
  if (Math.max(restoredAt, refs.at(-1)?.at ?? 0, newestFirst(periods)[0]?.lastAt ?? 0) >= keepFrom)
    return keep(source, 'It was replaced too recently.');
  if (refs.some(({ name }) => name !== undefined)) return keep(source, 'It has a named restore point.');
  if ((await filterUnlocked(repository, deleted, (key) => key)).length < deleted.length)
    return keep(source, 'Some of its objects are still locked.');
  return { clusterId: source, deleted };
}

function keep(clusterId: ClusterId, keptBecause: string): SourcePrune {
  return { clusterId, deleted: [], keptBecause };
}

/** Call this before any other deletion, which may destroy the evidence from which an origin was derived. */
export async function applySourcesPrune(
  repository: Repository,
  origins: readonly Origin[],
  plans: readonly SourcePrune[],
): Promise<void> {
  // An account that only prunes may lack the permission to write.
  for (const origin of origins) await ignorePortError(() => writeOrigin(repository, origin), 'denied');
  for (const { deleted } of plans.toReversed()) for (const key of deleted) await repository.delete(key);
}
