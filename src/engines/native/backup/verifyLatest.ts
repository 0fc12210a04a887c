import { grouped } from '../../../core/compare.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import { logletOfKey, objectOfKey } from '../../../repository/native/data/format.ts';
import {
  type ArchiveLocation,
  listPeriods,
  type Period,
} from '../../../repository/native/moments/periods.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { RestorePoints } from '../../../repository/restorePoints.ts';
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
  const preview = () => ignoreDrError(() => previewLatest(points, { clusterId, name, isLost: true }));
  const judge = async (): Promise<LatestVerdict> => {
    const [latest, periods] = await Promise.all([preview(), listPeriods(location)]);
    if (latest === undefined ? keys.some(objectOfKey) : isOvertaken(latest, location)) return 'none';
    if (periods.at(-1)?.sources.length === 0) return 'older';
    const later = latest?.cut.cluster.id === clusterId ? listLastBeyond(latest.cut, keys) : [];
    if (later.length === 0) return 'newest';
    // Only a follower stores entries beyond its newest moment, and it writes a batch or an index after them.
    if (!periods.at(-1)?.isFollowed) return 'older';
    const [entriesAt, recordedAt] = await Promise.all([
      findLastStoredAt(points.repository, later),
      findLastStoredAt(points.repository, listLastWritten(periods)),
    ]);
    return entriesAt > recordedAt ? 'older' : 'newest';
  };
  return await pollUntil(clock, NEXT_MOMENT, judge, (verdict) => verdict !== 'older');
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

/** The periods of several writers overlap, so the one that began last need not have ended last. */
function listLastWritten(periods: readonly Period[]): string[] {
  const lastAt = periods.reduce((most, period) => Math.max(most, period.lastAt), 0);
  const recent = periods.filter((one) => one.isOpen || one.lastAt === lastAt || one === periods.at(-1));
  return recent.flatMap(({ sources }) => sources.slice(-1));
}

/** Returns 0 if none of the objects exists. The times are by the repository's own clock. */
async function findLastStoredAt(repository: Repository, keys: readonly string[]): Promise<number> {
  const times = await TaskPool.each(keys, READS_AT_A_TIME, async (key) => await repository.storedAt?.(key));
  return times.reduce((last: number, at = 0) => Math.max(last, at), 0);
}
