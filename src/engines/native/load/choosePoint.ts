import { positionsIn } from '../../../core/archive.ts';
import { isFailure, messageOf, refusal } from '../../../core/errors.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { logsText, plural } from '../../../core/text.ts';
import { writeOrigin } from '../../../repository/native/origins.ts';
import {
  filterReplacements,
  type LaterEntries,
  listLaterEntries,
  listSuccessors,
  measureBackups,
  readOrigins,
  withoutReplaced,
} from '../../../repository/native/succession.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint, RestorePoint } from '../../../repository/restorePoint.ts';
import { clusterKey, type RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';

export interface ChosenPoint {
  readonly point: RestorePoint;
  /** The entries of the clusters that were restored from the point's cluster. The point lacks them. */
  readonly leftBehind: readonly LaterEntries[];
}

/**
 * Selects the point to restore into the cluster `target`. `latest` follows the succession of clusters, and is
 * refused if a successor has backed-up entries but no point.
 */
export async function findPointToRestore(
  points: RestorePoints,
  wanted: string,
  target: ClusterId,
): Promise<ChosenPoint> {
  const { repository } = points;
  // A restore that is run again must select the same point, so the target succeeds no cluster yet.
  const origins = (await readOrigins(repository)).filter(({ clusterId }) => clusterId !== target);
  const replacements = wanted === 'latest' ? await filterReplacements(repository, origins) : [];
  const current = new Set(withoutReplaced(await points.list(), replacements).map(({ cluster }) => cluster));
  const point = await points.find(wanted, current.size === 1 ? [...current][0] : undefined);
  const source = clusterKey(point.cluster);
  const later = await TaskPool.each(listSuccessors(origins, source), 1, (origin) =>
    listLaterEntries(repository, origin),
  );
  const leftBehind = later.flat();
  const successor = listSuccessors(replacements, source).findLast(({ clusterId }) =>
    leftBehind.some((one) => one.clusterId === clusterId),
  );
  if (successor === undefined) return { point, leftBehind };
  const { clusterId } = successor;
  const entries = leftBehind.filter((one) => one.clusterId === clusterId);
  throw refusal('E_NOT_RESTORABLE', {
    message:
      `Restore point ${point.id} is not the latest backup. Cluster ${clusterId} has replaced its cluster, and ` +
      `has backed up ${plural(positionsIn(entries), 'later entry')} of ${logsText(entries.map(({ logId }) => logId))}, ` +
      'but has no restore point.',
    hint:
      `To keep these entries, set \`cluster.id\` to ${clusterId}, start the MetaStore and the LogServers on empty ` +
      'directories with that id, and run `vlog-dr playbook run restore-in-place`. ' +
      `To leave them behind, run \`vlog-dr restore --to ${point.id}\`.`,
    context: { point: point.id, successor: clusterId },
  });
}

/** Records that the cluster continues the point's cluster. A restore also works with read-only access. */
export async function recordOrigin(
  { clusterId, clock, reporter }: Cluster,
  repository: Repository,
  point: NativePoint,
): Promise<void> {
  try {
    await writeOrigin(repository, {
      clusterId,
      source: point.cluster.id,
      point: { id: point.id, at: point.at },
      restoredAt: clock.now(),
      logs: point.logs.map(({ logId, end }) => ({ logId, end })),
      sourceHad: await measureBackups(repository, point.cluster.id),
    });
  } catch (error) {
    if (!isFailure(error)) throw error;
    reporter.warn(`The repository will not know of this cluster until its first backup: ${messageOf(error)}`);
  }
}
