import { type Cli, type Clusters, type Command, confirmApply } from '../../cli/app.ts';
import { sameCommand } from '../../cli/typed.ts';
import type { Chain } from '../../core/chain.ts';
import { omitUndefined, sumBy } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { type BackupDeps, backupDeps, dataDeps, formatId, mapLogs } from '../../engines/backups.ts';
import { neededByPoints } from '../../engines/restorePoints.ts';
import { truncateLines } from '../../plans/text.ts';
import type { LogArchive } from '../../repository/native/data/logArchive.ts';
import type { SnapshotRef } from '../../repository/native/snapshots/format.ts';
import { filterUnlocked } from '../../repository/repository.ts';
import { findRetentionClock } from '../../repository/retentionPolicy.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { namedData, prunableData } from './pruneData.ts';
import { pruneRestate } from './pruneRestate.ts';
import type { BackupsPruneResult } from './results.ts';
import { choosePruneRetention, countedFromText } from './retention.ts';
import { findSources } from './sources.ts';

/** The concurrency limit. It applies both to the logs that are pruned and to the data objects of each log. */
const AT_A_TIME = 8;

/**
 * `backups prune`: deletes old snapshots, but never the newest of a log. Without `--confirm` it only lists
 * them.
 */
export const backupsPruneCommand: Command<Cli & Clusters, 'backups prune'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await pruneRestate(app, connection, options);
  const deps = backupDeps(connection);
  const { repository } = deps.snapshots;
  const retention = await choosePruneRetention(app, repository, connection.cluster.clusterId, options);
  const { keep, keepMs, skipped } = retention;
  const now = app.clock.now();
  const countedFrom = keepMs === 0 ? now : await findNewestBackup(deps, now);
  // Locked objects cannot be deleted. The extra day covers the time between taking a snapshot and storing it.
  const lockedDays = connection.config.repository?.retention?.days;
  const keepFrom = Math.min(
    keepMs === 0 ? Infinity : countedFrom - keepMs,
    lockedDays === undefined ? Infinity : now - (lockedDays + 1) * DAY_MS,
  );
  const archive = options.flag('data') ? dataDeps(connection).archive : undefined;
  const plan = await planPruneBackups(deps, { keep, keepFrom, skipped }, archive);
  const snapshots = sumBy(plan.logs, (log) => log.delete.length);
  const objects = sumBy(plan.logs, (log) => log.data?.length ?? 0);
  const count = snapshots + objects;
  const isConfirmed = options.flag('confirm') && count > 0;
  if (isConfirmed)
    await confirmApply(
      app,
      connection.config.cluster,
      `${snapshots} snapshots${objects > 0 ? ` and ${objects} data objects` : ''} ` +
        'will be permanently deleted.',
    );
  if (options.flag('confirm')) await retention.store();
  const reasons = plan.logs.flatMap(({ logId, skipped, dataSkipped }) => [
    ...(skipped === undefined ? [] : [`SKIPPED log ${logId}: ${skipped}`]),
    ...(dataSkipped === undefined ? [] : [`SKIPPED the entries of log ${logId}: ${dataSkipped}`]),
  ]);
  const sources = await findSources(connection);
  const result = isConfirmed
    ? await applyPrune(deps, plan, archive)
    : describePrune(plan, { applied: false });
  app.out.result(
    result,
    () => {
      const rows = result.logs.map((log) => [
        log.logId,
        String(log.kept),
        String(log.deleted.length + (log.data?.length ?? 0)),
      ]);
      const message = count + reasons.length === 0 ? 'There is nothing to delete.' : 'Nothing was deleted.';
      return [
        app.out.table(['log', 'kept', result.applied ? 'deleted' : 'to delete'], rows),
        ...truncateLines(reasons),
        ...countedFromText(countedFrom, now),
        ...sources.map(
          ({ clusterId }) =>
            `The backups of the earlier cluster ${clusterId} are pruned only with its own configuration.`,
        ),
        ...(result.applied ? [] : [message]),
      ].join('\n');
    },
    result.applied || count === 0 ? undefined : sameCommand(app.typed, '--confirm'),
  );
  return reasons.length === 0 ? EXIT.done : EXIT.attention;
};

/** Returns the time from which the ages of the snapshots are counted. */
async function findNewestBackup(deps: BackupDeps, now: number): Promise<number> {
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
  deps: BackupDeps,
  retention: Retention,
  archive?: LogArchive,
): Promise<PrunePlan> {
  if (!Number.isSafeInteger(retention.keep) || retention.keep < 1)
    throw new DrError('E_USAGE', {
      message: 'At least one snapshot of a log must be kept. Nothing was deleted.',
    });
  const points = archive && (await neededByPoints(archive));
  const logs = await mapLogs(deps, undefined, async ({ snapshots, metaStore }, logId) => {
    const { chains, ...log } = await planLog(snapshots, logId, retention);
    if (archive === undefined || log.skipped !== undefined) return log;
    const skipData = (dataSkipped: string) => ({ ...log, dataSkipped });
    if (points === undefined)
      return skipData('A restore point is damaged, so it is not known which entries it needs.');
    const register = await metaStore.get(logId);
    if (register === undefined)
      return skipData('The MetaStore has no chain, so it is not known which entries the log needs.');
    const data = prunableData(await namedData(archive, logId), [register, ...chains], points.get(logId));
    return { ...log, data: await filterUnlocked(archive.repository, data, (key) => key) };
  });
  return { repository: deps.snapshots.repository.url, logs };
}

type LogPlan = PrunePlan['logs'][number] & { readonly chains: readonly Chain[] };

async function planLog(
  snapshots: BackupDeps['snapshots'],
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
  deps: BackupDeps,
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
    await TaskPool.each(data, AT_A_TIME, async (key) => await archive?.remove(key));
  });
  return describePrune(plan, { applied: true });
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
