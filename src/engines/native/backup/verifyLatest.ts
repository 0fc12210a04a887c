import { grouped } from '../../../core/compare.ts';
import { ignoreDrError } from '../../../core/errors.ts';
import { logletOfKey, objectOfKey } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { toOriginLog } from '../../../repository/native/lineage/origins.ts';
import { listPeriods } from '../../../repository/native/moments/periods.ts';
import { toNativeCut } from '../../../repository/native/resolve/open.ts';
import type { RestorePoints } from '../../../repository/restorePoints.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';
import { type Preview, previewLatest } from '../restore/choosePoint.ts';
import type { StoredCut } from '../restore/cuts.ts';
import { listEntriesAfter } from '../restore/laterEntries.ts';

/** Whether `restore --to latest` would return the newest backup, an older one, or nothing. */
export type LatestVerdict = 'newest' | 'older' | 'none';

/** A running backup or follower records a moment soon after its markers and its entries. */
const NEXT_MOMENT = { forMs: 10_000, everyMs: 1_000 };

/**
 * A finished backup leaves no data object beyond its moment or restore point, so such an object shows that the newest
 * backup has none. `keys` are those of the cluster's data objects, and must have been listed before this call.
 */
export async function verifyLatest(
  { name, clock }: Pick<Cluster, 'name' | 'clock'>,
  { archive, points }: { readonly archive: LogArchive; readonly points: RestorePoints },
  keys: readonly string[],
): Promise<LatestVerdict> {
  const { clusterId } = archive;
  const judge = async (): Promise<LatestVerdict> => {
    const [latest, periods] = await Promise.all([
      ignoreDrError(() => previewLatest(points, { clusterId, name, isLost: true })),
      listPeriods(archive),
    ]);
    if (latest === undefined ? keys.some(objectOfKey) : isOvertaken(latest, archive)) return 'none';
    if (periods.at(-1)?.sources.length === 0) return 'older';
    const isOwn = latest?.cut.cluster.id === clusterId;
    return isOwn && (await hasEntriesAfter(archive, latest.cut, keys)) ? 'older' : 'newest';
  };
  return await pollUntil(clock, NEXT_MOMENT, judge, (verdict) => verdict !== 'older');
}

/** The moments of a replaced cluster do not make up for those of the current one, once that has backed up later entries. */
function isOvertaken({ objection }: Preview, { clusterId }: LogArchive): boolean {
  return objection?.code === 'E_NOT_RESTORABLE' && objection.context.successor === clusterId;
}

/** Asks the repository only about the logs whose objects reach beyond the cut. */
async function hasEntriesAfter(
  archive: LogArchive,
  cut: StoredCut,
  keys: readonly string[],
): Promise<boolean> {
  const { logs } = cut.moment === undefined ? cut : toNativeCut(archive.clusterId, cut.moment);
  const cuts = new Map(logs.map((log) => [log.logId, { ...toOriginLog(log), from: log.from }]));
  const beyond = keys.flatMap((key) => {
    const [loglet, object] = [logletOfKey(key), objectOfKey(key)];
    if (loglet === undefined || object === undefined) return [];
    const { loglets, from = 0n } = cuts.get(loglet.logId) ?? {};
    const { end = from } = loglets?.find(({ logletId }) => logletId === loglet.logletId) ?? {};
    return object.to > end ? [{ ...loglet, ...object }] : [];
  });
  const found = await eachLog([...grouped(beyond, ({ logId }) => logId)], async ([logId, objects]) =>
    (await listEntriesAfter(archive, logId, cuts.get(logId))).some(
      ({ isInLog, logletId, from }) =>
        isInLog && objects.some((one) => one.logletId === logletId && one.to > from),
    ),
  );
  return found.includes(true);
}
