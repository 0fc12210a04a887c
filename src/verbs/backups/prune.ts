import { type Cli, type Clusters, type Command, confirmApply } from '../../cli/app.ts';
import { sameCommand } from '../../cli/typed.ts';
import type { Chain } from '../../core/chain.ts';
import { smallest, sumBy } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import type { LogId, LogletId, Position } from '../../core/ids.ts';
import { type BackupDeps, backupDeps, dataDeps, formatId } from '../../engines/backups.ts';
import { neededByPoints } from '../../engines/restorePoints.ts';
import type { NamedData } from '../../repository/data/format.ts';
import type { LogArchive } from '../../repository/data/LogArchive.ts';
import type { SnapshotRef } from '../../repository/snapshots/format.ts';
import type { BackupsPruneResult } from '../backup/results.ts';

const DAY_MS = 86_400_000;

/** `backups prune`: deletes old snapshots, never the newest of a log. Without `--confirm` it only says which. */
export const backupsPruneCommand: Command<Cli & Clusters> = async (app, _, options) => {
  const connection = await app.connect();
  const deps = backupDeps(connection);
  const days = options.count('olderThan');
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
      `${snapshots} snapshots${objects > 0 ? ` and ${objects} objects of entries` : ''} are deleted for good.`,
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

/** What a prune would delete, and of whom. */
interface PrunePlan {
  readonly repository: string;
  readonly logs: readonly {
    readonly logId: LogId;
    readonly kept: number;
    readonly delete: readonly SnapshotRef[];
    readonly newest: SnapshotRef | undefined;
    readonly skipped?: string;
    /** Keys of entries that no kept chain needs. */
    readonly data?: readonly string[];
  }[];
}

/** Reads only. A log with damage is left as it is: what looks superfluous may be the last sound copy. */
export async function planPruneBackups(
  { snapshots, metaStore }: BackupDeps,
  retention: Retention,
  archive?: LogArchive,
): Promise<PrunePlan> {
  if (!Number.isSafeInteger(retention.keep) || retention.keep < 1)
    throw new DrError('E_USAGE', {
      message: 'At least one snapshot of a log has to be kept. Nothing was deleted.',
    });
  const logs: PrunePlan['logs'][number][] = [];
  const points = archive && (await neededByPoints(archive));
  for await (const logId of snapshots.listLogs()) {
    const { chains, ...log } = await planLog(snapshots, logId, retention);
    // Without the register it is not known what the log needs now.
    const register = archive && (await metaStore.get(logId));
    const isClear =
      archive !== undefined && points !== undefined && register !== undefined && !('skipped' in log);
    const data = isClear
      ? prunableData(await namedData(archive, logId), [register, ...chains], points.get(logId))
      : undefined;
    logs.push({ ...log, ...(data && { data }) });
  }
  return { repository: snapshots.repository.url, logs };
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
    const chain = found.document.kind === 'snapshot' ? found.document.chain : undefined;
    if (kind === 'snapshot' || kind === 'gap')
      entries.push({ ref: found.ref, version, kind, takenAt, ...(chain && { chain }) });
  }
  const superfluous = planPrune(entries, retention);
  const retained = entries.slice(superfluous.length).filter(({ kind }) => kind === 'snapshot');
  const chains = retained.flatMap(({ chain }) => chain ?? []);
  const refs = superfluous.map(({ ref }) => ref);
  return { logId, kept: retained.length, chains, delete: refs, newest: retained.at(-1)?.ref };
}

/**
 * Deletes what the plan says, oldest first. Before each log it reads the snapshot that is to stay: when that one is
 * not sound any more, nothing of the log is deleted.
 */
export async function applyPrune(
  deps: BackupDeps,
  plan: PrunePlan,
  archive?: LogArchive,
): Promise<BackupsPruneResult> {
  for (const log of plan.logs) {
    const data = log.data ?? [];
    if (log.delete.length + data.length === 0 || log.newest === undefined) continue;
    await deps.snapshots.read(log.newest);
    // Snapshots first: while one is there that needs entries, they are there too.
    for (const ref of log.delete) await deps.snapshots.remove(ref);
    for (const key of data) await archive?.remove(key);
  }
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

/** What is kept. A snapshot that either rule keeps stays; at least one of a log always does. */
interface Retention {
  /** So many of the newest ones of each log. */
  readonly keep: number;
  /** Those taken at or after this time, in milliseconds since 1970. */
  readonly keepFrom?: number;
}

interface Prunable {
  readonly version: number;
  readonly kind: 'snapshot' | 'gap';
  readonly takenAt: number;
}

/**
 * Which of a log's documents to delete, given oldest first: only ones older than everything kept, so that no hole
 * comes between those that stay. Ages are by the clocks of the writers; they never save less than `keep` does.
 */
export function planPrune<T extends Prunable>(oldestFirst: readonly T[], retention: Retention): T[] {
  const snapshots = oldestFirst.filter(({ kind }) => kind === 'snapshot');
  const byCount = snapshots.at(-Math.max(1, retention.keep));
  const { keepFrom } = retention;
  const byAge = keepFrom === undefined ? undefined : snapshots.find(({ takenAt }) => takenAt >= keepFrom);
  // Fewer than are to be kept: then nothing is deleted.
  if (byCount === undefined) return [];
  const cut = Math.min(
    oldestFirst.indexOf(byCount),
    byAge === undefined ? Infinity : oldestFirst.indexOf(byAge),
  );
  return oldestFirst.slice(0, cut);
}

const NEVER = 1n << 63n;

/** Names in the data of a log, and what a manifest of its segment says of them. */
interface NamedObject {
  readonly named: NamedData;
  /** A sound manifest of its segment is there, and does not name this object. */
  readonly superfluous: boolean;
}

/**
 * What no kept chain needs: everything below the trim point of all of them, and, of a segment with a manifest, the
 * objects that no manifest names. A kept chain is the register's and every snapshot that stays. `pointsFrom`: the first
 * position that a restore point needs. Pure.
 */
function prunableData(
  all: readonly NamedObject[],
  retained: readonly Chain[],
  pointsFrom: Position = NEVER,
): string[] {
  // Nobody tells what is needed.
  if (retained.length === 0) return [];
  const trimmed = retained.map(({ trimPoint }) => trimPoint).reduce(smallest, pointsFrom);
  return all
    .filter(({ named, superfluous }) => superfluous || endOf(named, retained) <= trimmed)
    .map(({ named }) => named.key);
}

/** A manifest of a part ends where its segment does. Where no chain lists that segment, the manifest stays. */
function endOf(named: NamedData, retained: readonly Chain[]): Position {
  switch (named.kind) {
    case 'object':
      return named.object.to;
    case 'segment':
      return named.ref.end;
    case 'part': {
      const segment = retained
        .flatMap(({ segments }) => segments)
        .find(({ logletId }) => logletId === named.logletId);
      return segment?.end ?? NEVER;
    }
  }
}

/** Reads every manifest of the log: one that is damaged keeps everything of its segment. */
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
  // A manifest must stand for its segment alone: without one, nobody says which objects will be needed.
  const whole = new Set(all.flatMap((named) => (named.kind === 'segment' ? [named.logletId] : [])));
  return all.map((named) => {
    const shas = needed.get(named.logletId);
    const isNamed =
      named.kind !== 'object' || shas === undefined || shas === 'all' || shas.has(named.object.sha256);
    return { named, superfluous: !isNamed && whole.has(named.logletId) };
  });
}
