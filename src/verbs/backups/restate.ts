import type { Cli } from '../../cli/app.ts';
import { type Options } from '../../cli/options.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { listVersions } from '../../core/registerSet.ts';
import { listOf, momentText } from '../../core/text.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import type { BackupsVerifyResult } from '../../engines/native/verifyBackups.ts';
import {
  type ArchiveReport,
  describeArchive,
  describeGaps,
  toProblemReport,
} from '../../engines/restate/archive/summary.ts';
import type { BranchReport } from '../../engines/restate/backup/branchReport.ts';
import { truncateLines } from '../../plans/text.ts';
import type { ArchiveProblem } from '../../repository/restate/records/format.ts';
import { RecordArchive } from '../../repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../repository/restate/records/verify.ts';
import { idOf, type SetBackups } from '../../repository/restate/registerSets.ts';
import { readRetention } from '../../repository/retentionPolicy.ts';
import { mapAhead, TaskPool } from '../../system/concurrency.ts';
import { branchesText, type FoundBranch, findBranches, findCurrentBranch, openBranches } from './branches.ts';
import type { BackupsListResult } from './results.ts';

const SETS_AT_A_TIME = 16;

/** The lines that `backups list` and `backups verify` print about the record archive. */
export function archiveText(
  report: Pick<ArchiveReport, 'restorable' | 'problems'> & Partial<ArchiveReport>,
  branch: BranchReport['state'] = 'current',
): string[] {
  const { histories = [], restorable, problems, checkedAt } = report;
  const checked = checkedAt === undefined ? '' : `, checked at ${momentText(checkedAt)}`;
  const ranges = restorable.map(
    ({ from, until }) => `Restorable: any moment from ${momentText(from)} to ${momentText(until)}${checked}`,
  );
  const breaks = histories.flatMap(({ reason, startedAt, gaps }) => {
    if (reason === 'first') return [];
    const why = reason === 'gap' ? describeGaps(gaps) : 'A recovery or a restore changed the logs.';
    return [`New history at ${momentText(startedAt)}. ${why}`];
  });
  if (ranges.length === 0)
    ranges.push(
      'No time range is restorable.' +
        `${branch === 'current' ? ' `vlog-dr backup --follow --data` creates one.' : ''}`,
    );
  return [
    ...ranges,
    ...truncateLines(breaks),
    ...truncateLines(problems.map(({ key, state, problem }) => `${state.toUpperCase()} ${key}: ${problem}`)),
  ];
}

/**
 * `backups verify` on Restate: checks the register sets, the restore points, the bases and the record
 * archive.
 */
export async function verifyRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options<'backups verify'>,
): Promise<ExitCode> {
  if (options.texts('log').length > 0)
    throw usageError('On Restate, all logs are verified together. Omit --log.');
  const deps = openBranches(connection);
  const { backups } = deps;
  const branches: VerifiedBranch[] = [];
  for (const branch of await findBranches(deps, await findCurrentBranch(deps)))
    branches.push(await verifyBranch(backups, branch, options.flag('data')));
  const registerSets = sumBy(branches, (branch) => branch.registerSets);
  const problems = branches.flatMap((branch) => branch.problems);
  const current = branches.find(({ state }) => state === 'current');
  const restate = { registerSets, restorable: current?.restorable ?? [], problems, branches };
  const ok = (current?.registerSets ?? 0) > 0 && problems.length === 0;
  const result: BackupsVerifyResult = { ok, repository: backups.repository.url, logs: [], restate };
  const depth = !options.flag('data') && 'Snapshots and records were listed, not read. --data reads them.';
  const describe = (branch: VerifiedBranch): string[] => [
    `${branch.registerSets} register sets, ${branch.problems.length} problems`,
    ...archiveText({ ...branch, checkedAt: app.clock.now() }, branch.state),
  ];
  app.out.result(result, () => listOf(...branchesText(branches, describe), depth).join('\n'));
  return ok ? EXIT.done : EXIT.attention;
}

type VerifiedBranch = NonNullable<NonNullable<BackupsVerifyResult['restate']>['branches']>[number];

async function verifyBranch(
  backups: SetBackups,
  { fingerprint, report, problems: ofOrigin }: FoundBranch,
  isDeep: boolean,
): Promise<VerifiedBranch> {
  const refs = await backups.list(fingerprint);
  const sets = await TaskPool.each(refs, SETS_AT_A_TIME, async (ref): Promise<ArchiveProblem[]> => {
    const item = await backups.read(ref);
    return 'problem' in item ? [{ key: ref.key, state: 'damaged', problem: item.problem }] : [];
  });
  const { damage } = await readRetention(backups.repository, [String(fingerprint)]);
  const ofRetention: ArchiveProblem[] = damage ? [{ ...damage, state: 'damaged' }] : [];
  const verdict = await verifyArchive(new RecordArchive(backups.repository, fingerprint), isDeep);
  return {
    ...report,
    registerSets: refs.length,
    restorable: [...verdict.restorable],
    problems: [...ofOrigin, ...ofRetention, ...sets.flat(), ...verdict.problems].map(toProblemReport),
  };
}

/** Lists the backups oldest first, including damaged ones. */
export async function listSets(
  backups: SetBackups,
  fingerprint: bigint,
  now: number,
): Promise<BackupsListResult> {
  const snapshots: BackupsListResult['snapshots'] = [];
  for await (const item of mapAhead(await backups.list(fingerprint), SETS_AT_A_TIME, (ref) =>
    backups.read(ref),
  )) {
    const { ref } = item;
    const head = { id: idOf(ref.key), takenAt: ref.takenAt, source: ref.source };
    snapshots.push(
      'problem' in item
        ? { ...head, state: 'damaged', problem: item.problem }
        : { ...head, state: 'sound', registers: listVersions(item.document.set) },
    );
  }
  const archive = await describeArchive(new RecordArchive(backups.repository, fingerprint));
  return {
    repository: backups.repository.url,
    fingerprint: String(fingerprint),
    snapshots,
    fences: [],
    configSavedAt: null,
    ...(archive && { archive: { ...archive, checkedAt: now } }),
  };
}
