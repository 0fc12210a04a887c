import { type Cli, confirmApply } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { sameCommand } from '../../cli/typed.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { requireBackups } from '../../engines/backups.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import { Bases } from '../../repository/restate/bases/bases.ts';
import type { ArchivePrune } from '../../repository/restate/records/prune.ts';
import {
  applyBranchesPrune,
  type BranchPrune,
  planBranchesPrune,
} from '../../repository/restate/records/pruneBranches.ts';
import { branchesText, findBranches, findCurrentBranch } from './branches.ts';
import type { BackupsPruneResult } from './results.ts';
import { choosePruneRetention, countedFromText } from './retention.ts';

/**
 * `backups prune` on Restate: deletes the bases, records and register sets that no restore point and no
 * retained moment needs, in the current branch and in those that it has replaced.
 */
export async function pruneRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options<'backups prune'>,
): Promise<ExitCode> {
  const deps = requireBackups(connection);
  const { repository } = deps.backups;
  const current = await findCurrentBranch(deps);
  const retention = await choosePruneRetention(app, repository, String(current), options);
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
  const planned = prune.branches.map(listKeys);
  const isEmpty = planned.flat().length === 0;
  const applied = options.flag('confirm') && !isEmpty;
  const summary = summarize(prune.branches.map(({ plan }) => plan));
  if (applied) await confirmApply(app, connection.config.cluster, `${summary} will be deleted permanently.`);
  if (options.flag('confirm')) await retention.store();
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
      : `${branch.deleted.length} objects ${applied ? 'were' : 'can be'} deleted.`,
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
    applied || isEmpty ? undefined : sameCommand(app.typed, '--confirm'),
  );
  return prune.skipped.length === 0 ? EXIT.done : EXIT.attention;
}

function listKeys({ archive, plan }: BranchPrune): string[] {
  const bases = new Bases(archive.repository, archive.fingerprint);
  return [
    ...plan.bases.map(({ key }) => key),
    ...plan.orphans.map((digest) => bases.chunkKey(digest)),
    ...plan.histories.flatMap(({ keys, isExpired, number }) => [
      ...keys,
      ...(isExpired ? [archive.keys(number).checkpoint(0)] : []),
    ]),
    ...plan.sets,
  ];
}

function summarize(plans: readonly ArchivePrune[]): string {
  const count = (kind: 'bases' | 'orphans' | 'sets'): number => sumBy(plans, (plan) => plan[kind].length);
  const objects = sumBy(plans, ({ histories }) => sumBy(histories, ({ keys }) => keys.length));
  return (
    `${count('bases')} bases, ${count('orphans')} unused chunks, ` +
    `${count('sets')} register sets and ${objects} objects of the record archive`
  );
}
