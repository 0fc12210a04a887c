import type { ClusterId } from '../../../core/ids.ts';
import { endOfPrefix, type KeyRange } from '../../../repository/keyRange.ts';
import type { Origin } from '../../../repository/native/lineage/origins.ts';
import { sumEnds } from '../../../repository/native/lineage/restores.ts';
import {
  allBatchesPrefix,
  batchesPrefix,
  parsePeriodKey,
  parseSummary,
  periodsPrefix,
} from '../../../repository/native/moments/format.ts';
import { incompletePrefix } from '../../../repository/native/moments/incomplete.ts';
import { type Rank, rankMoment } from '../../../repository/native/moments/moment.ts';
import { findArchivedMoment, newestFirst } from '../../../repository/native/moments/moments.ts';
import type { ArchiveLocation, Period } from '../../../repository/native/moments/periods.ts';
import { listPeriods, listRecentPeriods } from '../../../repository/native/moments/periods.ts';
import { type PointRef, RestorePoints } from '../../../repository/restorePoints.ts';
import { listRetentionKeys, readRetention } from '../../../repository/retentionPolicy.ts';
import { viewUntrusted } from '../../../repository/signed/untrusted.ts';
import { toArray } from '../../../system/concurrency.ts';

/** Collects the evidence of moments and restore points that cannot be restored. `doubts.ts` judges it. */

/** Cuts that a cluster has or had at some times in `from` to `until`, as far as keys and records show them. */
export interface UnusableCuts {
  readonly cause: 'damaged' | 'untrusted' | 'unlinked' | 'deleted' | 'expired';
  readonly clusterId: ClusterId;
  /** The object that shows them, if there is one. */
  readonly key?: string;
  readonly from: number;
  readonly until: number;
  /** The rank of the last one, if they are moments. */
  readonly rank?: Rank;
  /** The sum of the logs' ends in the last one. The key of a restore point does not show it. */
  readonly entries?: bigint | undefined;
}

type Cause = Pick<UnusableCuts, 'cause' | 'clusterId'>;

/** The times between the chosen cut and the requested time. */
export interface Interval {
  readonly after: number;
  readonly at: number;
}

export function fromPoint(cause: Cause, { key, at }: PointRef): UnusableCuts {
  return { ...cause, key, from: at, until: at };
}

/**
 * Describes the moments of some indexes and batches. A batch holds only the last moment that its key shows, but it
 * also stands for any batches before it that are neither among `keys` nor among `others`.
 */
export function fromMoments(
  cause: Cause,
  keys: readonly string[],
  others: readonly string[] = [],
): UnusableCuts[] {
  const wanted = new Set(keys);
  const sorted = [...keys, ...others].sort();
  return sorted.flatMap((key, index) => {
    const summary = parseSummary(key);
    if (!wanted.has(key) || summary === undefined || summary.lastAt === 0) return [];
    const { batches, firstAt, lastAt, rank } = summary;
    const before = sorted[index - 1] ?? '';
    const previous =
      key.endsWith('.batch') && toFolder(before) === toFolder(key) ? parseSummary(before) : undefined;
    const earliest =
      previous?.batches === batches - 1 ? lastAt : Math.max(firstAt, (previous?.lastAt ?? 0) + 1);
    return { ...cause, key, from: Math.min(earliest, lastAt), until: lastAt, rank, entries: rank[2] };
  });
}

const toFolder = (key: string): string | undefined => key.split('/').at(-2);

/** Lists what a search of the cluster's trusted periods and points cannot find. `origins` are those of all clusters. */
export async function listUnusableCuts(
  location: ArchiveLocation,
  interval: Interval,
  origins: readonly Origin[],
): Promise<UnusableCuts[]> {
  const { repository, clusterId } = location;
  const periods = await (interval.at === Infinity ? listRecentPeriods : listPeriods)(location);
  const refs = await new RestorePoints(repository).list(clusterId);
  // The listings above record every name that they ignore, so a repository without any needs no further request.
  const untrusted = repository.signed?.passedOver.length
    ? await listUntrusted(location, periods, interval)
    : [];
  const restoredAt = origins.find((origin) => origin.clusterId === clusterId)?.restoredAt;
  const lastAt = periods.reduce((newest, one) => Math.max(newest, one.lastAt), refs.at(-1)?.at ?? 0);
  // If a cluster is untrusted as a whole, only its keys show when it began.
  if (restoredAt === undefined && lastAt === 0 && untrusted.length > 0) return untrusted;
  const from = restoredAt ?? 0;
  const deleted = listRecorded(clusterId, origins)
    .filter(({ until }) => until > lastAt)
    .map((one): UnusableCuts => ({ ...one, cause: 'deleted', clusterId, from: Math.max(from, lastAt) }));
  const found = [...untrusted, ...deleted];
  const nextAt =
    from <= interval.at ? await findFirstAfterExpiry(location, periods, refs, interval.at) : undefined;
  if (nextAt === undefined) return found;
  const entries = await countEntries(location, refs, nextAt);
  return [...found, { cause: 'expired', clusterId, from, until: interval.at, entries }];
}

