import { type Cli, type Clusters, type Command, confirmApply } from '../../cli/app.ts';
import { sameCommand } from '../../cli/typed.ts';
import { type Chain, findSegment } from '../../core/chain.ts';
import { smallest, sumBy } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { type BackupDeps, backupDeps, dataDeps, formatId, mapLogs } from '../../engines/backups.ts';
import { neededByPoints } from '../../engines/restorePoints.ts';
import type { NamedData } from '../../repository/data/format.ts';
import type { LogArchive } from '../../repository/data/LogArchive.ts';
import type { SnapshotRef } from '../../repository/snapshots/format.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { BackupsPruneResult } from '../backup/results.ts';
import { pruneRestate } from './restate.ts';

const DAY_MS = 86_400_000;
/** The concurrency limit. It applies both to the logs that are pruned and to the data objects of each log. */
const AT_A_TIME = 8;

/** `backups prune`: deletes old snapshots, but never the newest of a log. Without `--confirm` it only lists them. */
export const backupsPruneCommand: Command<Cli & Clusters> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await pruneRestate(app, connection, options);
  const deps = backupDeps(connection);
  const olderThan = options.count('olderThan');
  // Locked objects cannot be deleted. The extra day covers the time between taking a snapshot and storing it.
  const lockedDays = connection.config.repository?.retention?.days;
  const days = lockedDays === undefined ? olderThan : Math.max(olderThan ?? 0, lockedDays + 1);
  const archive = options.flag('data') ? dataDeps(connection).archive : undefined;
  const retention = {
    keep: options.count('keep', 1) ?? 100,
    ...(days === undefined ? {} : { keepFrom: app.clock.now() - days * DAY_MS }),
  };
  const plan = await planPruneBackups(deps, retention, archive);
  const snapshots = sumBy(plan.logs, (log) => log.delete.length);
  const objects = sumBy(plan.logs, (log) => log.data?.length ?? 0);
  const count = snapshots + objects;
  const isConfirmed = options.flag('confirm') && count > 0;
  if (isConfirmed)
    await confirmApply(
      app,
      connection.config.cluster,
      `${snapshots} snapshots${objects > 0 ? ` and ${objects} data objects` : ''} will be permanently deleted.`,
    );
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
        log.skipped ?? '',
      ]);
      const message = count === 0 ? 'There is nothing to delete.' : 'Nothing was deleted.';
      const ending = result.applied ? '' : `\n${message}`;
      return `${app.out.table(['log', 'kept', result.applied ? 'deleted' : 'to delete', ''], rows)}${ending}`;
    },
    result.applied || count === 0 ? undefined : sameCommand(app.typed, '--confirm'),
  );
  return EXIT.done;
};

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
    /** The keys of backed-up entries that no retained chain needs. */
    readonly data?: readonly string[];
  }[];
}

/**
 * Plans a prune without changing anything. A log with a damaged snapshot is skipped, because a snapshot that looks
 * superfluous may be the last intact copy.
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
    // Without the register, there is no way to know which entries the log still needs.
    const register = archive && (await metaStore.get(logId));
    const isClear =
      archive !== undefined && points !== undefined && register !== undefined && !('skipped' in log);
    const data = isClear
      ? prunableData(await namedData(archive, logId), [register, ...chains], points.get(logId))
      : undefined;
    return { ...log, ...(data && { data }) };
  });
  return { repository: deps.snapshots.repository.url, logs };
}

async function planLog(snapshots: BackupDeps['snapshots'], logId: LogId, retention: Retention) {
  const entries: HistoryEntry[] = [];
  for await (const found of snapshots.documents(logId)) {
    if ('problem' in found)
      return {
        logId,
        kept: entries.length,
        chains: [],
        delete: [],
        newest: undefined,
        skipped: `${formatId(found.ref)} is damaged.`,
      };
    const { kind, version, takenAt } = found.document;
    const chain = found.document.kind === 'snapshot' ? belowTrimPoint(found.document.chain) : undefined;
    if (kind === 'snapshot' || kind === 'gap')
      entries.push({ ref: found.ref, version, kind, takenAt, ...(chain && { chain }) });
  }
  const superfluous = planPrune(entries, retention);
  const retained = entries.slice(superfluous.length).filter(({ kind }) => kind === 'snapshot');
  const chains = retained.flatMap(({ chain }) => chain ?? []);
  const refs = superfluous.map(({ ref }) => ref);
  return { logId, kept: retained.length, chains, delete: refs, newest: retained.at(-1)?.ref };
}

/** Only trimmed segments can make data prunable. Keeping the others for every version would take quadratic memory. */
function belowTrimPoint(chain: Chain): Chain {
  const segments = chain.segments.filter(({ end }) => end !== undefined && end <= chain.trimPoint);
  return { ...chain, segments };
}

