import { type Chain, findSegment } from '../../../core/chain.ts';
import { omitUndefined, smallest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../../core/ids.ts';
import type { DataManifest, NamedData } from '../../../repository/native/data/format.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { PeriodPrune } from '../../../repository/native/moments/prune.ts';
import { findNeededByAllMoments } from '../../../repository/native/moments/retention.ts';
import type { SnapshotRef } from '../../../repository/native/snapshots/format.ts';
import { filterUnlocked } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { findRetentionClock } from '../../../repository/retentionPolicy.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { BackupsPruneResult } from '../../common/backupReports.ts';
import { neededByPoints, type PointNeeds } from './points.ts';
import { type ChainBackups, formatId, mapLogs } from './snapshots.ts';

const NEVER = 1n << 63n;

/** An object in a log's backed-up data, and whether the manifests of its segment still need it. */
interface NamedObject {
  readonly named: NamedData;
  /** True if its segment has an intact manifest and no manifest lists this object. */
  readonly superfluous: boolean;
  /** The positions that the object covers, if it is an intact manifest. */
  readonly covers?: Pick<DataManifest, 'end' | 'spans'> | undefined;
}

/**
 * Returns the keys that no retained chain, point or moment needs: everything below their trim points, the
 * objects of a segment that has a manifest if no manifest lists them, and the manifests of expired points.
 * The retained chains are the register's chain and those of the remaining snapshots. Pure.
 */
function prunableData(
  all: readonly NamedObject[],
  retained: readonly Chain[],
  points: PointNeeds | undefined,
  momentsFrom: Position = NEVER,
): string[] {
  // Without a chain, there is no way to know what is needed.
  if (retained.length === 0) return [];
  const trimmed = retained
    .map(({ trimPoint }) => trimPoint)
    .reduce(smallest, smallest(momentsFrom, points?.from ?? NEVER));
  return all
    .filter((one) => one.superfluous || endOf(one, retained) <= trimmed || isOfExpiredPoint(one, points))
    .map(({ named }) => named.key);
}

/**
 * A partial manifest without a gap at its end was written for a restore point. No chain can refer to it,
 * because an archive of that shape is looked up under the key of a whole segment.
 */
function isOfExpiredPoint({ named, covers }: NamedObject, points: PointNeeds | undefined): boolean {
  if (named.kind !== 'part' || covers === undefined || points === undefined) return false;
  const { spans, end } = covers;
  const isOvertaken = end < (points.reached.get(named.logletId) ?? 0n);
  return spans[0]?.to === end && isOvertaken && !points.manifests.has(named.key);
}

/**
 * Returns the position at which an object or a manifest ends. A partial manifest counts as ending where its
 * segment ends. A trim removes that segment from the chains, and the manifest's own end then counts.
 */
function endOf({ named, covers }: NamedObject, retained: readonly Chain[]): Position {
  if (named.kind === 'object') return named.object.to;
  if (named.kind === 'segment') return named.ref.end;
  const [segment] = retained.flatMap((chain) => findSegment(chain, named.logletId) ?? []);
  return (segment === undefined ? covers?.end : segment.end) ?? NEVER;
}

/**
 * Reads every manifest of the log. If a manifest is damaged, none of its segment's objects counts as
 * superfluous.
 */
export async function namedData(archive: LogArchive, logId: LogId): Promise<NamedObject[]> {
  const all: NamedData[] = [];
  for await (const named of archive.names(logId)) all.push(named);
  const needed = new Map<LogletId, Set<string> | 'all'>();
  const covered = new Map<string, NamedObject['covers']>();
  for (const named of all) {
    if (named.kind === 'object') continue;
    const digest = named.kind === 'segment' ? named.ref.digest : named.digest;
    const manifest = await archive.manifest(named.key, digest).catch(() => undefined);
    covered.set(named.key, manifest && { end: manifest.end, spans: manifest.spans });
    const digests = manifest?.objects.map(({ sha256 }) => sha256);
    const before = needed.get(named.logletId);
    needed.set(
      named.logletId,
      digests === undefined || before === 'all' ? 'all' : new Set([...(before ?? []), ...digests]),
    );
  }
  // Only a manifest of the whole segment can make an object superfluous. Without one, any object may still be
  // needed.
  const wholes = new Map(
    all.flatMap((named) => (named.kind === 'segment' ? [[named.logletId, named.ref] as const] : [])),
  );
  return all.map((named) => {
    const shas = needed.get(named.logletId);
    const isNamed =
      named.kind !== 'object' || shas === undefined || shas === 'all' || shas.has(named.object.sha256);
    // An object beyond the segment's end holds entries that the log lost in a rollback. It is their only
    // copy. One that starts below the manifest holds trimmed entries, which a point may still need.
    const whole = wholes.get(named.logletId);
    const isInside =
      named.kind === 'object' &&
      whole !== undefined &&
      named.object.from >= whole.from &&
      named.object.to <= whole.end;
    return { named, superfluous: !isNamed && isInside, covers: covered.get(named.key) };
  });
}

/** The concurrency limit. It applies both to the logs that are pruned and to the data objects of each log. */
const AT_A_TIME = 8;

/** Returns the time from which the ages of the snapshots are counted. */
export async function findNewestBackup(deps: ChainBackups, now: number): Promise<number> {
  const newest = await mapLogs(deps, undefined, async ({ snapshots }, logId) => {
    for await (const item of snapshots.newestFirst(logId))
      if ('document' in item) return [{ key: snapshots.keyOf(item.ref), at: item.document.takenAt }];
    return [];
  });
  return await findRetentionClock(deps.snapshots.repository, newest.flat(), now);
}

type HistoryEntry = Prunable & { readonly ref: SnapshotRef; readonly chain?: Chain };

/** The objects that a prune would delete from each log's backups. */
interface PrunePlan {
  readonly repository: string;
  /** The keys of the restore points whose entries the plan keeps. */
  readonly knownPoints: readonly string[];
  readonly logs: readonly {
    readonly logId: LogId;
    readonly kept: number;
    readonly delete: readonly SnapshotRef[];
    readonly newest: SnapshotRef | undefined;
    readonly skipped?: string;
    readonly dataSkipped?: string;
    /** The keys of backed-up entries that no retained chain needs. */
    readonly data?: readonly string[];
  }[];
}

/**
 * Plans a prune without changing anything. A log with a damaged snapshot is skipped, because a snapshot that
 * looks superfluous may be the last intact copy.
 */
export async function planPruneBackups(
  deps: ChainBackups,
  retention: Retention,
  archive?: LogArchive,
): Promise<PrunePlan> {
  if (!Number.isSafeInteger(retention.keep) || retention.keep < 1)
    throw new DrError('E_USAGE', {
      message: 'At least one snapshot of a log must be kept. Nothing was deleted.',
    });
  const knownPoints = await listPointKeys(archive);
  const points = archive && (await neededByPoints(archive));
  const momentsFrom = archive && (await findNeededByAllMoments(archive, retention.moments));
  const logs = await mapLogs(deps, undefined, async ({ snapshots, metaStore }, logId) => {
    const { chains, ...log } = await planLog(snapshots, logId, retention);
    if (archive === undefined || log.skipped !== undefined) return log;
    const skipData = (dataSkipped: string) => ({ ...log, dataSkipped });
    if (points === undefined)
      return skipData('A restore point is damaged, so it is not known which entries it needs.');
    const register = await metaStore.get(logId);
    if (register === undefined)
      return skipData('The MetaStore has no chain, so it is not known which entries the log needs.');
    const data = prunableData(
      await namedData(archive, logId),
      [register, ...chains],
      points.get(logId),
      momentsFrom?.(logId),
    );
    return { ...log, data: await filterUnlocked(archive.repository, data, (key) => key) };
  });
  return { repository: deps.snapshots.repository.url, knownPoints, logs };
}

async function listPointKeys(archive: LogArchive | undefined): Promise<string[]> {
  const refs = archive && (await new RestorePoints(archive.repository).list(archive.clusterId));
  return refs?.map(({ key }) => key) ?? [];
}

type LogPlan = PrunePlan['logs'][number] & { readonly chains: readonly Chain[] };

async function planLog(
  snapshots: ChainBackups['snapshots'],
  logId: LogId,
  retention: Retention,
): Promise<LogPlan> {
  const entries: HistoryEntry[] = [];
  let { skipped } = retention;
  for await (const found of snapshots.documents(logId)) {
    if ('problem' in found) {
      skipped ??= `${formatId(found.ref)} is damaged.`;
      continue;
    }
    const { kind, takenAt } = found.document;
    const chain = found.document.kind === 'snapshot' ? belowTrimPoint(found.document.chain) : undefined;
    if (kind === 'snapshot' || kind === 'gap')
      entries.push({ ref: found.ref, kind, takenAt, ...(chain && { chain }) });
  }
  if (skipped !== undefined)
    return { logId, kept: entries.length, chains: [], delete: [], newest: undefined, skipped };
  const expired = planPrune(entries, retention);
  // The lock of a snapshot is extended while it is the newest. Deleting the ones after it would leave a hole.
  const unlocked = await filterUnlocked(snapshots.repository, expired, ({ ref }) => snapshots.keyOf(ref));
  const superfluous = unlocked.filter((entry, index) => entry === expired[index]);
  const retained = entries.slice(superfluous.length).filter(({ kind }) => kind === 'snapshot');
  const chains = retained.flatMap(({ chain }) => chain ?? []);
  const refs = superfluous.map(({ ref }) => ref);
  return { logId, kept: retained.length, chains, delete: refs, newest: retained.at(-1)?.ref };
}

/**
 * Only trimmed segments can make data prunable. Keeping the others for every version would take quadratic
 * memory.
 */
function belowTrimPoint(chain: Chain): Chain {
  const segments = chain.segments.filter(({ end }) => end !== undefined && end <= chain.trimPoint);
  return { ...chain, segments };
}

/**
 * Deletes the objects that the plan lists, oldest first. Before pruning a log, it reads the newest retained
 * snapshot. If that snapshot is no longer intact, nothing of the log is deleted.
 */
export async function applyPrune(
  deps: ChainBackups,
  plan: PrunePlan,
  archive?: LogArchive,
): Promise<BackupsPruneResult> {
  await TaskPool.each(plan.logs, AT_A_TIME, async (log) => {
    const data = log.data ?? [];
    if (log.delete.length + data.length === 0 || log.newest === undefined) return;
    await deps.snapshots.read(log.newest);
    // Delete snapshots before entries, so that no remaining snapshot refers to deleted entries.
    // A log's snapshots are deleted in order, because an interrupted prune must not leave a hole in its
    // history.
    for (const ref of log.delete) await deps.snapshots.remove(ref);
    await deps.snapshots.removeUnusedParts(log.logId);
  });
  const final = await spareNewPoints(deps, plan, archive);
  await TaskPool.each(final.logs, AT_A_TIME, async ({ data = [], newest }) => {
    if (newest !== undefined) await TaskPool.each(data, AT_A_TIME, async (key) => await archive?.remove(key));
  });
  return describePrune(final, { applied: true });
}

/**
 * Keeps the entries of restore points that were written since the plan. A prune lists the points after it has
 * deleted the snapshots, and the writer of a point looks for a snapshot after it has written the point, so at
 * least one of them notices the other.
 */
async function spareNewPoints(
  deps: ChainBackups,
  plan: PrunePlan,
  archive: LogArchive | undefined,
): Promise<PrunePlan> {
  const known = new Set(plan.knownPoints);
  if ((await listPointKeys(archive)).every((key) => known.has(key))) return plan;
  const again = await planPruneBackups(deps, { keep: Number.MAX_SAFE_INTEGER }, archive);
  const prunable = new Set(again.logs.flatMap(({ data = [] }) => data));
  const logs = plan.logs.map((log) =>
    log.data ? { ...log, data: log.data.filter((key) => prunable.has(key)) } : log,
  );
  return { ...plan, logs };
}

export function describePrune(
  plan: PrunePlan,
  { applied }: { readonly applied: boolean },
): BackupsPruneResult {
  return {
    applied,
    repository: plan.repository,
    logs: plan.logs.map(({ logId, kept, delete: refs, skipped, dataSkipped, data }) => ({
      logId,
      kept,
      deleted: refs.map(formatId),
      ...omitUndefined({ skipped, dataSkipped }),
      ...(data && { data: [...data] }),
    })),
  };
}

/** The retention rules. A snapshot is kept if either rule keeps it, and every log keeps at least one. */
interface Retention {
  /** The number of newest snapshots to keep for each log. */
  readonly keep: number;
  /** Keep the snapshots taken at or after this time, in milliseconds since 1970. */
  readonly keepFrom?: number;
  /** The periods of the archive that are pruned first. */
  readonly moments?: readonly PeriodPrune[];
  /** Why no log may be pruned. */
  readonly skipped?: string | undefined;
}

interface Prunable {
  readonly kind: 'snapshot' | 'gap';
  readonly takenAt: number;
}

/**
 * Returns the documents of a log to delete, given all of them oldest first. Only documents older than every
 * retained snapshot are deleted, so the remaining history has no holes. Ages depend on the writers' clocks,
 * but the age rule can only keep more than `keep` does, never less.
 */
export function planPrune<T extends Prunable>(oldestFirst: readonly T[], retention: Retention): T[] {
  const snapshots = oldestFirst.filter(({ kind }) => kind === 'snapshot');
  const byCount = snapshots.at(-Math.max(1, retention.keep));
  const { keepFrom = Infinity } = retention;
  // There are fewer than `keep` snapshots, so nothing is deleted.
  if (byCount === undefined) return [];
  const oldestKept = snapshots.find((one) => one === byCount || one.takenAt >= keepFrom) ?? byCount;
  return oldestFirst.slice(0, oldestFirst.indexOf(oldestKept));
}
