import { grouped } from '../../../core/compare.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import { logletOfKey, objectOfKey } from '../../../repository/native/data/format.ts';
import { type ArchiveLocation, listPeriods } from '../../../repository/native/moments/periods.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';
import { type Preview, previewLatest } from '../restore/choosePoint.ts';
import type { StoredCut } from '../restore/cuts.ts';

/** Whether `restore --to latest` would return the newest backup, an older one, or nothing. */
export type LatestVerdict = 'newest' | 'older' | 'none';

/** A running backup or follower records a moment soon after its markers and its entries. */
const NEXT_MOMENT = { forMs: 10_000, everyMs: 1_000 };
const READS_AT_A_TIME = 16;

/** `keys` are those of the cluster's data objects. They must have been listed before this call. */
export async function verifyLatest(
  { clusterId, name, clock }: Pick<Cluster, 'clusterId' | 'name' | 'clock'>,
  points: RestorePoints,
  keys: readonly string[],
): Promise<LatestVerdict> {
  const location = { repository: points.repository, clusterId };
  const hasOnlyMarkers = async () => (await listPeriods(location)).at(-1)?.sources.length === 0;
  const [latest, isEmptied] = await Promise.all([
    ignoreDrError(() => previewLatest(points, { clusterId, name, isLost: true })),
    pollUntil(clock, NEXT_MOMENT, hasOnlyMarkers, (found) => !found),
  ]);
  if (latest === undefined ? keys.some(objectOfKey) : isOvertaken(latest, location)) return 'none';
  if (isEmptied) return 'older';
  if (latest?.cut.cluster.id !== clusterId) return 'newest';
  // The backup of a busy log also stores entries beyond its moment, but it stores the moment after them.
  const entriesAt = await findLastStoredAt(points.repository, listLastBeyond(latest.cut, keys));
  if (entriesAt === 0) return 'newest';
  const isRecorded = async () => (await findLastRecordedAt(location)) >= entriesAt;
  return (await pollUntil(clock, NEXT_MOMENT, isRecorded)) ? 'newest' : 'older';
}

/** The moments of a replaced cluster do not make up for those of the current one, once that has backed up later entries. */
function isOvertaken({ objection }: Preview, { clusterId }: ArchiveLocation): boolean {
  return objection?.code === 'E_NOT_RESTORABLE' && objection.context.successor === clusterId;
}

/** Returns the last object of each loglet that reaches beyond the cut. */
function listLastBeyond({ logs }: StoredCut, keys: readonly string[]): string[] {
  const ends = new Map(logs.map(({ logId, end }) => [logId, end]));
  const byLoglet = grouped(keys.toSorted(), (key) => {
    const [loglet, object] = [logletOfKey(key), objectOfKey(key)];
    return loglet && object && object.to > (ends.get(loglet.logId) ?? 0n) ? loglet.logletId : undefined;
  });
  return [...byLoglet.values()].flatMap((own) => own.slice(-1));
}

/** Finds when the repository last stored a batch, an index or a restore point of the cluster. */
async function findLastRecordedAt(location: ArchiveLocation): Promise<number> {
  const { repository, clusterId } = location;
  const [periods, points] = await Promise.all([
    listPeriods(location),
    new RestorePoints(repository).list(clusterId),
  ]);
  // The periods of several writers overlap, so the one that began last need not have ended last.
  const lastAt = periods.reduce((most, period) => Math.max(most, period.lastAt), 0);
  const recent = periods.filter((one) => one.isOpen || one.lastAt === lastAt || one === periods.at(-1));
  return await findLastStoredAt(repository, [
    ...recent.flatMap(({ sources }) => sources.slice(-1)),
    ...points.slice(-1).map(({ key }) => key),
  ]);
}

/** Returns 0 if none of the objects exists. The times are by the repository's own clock. */
async function findLastStoredAt(repository: Repository, keys: readonly string[]): Promise<number> {
  const times = await TaskPool.each(keys, READS_AT_A_TIME, async (key) => await repository.storedAt?.(key));
  return times.reduce((last: number, at = 0) => Math.max(last, at), 0);
}
