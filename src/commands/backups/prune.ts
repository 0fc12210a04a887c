import { type Cli, type Command, confirmApply } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { sameCommand } from '../../cli/typed.ts';
import { grouped, sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import type { ClusterId } from '../../core/ids.ts';
import { DAY_MS } from '../../core/quantities.ts';
import { inflect, listOf, plural, truncateLines } from '../../core/text.ts';
import {
  choosePruneRetention,
  type PruneOptions,
  readStoredRetention,
} from '../../engines/clusters/retention.ts';
import type { BackupsPruneResult } from '../../engines/common/backupReports.ts';
import {
  applyPrune,
  describePrune,
  findNewestBackup,
  planPruneBackups,
} from '../../engines/native/backup/prune.ts';
import { GRACE_MS } from '../../engines/native/backup/pruneData.ts';
import { applySourcesPrune, planSourcesPrune } from '../../engines/native/backup/pruneReplaced.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import { findBranches, findCurrentBranch } from '../../engines/restate/backup/branches.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import { withCatalogue } from '../../repository/native/catalogue/store.ts';
import type { LogArchive } from '../../repository/native/data/logArchive.ts';
import { applyPeriodPrune } from '../../repository/native/moments/prune.ts';
import { planAllMomentsPrune } from '../../repository/native/moments/retention.ts';
import { isFinishedCopy } from '../../repository/native/resolve/claims.ts';
import type { ArchivePrune } from '../../repository/restate/records/prune.ts';
import {
  applyBranchesPrune,
  listPrunedKeys,
  planBranchesPrune,
} from '../../repository/restate/records/pruneBranches.ts';
import { TaskPool, toArray } from '../../system/concurrency.ts';
import type { App } from '../shared/app.ts';
import { branchesText, countedFromText } from './text.ts';

/**
 * `backups prune`: deletes old snapshots, but never the newest of a log. Without `--apply` it only lists
 * them.
 */
export const backupsPruneCommand: Command<App, 'backups prune'> = async (app, _, options) => {
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await pruneRestate(app, connection, options);
  const deps = requireRepository(connection);
  const { repository } = deps.snapshots;
  const retention = await choosePruneRetention(
    app.reporter,
    repository,
    connection.cluster.clusterId,
    readPruneOptions(options),
  );
  const { keep, keepMs, skipped } = retention;
  const now = app.clock.now();
  const countedFrom = keepMs === 0 ? now : await findNewestBackup(deps, now);
  // Locked objects cannot be deleted. The extra day covers the time between taking a snapshot and storing it.
  const lockedDays = connection.config.repository?.retention?.days;
  const keepFrom = Math.min(
    keepMs === 0 ? Infinity : countedFrom - keepMs,
    lockedDays === undefined ? Infinity : now - (lockedDays + 1) * DAY_MS,
  );
  const archive = options.flag('data')
    ? deps.archive.withRepository(withCatalogue(deps.archive.repository, app.clock))
    : undefined;
  const { policy } = await readStoredRetention(repository, deps.clusterId);
  // Without `--older-than`, the moments expire by the follower's stored retention.
  const momentsKeepMs = retention.asked?.keepMs ?? policy.keepPointsForMs ?? Infinity;
  const moments =
    archive && skipped === undefined
      ? await toArray(planAllMomentsPrune(archive, { now, keepMs: momentsKeepMs }))
      : [];
  const ofArchive = moments.flatMap(({ batches, keys }) => [...batches, ...keys]);
  const plan = await planPruneBackups(
    deps,
    { keep, keepFrom, skipped, moments, storedBefore: now - GRACE_MS },
    archive,
  );
  const mayExpire = archive !== undefined && (retention.asked?.keepMs ?? 0) > 0;
  const archivedFrom = now - (policy.keepPointsForMs ?? Infinity);
  const sources = await planSourcesPrune(deps, mayExpire ? { keepFrom, archivedFrom } : undefined);
  const ofSources = sumBy(sources, ({ deleted }) => deleted.length);
  const snapshots = sumBy(plan.logs, (log) => log.delete.length);
  const objects = sumBy(plan.logs, (log) => log.data?.length ?? 0);
  const count = snapshots + objects + ofArchive.length + ofSources;
  const isConfirmed = options.flag('apply') && count > 0;
  const summary = listOf(
    plural(snapshots, 'snapshot'),
    objects > 0 && plural(objects, 'data object'),
    ofArchive.length > 0 && `${plural(ofArchive.length, 'object')} of the archive`,
    ofSources > 0 && `${plural(ofSources, 'object')} of replaced clusters`,
  ).join(' and ');
  if (isConfirmed)
    await confirmApply(app, connection.config.cluster, `${summary} will be permanently deleted.`);
  if (options.flag('apply')) await retention.store();
  if (isConfirmed) await applySourcesPrune(deps, sources);
  for (const period of isConfirmed ? moments : []) await applyPeriodPrune(repository, period);
  const result = isConfirmed
    ? await applyPrune(deps, plan, archive)
    : describePrune(plan, { applied: false });
  const claims = await describeClaims(deps.archive, [result, ...sources]);
  const reasons = result.logs.flatMap(({ logId, skipped, dataSkipped }) => [
    ...(skipped === undefined ? [] : [`SKIPPED log ${logId}: ${skipped}`]),
    ...(dataSkipped === undefined ? [] : [`SKIPPED the entries of log ${logId}: ${dataSkipped}`]),
  ]);
  app.out.result(
    {
      ...result,
      ...(ofArchive.length > 0 && { archive: ofArchive }),
      ...(sources.length > 0 && { sources }),
    },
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
        ...listOf(
          ofArchive.length > 0 &&
            `Expired moments and compacted batches: ${plural(ofArchive.length, 'object')}.`,
        ),
        ...countedFromText(countedFrom, now),
        ...sources.map(({ clusterId, deleted, keptBecause, inherited }) =>
          keptBecause === undefined
            ? `The restore points and entries of the replaced cluster ${clusterId} have expired (${plural(deleted.length, 'object')}).` +
              (inherited
                ? ` The backups of a later cluster still need ${plural(inherited, 'other object')} of it.`
                : '')
            : `The backups of the earlier cluster ${clusterId} are kept. ${keptBecause}`,
        ),
        ...claims,
        ...(result.applied ? [] : [message]),
      ].join('\n');
    },
    result.applied || count === 0 ? undefined : sameCommand(app.typed, '--apply'),
  );
  return reasons.length === 0 ? EXIT.done : EXIT.attention;
};

