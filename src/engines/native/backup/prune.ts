import { omitUndefined, smallest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import type { PeriodPrune } from '../../../repository/native/moments/prune.ts';
import { findNeededByAllMoments } from '../../../repository/native/moments/retention.ts';
import { countByCluster, findClaimed } from '../../../repository/native/resolve/claims.ts';
import type { FindProof } from '../../../repository/native/resolve/retained.ts';
import { openProofs, readRetained } from '../../../repository/native/resolve/retained.ts';
import type { SnapshotRef } from '../../../repository/native/snapshots/format.ts';
import { filterUnlocked } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { findRetentionClock } from '../../../repository/retentionPolicy.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { BackupsPruneResult } from '../../common/backupReports.ts';
import { confirmSuperseded, findPrunableData, listSupersededKeys, type Superseded } from './pruneData.ts';
import { type ChainBackups, formatId, mapLogs } from './snapshots.ts';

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
  /** True if the plan keeps the entries of some moment, and therefore those of all later moments. */
  readonly keepsMoments: boolean;
  readonly storedBefore: number;
  /** The objects that stay only for another cluster, with the id of that cluster. */
  readonly neededBy?: ReadonlyMap<string, ClusterId>;
  readonly logs: readonly {
    readonly logId: LogId;
    readonly kept: number;
    readonly delete: readonly SnapshotRef[];
    readonly newest: SnapshotRef | undefined;
    readonly skipped?: string;
    readonly dataSkipped?: string;
    /** The keys of backed-up entries that no retained chain needs. */
    readonly data?: readonly string[];
    /** The objects in `data` that were merged. */
    readonly superseded?: readonly Superseded[];
  }[];
}

const KEEPS_DUPLICATES =
  'Some duplicates are kept, because the object that should replace them is damaged. ' +
  'Run `vlog-dr backups verify`.';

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
  const { storedBefore = 0 } = retention;
  const knownPoints = await listPointKeys(archive);
  const cuts = archive && (await readRetained(archive, retention.moments));
  const damage = archive && (await KnownDamage.read(archive.repository, archive.clusterId));
  const findProof = openProofs(deps.snapshots);
  const logs = await mapLogs(deps, undefined, async ({ snapshots, metaStore }, logId) => {
    const { chains, ...log } = await planLog(snapshots, logId, retention, findProof);
    if (archive === undefined || cuts === undefined || damage === undefined || log.skipped !== undefined)
      return log;
    const skipData = (dataSkipped: string) => ({ ...log, dataSkipped });
    if (cuts.points === undefined)
      return skipData('A restore point is damaged, so it is not known which entries it needs.');
    const register = await metaStore.get(logId);
    if (register === undefined)
      return skipData('The MetaStore has no chain, so it is not known which entries the log needs.');
    const retained = [register, ...chains];
    const from = retained.map(({ trimPoint }) => trimPoint).reduce(smallest, cuts.findStart(logId));
    const found = await findPrunableData(archive, {
      logId,
      from,
      chains: retained,
      points: cuts.points.get(logId),
      storedBefore,
      damage,
    });
    const { repository } = archive;
    // The last of the merged objects is the newest, so asking for its lock spares the requests for the others.
    const superseded = await filterUnlocked(
      repository,
      found.superseded,
      (one) => listSupersededKeys(archive, one).at(-1) ?? '',
    );
    const data = [
      ...found.unneeded,
      ...found.expired,
      ...superseded.flatMap((one) => listSupersededKeys(archive, one)),
    ];
    return {
      ...log,
      ...(found.keepsDuplicates && { dataSkipped: KEEPS_DUPLICATES }),
      superseded,
      data: await filterUnlocked(repository, data.sort(), (key) => key),
    };
  });
  return await spareClaimed(
    {
      repository: deps.snapshots.repository.url,
      knownPoints,
      keepsMoments: cuts?.hasMoments ?? false,
      storedBefore,
      logs,
    },
    archive,
  );
}

