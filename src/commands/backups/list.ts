import type { Cli, Command } from '../../cli/app.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { logId } from '../../core/ids.ts';
import { describeGeneration } from '../../core/native/generation.ts';
import { versionsText } from '../../core/restate/text.ts';
import { momentText } from '../../core/text.ts';
import { readStoredRetention } from '../../engines/clusters/retention.ts';
import type { BackupsListResult } from '../../engines/common/backupReports.ts';
import {
  diffBackups,
  findSources,
  listBackups,
  showBackup,
} from '../../engines/native/backup/listBackups.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import {
  findBranches,
  findCurrentBranch,
  listNeededSets,
  listSets,
  openBranches,
} from '../../engines/restate/backup/branches.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { withFollowedCatalogue } from '../../repository/native/catalogue/followed.ts';
import { reportArchive } from '../../repository/native/moments/check.ts';
import type { App } from '../shared/app.ts';
import { archiveText, branchesText, retentionText, sourcesText } from './text.ts';

/** `backups list`: lists every snapshot of this cluster in the repository. */
export const backupsListCommand: Command<App, 'backups list'> = async (app, _, options) => {
  const logs = options.list('log').map(logId);
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await listRestate(app, connection);
  const deps = requireRepository(connection);
  const selected = logs.length === 0 ? {} : { logs };
  const listing = await listBackups(deps, selected);
  const { clusterId } = connection.cluster;
  const stored = await readStoredRetention(deps.snapshots.repository, clusterId);
  const repository = withFollowedCatalogue(deps.archive.repository, app.clock);
  const sources: NonNullable<BackupsListResult['sources']> = [];
  for (const source of await findSources(connection))
    sources.push({
      ...source.report,
      snapshots: (await listBackups(source.deps, selected)).snapshots,
      ...(await reportArchive({ repository, clusterId: source.clusterId })),
    });
  const result: BackupsListResult = {
    ...listing,
    ...(await reportArchive({ repository, clusterId })),
    retention: stored.policy,
    ...(sources.length > 0 && { sources }),
  };
  const describe = (cluster: Listing): string =>
    [
      cluster.snapshots.length === 0
        ? `${result.repository} holds no snapshot of this cluster.`
        : snapshotTable(app, cluster, 'segments'),
      ...(cluster.archive ? archiveText(cluster.archive, cluster === result ? 'current' : 'replaced') : []),
    ].join('\n');
  app.out.result(result, () => {
    const fences = result.fences.map(
      ({ logId: log, recovery }) => `log ${log} was fenced by recovery ${describeGeneration(recovery)}`,
    );
    const text = [describe(result), ...fences, ...retentionText(stored)].join('\n');
    return sourcesText({ clusterId, text }, sources, describe);
  });
  return [result, ...sources].some(isDamaged) || stored.damage !== undefined ? EXIT.attention : EXIT.done;
};

async function listRestate(app: Cli, connection: RestateConnection): Promise<ExitCode> {
  const deps = openBranches(await followReplacements(connection));
  const current = await findCurrentBranch(deps);
  const list = (fingerprint: bigint) => listSets(deps.backups, fingerprint, app.clock.now());
  const own = await list(current);
  const found = await findBranches(deps, current);
  const branches: NonNullable<BackupsListResult['branches']> = [];
  for (const { fingerprint, report } of found) {
    const { snapshots, archive } = fingerprint === current ? own : await list(fingerprint);
    branches.push({ ...report, snapshots, ...(archive && { archive }) });
  }
  const stored = await readStoredRetention(deps.backups.repository, String(current));
  const problems = found.flatMap((branch) => branch.problems);
  const describe = (branch: (typeof branches)[number]): string[] => {
    const { snapshots, archive, restorePoints, state } = branch;
    return [
      snapshots.length === 0
        ? `${own.repository} holds no snapshot of this ${branches.length > 1 ? 'branch' : 'cluster'}.`
        : snapshotTable(app, branch, 'registers'),
      ...(archive === undefined ? [] : archiveText(archive, state)),
      ...(restorePoints === 0 ? [] : [`Restore points: ${restorePoints}`]),
    ];
  };
  const result: BackupsListResult = { ...own, retention: stored.policy, branches };
  app.out.result(result, () =>
    [
      ...branchesText(branches, describe),
      ...problems.map(({ key, problem }) => `DAMAGED ${key}: ${problem}`),
      ...retentionText(stored),
    ].join('\n'),
  );
  const needed = branches.map((branch) => ({ ...branch, snapshots: listNeededSets(branch.snapshots) }));
  const isIntact = !needed.some(isDamaged) && problems.length === 0 && stored.damage === undefined;
  return isIntact ? EXIT.done : EXIT.attention;
}

type Listing = Pick<BackupsListResult, 'snapshots' | 'archive'>;

function isDamaged({ snapshots, archive }: Listing): boolean {
  return snapshots.some(({ state }) => state === 'damaged') || (archive?.problems.length ?? 0) > 0;
}

function snapshotTable({ out }: Cli, { snapshots }: Listing, contents: 'registers' | 'segments'): string {
  const rows = snapshots.map((one) => [
    one.id,
    one.takenAt === undefined ? '' : momentText(one.takenAt),
    versionsText(one.registers ?? {}) || String(one.segments ?? ''),
    one.state === 'sound' ? 'ok' : `DAMAGED: ${one.problem ?? ''}`,
  ]);
  return out.table(['snapshot', 'taken', contents, ''], rows);
}

/** `backups show ID`: one snapshot as it is stored, its digest checked. */
export const backupsShowCommand: Command<App> = async (app, [id = '']) => {
  const result = await showBackup(requireRepository(await app.connect()), id);
  app.out.result(result, () => JSON.stringify(result.document, undefined, 2));
  return EXIT.done;
};

/** `backups diff FROM TO`: what changed in the chain between two snapshots. */
export const backupsDiffCommand: Command<App> = async (app, [from = '', to = '']) => {
  const result = await diffBackups(requireRepository(await app.connect()), { from, to });
  app.out.result(result, () =>
    result.changes.length === 0
      ? `${result.from} and ${result.to} hold the same chain.`
      : result.changes.map(({ message }) => message).join('\n'),
  );
  return EXIT.done;
};