async function describeClaims(
  { repository, clusterId: own }: LogArchive,
  results: readonly Pick<BackupsPruneResult, 'neededBy'>[],
): Promise<string[]> {
  const claims = results
    .flatMap(({ neededBy = [] }) => neededBy)
    .filter(({ clusterId }) => clusterId !== own);
  return await TaskPool.each([...grouped(claims, ({ clusterId }) => clusterId)], 1, async ([id, counts]) => {
    const needed = `The backups of cluster ${id} still need ${plural(
      sumBy(counts, ({ objects }) => objects),
      'object',
    )}.`;
    const isCopy = await isFinishedCopy({ repository, clusterId: id as ClusterId });
    return isCopy
      ? `${needed} It is a copy. If it no longer exists, see "Copies" in docs/reference/retention.md.`
      : needed;
  });
}

/**
 * `backups prune` on Restate: deletes the bases, records and register sets that no restore point and no
 * retained moment needs, in the current branch and in those that it has replaced.
 */
async function pruneRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options<'backups prune'>,
): Promise<ExitCode> {
  const deps = requireBackups(connection);
  const { repository } = deps.backups;
  const current = await findCurrentBranch(deps);
  const retention = await choosePruneRetention(
    app.reporter,
    repository,
    String(current),
    readPruneOptions(options),
  );
  const { asked } = retention;
  const now = app.clock.now();
  const prune =
    retention.skipped !== undefined
      ? { branches: [], countedFrom: now, skipped: [retention.skipped] }
      : await planBranchesPrune(deps.backups, current, {
          // Without options, every restorable moment is kept.
          keepMs: asked === undefined ? Infinity : (asked.keepMs ?? 0),
          keepBases: asked?.keep,
          sets: retention,
          now,
          lockedDays: connection.config.repository?.retention?.days,
        });
  const found = await findBranches(deps, current);
  const planned = prune.branches.map(listPrunedKeys);
  const isEmpty = planned.flat().length === 0;
  const applied = options.flag('apply') && !isEmpty;
  const summary = summarize(prune.branches.map(({ plan }) => plan));
  if (applied) await confirmApply(app, connection.config.cluster, `${summary} will be deleted permanently.`);
  if (options.flag('apply')) await retention.store();
  const deleted = applied ? await applyBranchesPrune(prune) : planned;
  const branches = found.map(({ fingerprint, report }) => {
    const index = prune.branches.findIndex(({ archive }) => archive.fingerprint === fingerprint);
    const plan = prune.branches[index]?.plan;
    const expired = plan?.histories.filter(({ isExpired }) => isExpired) ?? [];
    return {
      ...report,
      bases: plan?.bases.map(({ id }) => id) ?? [],
      histories: expired.map(({ number }) => number),
      deleted: deleted[index] ?? [],
    };
  });
  const result: BackupsPruneResult = {
    applied,
    repository: repository.url,
    logs: [],
    restate: {
      bases: branches.flatMap(({ bases }) => bases),
      histories: branches.find(({ state }) => state === 'current')?.histories ?? [],
      deleted: branches.flatMap((branch) => branch.deleted),
      ...(prune.skipped.length > 0 && { skipped: prune.skipped.join(' ') }),
      branches,
    },
  };
  const describeBranch = (branch: (typeof branches)[number]): string[] => [
    branch.state === 'separate'
      ? 'Not pruned. Use a configuration whose `cluster.fingerprint` names this branch.'
      : `${plural(branch.deleted.length, 'object')} ${applied ? inflect(branch.deleted.length, 'was', 'were') : 'can be'} deleted.`,
  ];
  const outcome = applied ? `Deleted ${summary}.` : `${summary} can be deleted. Nothing was deleted.`;
  const emptyOutcome = prune.skipped.length > 0 ? 'Nothing was deleted.' : 'There is nothing to delete.';
  app.out.result(
    result,
    () =>
      [
        ...(branches.length > 1 ? [...branchesText(branches, describeBranch), ''] : []),
        ...prune.skipped.map((reason) => `SKIPPED: ${reason}`),
        ...(retention.keepMs > 0 ? countedFromText(prune.countedFrom, now) : []),
        isEmpty ? emptyOutcome : outcome,
      ].join('\n'),
    applied || isEmpty ? undefined : sameCommand(app.typed, '--apply'),
  );
  return prune.skipped.length === 0 ? EXIT.done : EXIT.attention;
}

function summarize(plans: readonly ArchivePrune[]): string {
  const count = (kind: 'bases' | 'orphans' | 'sets'): number => sumBy(plans, (plan) => plan[kind].length);
  const objects = sumBy(plans, ({ histories }) => sumBy(histories, ({ keys }) => keys.length));
  return (
    `${plural(count('bases'), 'base')}, ${plural(count('orphans'), 'unused chunk')}, ` +
    `${plural(count('sets'), 'register set')} and ${plural(objects, 'object')} of the record archive`
  );
}

function readPruneOptions(options: Options<'backups prune'>): PruneOptions {
  return {
    keep: options.count('keep', 1),
    keepMs: options.duration('olderThan', { bare: DAY_MS, least: 0 }),
  };
}
