import { ignorePortError } from '../../core/errors.ts';
import { listOf, momentText } from '../../core/text.ts';
import { requireBackups } from '../../engines/backups.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import type { BranchReport } from '../../engines/restate/backup/branchReport.ts';
import { type SetBackupDeps, theOnlyCluster } from '../../engines/restate/backup/registerSets.ts';
import { withUnlistedOrigins } from '../../engines/restate/moments/unlisted.ts';
import { findOnlyTip, listFamily } from '../../repository/restate/bases/branches.ts';
import type { ArchiveProblem } from '../../repository/restate/records/format.ts';
import { listRetainedBranches } from '../../repository/restate/records/pruneBranches.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import { unlessSigned } from '../../repository/signed/keyless.ts';
import { withMethods } from '../../system/ports.ts';

export interface FoundBranch {
  readonly fingerprint: bigint;
  readonly report: BranchReport;
  /** The damage to the branch's origin. */
  readonly problems: readonly ArchiveProblem[];
}

/**
 * For commands that only read. A restore with read-only keys leaves its origin in the snapshot destination
 * until the next backup. That destination may be lost, so a failure to read it is ignored.
 */
export function openBranches(connection: RestateConnection): SetBackupDeps {
  const deps = requireBackups(connection);
  const { partitionSnapshots: destination } = connection;
  if (destination === undefined) return deps;
  const optional = withMethods(destination, { get: (key) => ignorePortError(() => destination.get(key)) });
  const repository = withUnlistedOrigins(deps.backups.repository, optional);
  return { ...deps, backups: withMethods(deps.backups, { repository }) };
}

/**
 * The branch that the configuration names. If it names none, the repository must hold the history of one
 * cluster.
 */
export async function findCurrentBranch({ backups, expected }: SetBackupDeps): Promise<bigint> {
  return expected.fingerprint ?? (await findOnlyTip(backups)) ?? (await theOnlyCluster(backups));
}

/** Finds every branch of the cluster's history. A branch comes after the one that it has replaced. */
export async function findBranches({ backups }: SetBackupDeps, current: bigint): Promise<FoundBranch[]> {
  const family = await listFamily(backups, current);
  const retained = family.length === 1 ? family : await listRetainedBranches(backups, current);
  const points = await unlessSigned(new RestorePoints(backups.repository).list());
  return family.map(({ fingerprint, origin, damage }) => {
    const name = String(fingerprint);
    const isRetained = retained.some((branch) => branch.fingerprint === fingerprint);
    const earlier = isRetained ? 'replaced' : 'separate';
    const report: BranchReport = {
      fingerprint: name,
      state: fingerprint === current ? 'current' : earlier,
      ...(origin && {
        origin: { replaces: origin.replaces, source: { ...origin.source }, restoredAt: origin.restoredAt },
      }),
      restorePoints: points.filter(({ cluster }) => cluster === name).length,
    };
    return { fingerprint, report, problems: damage ? [{ ...damage, state: 'damaged' }] : [] };
  });
}

const STATES = {
  current: 'CURRENT',
  replaced: 'replaced by a restore',
  separate: 'has its own configuration and retention',
} as const;

/**
 * Prints each branch under a heading. A cluster that was never restored has one branch, which needs no
 * heading.
 */
export function branchesText<T extends BranchReport>(
  branches: readonly T[],
  describe: (branch: T) => readonly string[],
): string[] {
  if (branches.length === 1) return branches.flatMap(describe);
  const current = branches.find(({ state }) => state === 'current');
  const successor = branches.findLast(({ origin }) => origin?.replaces === current?.fingerprint);
  return listOf(
    ...branches.flatMap((branch, index) => [
      ...(index === 0 ? [] : ['']),
      `Branch ${branch.fingerprint} (${STATES[branch.state]})`,
      ...[...originText(branch), ...describe(branch)].map((text) => text.replace(/^/gm, '  ')),
    ]),
    successor &&
      `\nThe configuration names branch ${current?.fingerprint}, ` +
        `from which a restore made branch ${successor.fingerprint}. ` +
        `If that restore replaced this cluster, set \`cluster.fingerprint\` to ${successor.fingerprint}.`,
  );
}

function originText({ origin }: BranchReport): string[] {
  if (origin === undefined) return [];
  const { source, restoredAt } = origin;
  return [
    `Began at ${momentText(restoredAt)}, ` +
      `with a restore of branch ${source.fingerprint} to ${momentText(source.at)}.`,
  ];
}