/** Object Lock keeps the batches of old periods, so only those around the interval are listed. */
function toBatchRange(clusterId: ClusterId, periods: readonly Period[], { after, at }: Interval): KeyRange {
  const sorted = newestFirst(periods);
  const earlier = sorted.find(({ isOpen, lastAt }) => !isOpen && lastAt < after);
  const later = sorted.findLast(({ firstAt }) => firstAt > at);
  return {
    after: earlier && endOfPrefix(batchesPrefix(clusterId, earlier.id)),
    before: later && batchesPrefix(clusterId, later.id),
  };
}

/** `periods` are the cluster's trusted ones. */
export async function listUntrusted(
  { repository, clusterId }: ArchiveLocation,
  periods: readonly Period[],
  interval: Interval,
): Promise<UnusableCuts[]> {
  const view = viewUntrusted(repository);
  if (view === undefined) return [];
  const cause = { cause: 'untrusted', clusterId } as const;
  const range = toBatchRange(clusterId, periods, interval);
  const batches = await toArray(view.list(allBatchesPrefix(clusterId), range));
  const counts = new Map<string | undefined, number>(periods.map((period) => [period.id, period.batches]));
  for (const key of batches) counts.set(toFolder(key), parseSummary(key)?.batches ?? 0);
  // The batches of a period show its moments more exactly than its index does.
  const indexes = (await toArray(view.list(periodsPrefix(clusterId)))).filter(
    (key) => (parseSummary(key)?.batches ?? 0) > (counts.get(parsePeriodKey(key)?.id) ?? 0),
  );
  const keys = [...indexes, ...batches, ...(await toArray(view.list(incompletePrefix(clusterId))))];
  const refs = await new RestorePoints(view).list(clusterId);
  const trusted = periods.flatMap(({ sources }) => sources);
  return [...fromMoments(cause, keys, trusted), ...refs.map((ref) => fromPoint(cause, ref))];
}

/** Lists the trusted cuts of a cluster that only an untrusted record links to the chosen one. */
export async function listUnlinked(location: ArchiveLocation): Promise<UnusableCuts[]> {
  const cause = { cause: 'unlinked', clusterId: location.clusterId } as const;
  const keys = (await listPeriods(location)).flatMap(({ sources }) => sources);
  const refs = await new RestorePoints(location.repository).list(location.clusterId);
  return [...fromMoments(cause, keys), ...refs.map((ref) => fromPoint(cause, ref))];
}

/** A restore records how far its source and the replaced clusters were backed up. Only a measured record has entries. */
function listRecorded(
  clusterId: ClusterId,
  origins: readonly Origin[],
): Pick<UnusableCuts, 'until' | 'entries'>[] {
  return origins
    .flatMap(({ intent, source, sourceHad: { pointAt, logs } }) => [
      ...(intent?.replaces ?? []),
      { clusterId: source, lastAt: pointAt, entries: logs && sumEnds(logs) },
    ])
    .filter((one) => one.clusterId === clusterId && one.entries !== undefined)
    .map(({ lastAt, entries }) => ({ until: lastAt, entries }));
}

/**
 * Returns the time of the first cut after `at`, if a prune may have deleted the cuts around `at`. A prune deletes
 * moments and unnamed points from the oldest on, so it has spared that time if an earlier one remains.
 */
async function findFirstAfterExpiry(
  { repository, clusterId }: ArchiveLocation,
  periods: readonly Period[],
  refs: readonly PointRef[],
  at: number,
): Promise<number | undefined> {
  const sorted = newestFirst(periods);
  const laterPoint = refs.find((ref) => ref.at > at)?.at ?? Infinity;
  const nextAt = sorted.reduce((first, { firstAt }) => Math.min(first, firstAt), laterPoint);
  if (nextAt <= at || nextAt === Infinity) return undefined;
  const { policy, damage } = await readRetention(repository, [clusterId]);
  const { keepPoints = Infinity, keepPointsForMs = Infinity, keepSnapshotsForMs = Infinity } = policy;
  const unnamed = refs.filter(({ name }) => name === undefined).map((ref) => ref.at);
  const hasOnlyLaterPoints = unnamed.length >= keepPoints && unnamed.every((time) => time > at);
  if (hasOnlyLaterPoints && at < (unnamed.at(-1) ?? 0) - keepPointsForMs) return nextAt;
  const [newest] = sorted;
  if (newest === undefined) return undefined;
  const isBeyond = at < newest.lastAt - Math.min(keepPointsForMs, keepSnapshotsForMs);
  // An earlier policy may have been shorter, and the moments of a stopped follower age by the clock.
  const hasChanged = (await listRetentionKeys(repository, clusterId)).some(
    (key) => !key.endsWith('/0000000001.json'),
  );
  return isBeyond || hasChanged || newest.isStopped || damage !== undefined ? nextAt : undefined;
}

/** Returns `undefined` if the cut with this time cannot be read. */
async function countEntries(
  location: ArchiveLocation,
  refs: readonly PointRef[],
  at: number,
): Promise<bigint | undefined> {
  const ref = refs.find((one) => one.at === at);
  if (ref === undefined) {
    const { moment } = await findArchivedMoment(location, { at });
    return moment && rankMoment(moment)[2];
  }
  const item = await new RestorePoints(location.repository).read(ref);
  return 'point' in item && item.point.engine === 'native' ? sumEnds(item.point.logs) : undefined;
}