/**
 * Deletes the objects that the plan lists, oldest first. Before pruning a log, it reads the newest retained snapshot.
 * If that snapshot is no longer intact, nothing of the log is deleted.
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
    // A log's snapshots are deleted in order, because an interrupted prune must not leave a hole in its history.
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
    logs: plan.logs.map(({ logId, kept, delete: refs, skipped, data }) => ({
      logId,
      kept,
      deleted: refs.map(formatId),
      ...(skipped !== undefined && { skipped }),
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
}

interface Prunable {
  readonly version: number;
  readonly kind: 'snapshot' | 'gap';
  readonly takenAt: number;
}

/**
 * Returns the documents of a log to delete, given all of them oldest first. Only documents older than every retained
 * snapshot are deleted, so the remaining history has no holes. Ages depend on the writers' clocks, but the age rule can
 * only keep more than `keep` does, never less.
 */
export function planPrune<T extends Prunable>(oldestFirst: readonly T[], retention: Retention): T[] {
  const snapshots = oldestFirst.filter(({ kind }) => kind === 'snapshot');
  const byCount = snapshots.at(-Math.max(1, retention.keep));
  const { keepFrom } = retention;
  const byAge = keepFrom === undefined ? undefined : snapshots.find(({ takenAt }) => takenAt >= keepFrom);
  // There are fewer than `keep` snapshots, so nothing is deleted.
  if (byCount === undefined) return [];
  const cut = Math.min(
    oldestFirst.indexOf(byCount),
    byAge === undefined ? Infinity : oldestFirst.indexOf(byAge),
  );
  return oldestFirst.slice(0, cut);
}

const NEVER = 1n << 63n;

/** An object in a log's backed-up data, and whether the manifests of its segment still need it. */
interface NamedObject {
  readonly named: NamedData;
  /** True if its segment has an intact manifest and no manifest lists this object. */
  readonly superfluous: boolean;
}

/**
 * Returns the keys that no retained chain needs: everything below the trim points of all retained chains, and the
 * objects of a segment that has a manifest if no manifest lists them. The retained chains are the register's chain and
 * those of the remaining snapshots. `pointsFrom` is the first position that a restore point needs. Pure.
 */
function prunableData(
  all: readonly NamedObject[],
  retained: readonly Chain[],
  pointsFrom: Position = NEVER,
): string[] {
  // Without a chain, there is no way to know what is needed.
  if (retained.length === 0) return [];
  const trimmed = retained.map(({ trimPoint }) => trimPoint).reduce(smallest, pointsFrom);
  return all
    .filter(({ named, superfluous }) => superfluous || endOf(named, retained) <= trimmed)
    .map(({ named }) => named.key);
}

/**
 * Returns the position at which an object or a manifest ends. A partial manifest counts as ending where its segment
 * ends. If no chain lists that segment, the manifest is kept.
 */
function endOf(named: NamedData, retained: readonly Chain[]): Position {
  switch (named.kind) {
    case 'object':
      return named.object.to;
    case 'segment':
      return named.ref.end;
    case 'part': {
      const [segment] = retained.flatMap((chain) => findSegment(chain, named.logletId) ?? []);
      return segment?.end ?? NEVER;
    }
  }
}

/** Reads every manifest of the log. If a manifest is damaged, none of its segment's objects counts as superfluous. */
async function namedData(archive: LogArchive, logId: LogId): Promise<NamedObject[]> {
  const all: NamedData[] = [];
  for await (const named of archive.names(logId)) all.push(named);
  const needed = new Map<LogletId, Set<string> | 'all'>();
  for (const named of all) {
    if (named.kind === 'object') continue;
    const digest = named.kind === 'segment' ? named.ref.digest : named.digest;
    const manifest = await archive.manifest(named.key, digest).catch(() => undefined);
    const digests = manifest?.objects.map(({ sha256 }) => sha256);
    const before = needed.get(named.logletId);
    needed.set(
      named.logletId,
      digests === undefined || before === 'all' ? 'all' : new Set([...(before ?? []), ...digests]),
    );
  }
  // Only a manifest of the whole segment can make an object superfluous. Without one, any object may still be needed.
  const whole = new Set(all.flatMap((named) => (named.kind === 'segment' ? [named.logletId] : [])));
  return all.map((named) => {
    const shas = needed.get(named.logletId);
    const isNamed =
      named.kind !== 'object' || shas === undefined || shas === 'all' || shas.has(named.object.sha256);
    return { named, superfluous: !isNamed && whole.has(named.logletId) };
  });
}