/** Keeps the entries that other clusters need. Merged objects may go, because those clusters can read the larger one. */
async function spareClaimed(plan: PrunePlan, archive: LogArchive | undefined): Promise<PrunePlan> {
  if (archive === undefined) return plan;
  const merged = new Set(
    plan.logs.flatMap(({ superseded = [] }) => superseded.flatMap((one) => listSupersededKeys(archive, one))),
  );
  const keys = plan.logs.flatMap(({ data = [] }) => data.filter((key) => !merged.has(key)));
  const claimed = await findClaimed(archive.repository, { keys });
  const neededBy = new Map([...(plan.neededBy ?? []), ...claimed]);
  return { ...filterData(plan, (key) => !claimed.has(key)), neededBy };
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
  findProof: FindProof,
): Promise<LogPlan> {
  const entries: HistoryEntry[] = [];
  let { skipped } = retention;
  let last: Chain | undefined;
  for await (const found of snapshots.documents(logId)) {
    if ('problem' in found) {
      skipped ??= `${formatId(found.ref)} is damaged.`;
      continue;
    }
    const { kind, takenAt } = found.document;
    const whole = found.document.kind === 'snapshot' ? found.document.chain : undefined;
    const chain = whole && belowTrimPoint(whole);
    last = whole ?? last;
    if (kind === 'snapshot' || kind === 'gap')
      entries.push({ ref: found.ref, kind, takenAt, ...(chain && { chain }) });
  }
  if (skipped !== undefined)
    return { logId, kept: entries.length, chains: [], delete: [], newest: undefined, skipped };
  const old = planPrune(entries, retention);
  const proof = old.length === 0 || last === undefined ? undefined : await findProof(last);
  const expired = old.filter(({ ref }) => proof === undefined || compareMoments(ref, proof) < 0);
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
  const spared = await spareNewCuts(deps, await spareUnconfirmed(plan, archive), archive);
  // A restore may have inherited objects since the plan was made.
  const final = await spareClaimed(spared, archive);
  await TaskPool.each(final.logs, AT_A_TIME, async ({ data = [], newest }) => {
    if (newest !== undefined) await TaskPool.each(data, AT_A_TIME, async (key) => await archive?.remove(key));
  });
  return describePrune(final, { applied: true });
}

/** Keeps the merged objects whose replacement cannot be read, or has other entries. */
async function spareUnconfirmed(plan: PrunePlan, archive: LogArchive | undefined): Promise<PrunePlan> {
  if (archive === undefined) return plan;
  const spared = new Set<string>();
  const damaged = new Set<LogId>();
  for (const one of plan.logs.flatMap(({ superseded = [] }) => superseded)) {
    const { logId, logletId, by } = one;
    const confirmed = new Set(await confirmSuperseded(archive, one));
    if (confirmed.size === 0 && !(await archive.isIntact(logId, logletId, by))) damaged.add(logId);
    for (const key of listSupersededKeys(archive, one)) if (!confirmed.has(key)) spared.add(key);
  }
  const logs = plan.logs.map((log) =>
    damaged.has(log.logId) ? { ...log, dataSkipped: KEEPS_DUPLICATES } : log,
  );
  return filterData({ ...plan, logs }, (key) => !spared.has(key));
}

function filterData(plan: PrunePlan, isDeleted: (key: string) => boolean): PrunePlan {
  return {
    ...plan,
    logs: plan.logs.map((log) => (log.data ? { ...log, data: log.data.filter(isDeleted) } : log)),
  };
}

/**
 * Keeps the entries of restore points that were written since the plan. A prune lists the points after it has
 * deleted the snapshots, and the writer of a point looks for a snapshot after it has written the point, so at
 * least one of them notices the other. It also keeps the entries of an archive that has begun since the plan.
 */
async function spareNewCuts(
  deps: ChainBackups,
  plan: PrunePlan,
  archive: LogArchive | undefined,
): Promise<PrunePlan> {
  const known = new Set(plan.knownPoints);
  const hasNewPoint = (await listPointKeys(archive)).some((key) => !known.has(key));
  const hasNewArchive =
    archive !== undefined && !plan.keepsMoments && (await findNeededByAllMoments(archive)) !== undefined;
  if (!hasNewPoint && !hasNewArchive) return plan;
  const again = await planPruneBackups(
    deps,
    { keep: Number.MAX_SAFE_INTEGER, storedBefore: plan.storedBefore },
    archive,
  );
  const prunable = new Set(again.logs.flatMap(({ data = [] }) => data));
  return filterData(plan, (key) => prunable.has(key));
}

export function describePrune(
  plan: PrunePlan,
  { applied }: { readonly applied: boolean },
): BackupsPruneResult {
  return {
    applied,
    repository: plan.repository,
    ...(plan.neededBy?.size && { neededBy: countByCluster(plan.neededBy) }),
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
  /** Objects that were merged are deleted only if their replacement was stored before this time. */
  readonly storedBefore?: number;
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
