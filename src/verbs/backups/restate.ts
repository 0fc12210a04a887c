import { type Cli, confirmApply } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { momentText } from '../../cli/text.ts';
import { sameCommand } from '../../cli/typed.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { setBackupDeps } from '../../engines/backups.ts';
import type { RestateConnection } from '../../engines/connection.ts';
import type { BackupsVerifyResult } from '../../engines/native/verifyBackups.ts';
import { type ArchiveReport, describeGaps, toProblemReport } from '../../engines/restate/archive/summary.ts';
import { theOnlyCluster } from '../../engines/restate/backup.ts';
import { truncateLines } from '../../plans/text.ts';
import { Bases } from '../../repository/restateBases/Bases.ts';
import { SETS_KEPT } from '../../repository/restateRecords/expiredSets.ts';
import type { ArchiveProblem } from '../../repository/restateRecords/format.ts';
import { applyArchivePrune, planArchivePrune } from '../../repository/restateRecords/prune.ts';
import { RecordArchive } from '../../repository/restateRecords/RecordArchive.ts';
import { verifyArchive } from '../../repository/restateRecords/verify.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { BackupsPruneResult } from '../backup/results.ts';

const DAY_MS = 86_400_000;
const SETS_AT_A_TIME = 16;

/** The lines that `backups list` and `backups verify` print about the record archive. */
export function archiveText({
  histories = [],
  restorable,
  problems,
  checkedAt,
}: Pick<ArchiveReport, 'restorable' | 'problems'> & Partial<ArchiveReport>): string[] {
  const checked = checkedAt === undefined ? '' : `, checked at ${momentText(checkedAt)}`;
  const ranges = restorable.map(
    ({ from, until }) => `Restorable: any moment from ${momentText(from)} to ${momentText(until)}${checked}`,
  );
  const breaks = histories.flatMap(({ reason, startedAt, gaps }) => {
    if (reason === 'first') return [];
    const why = reason === 'gap' ? describeGaps(gaps) : 'A recovery or a restore changed the logs.';
    return [`New history at ${momentText(startedAt)}. ${why}`];
  });
  return [
    ...(ranges.length > 0
      ? ranges
      : ['No time range is restorable. `vlog-dr backup --follow --data` creates one.']),
    ...truncateLines(breaks),
    ...truncateLines(problems.map(({ key, state, problem }) => `${state.toUpperCase()} ${key}: ${problem}`)),
  ];
}

/** `backups verify` on Restate: checks the register sets, the restore points, the bases and the record archive. */
export async function verifyRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options,
): Promise<ExitCode> {
  if (options.texts('log').length > 0)
    throw usageError('On Restate, all logs are verified together. Omit --log.');
  const { backups } = setBackupDeps(connection);
  const archive = await openArchive(connection);
  const refs = await backups.list(archive.fingerprint);
  const sets = await TaskPool.each(refs, SETS_AT_A_TIME, async (ref): Promise<ArchiveProblem[]> => {
    const item = await backups.read(ref);
    return 'problem' in item ? [{ key: ref.key, state: 'damaged', problem: item.problem }] : [];
  });
  const verdict = await verifyArchive(archive, options.flag('data'));
  const problems = [...sets.flat(), ...verdict.problems].map(toProblemReport);
  const restate = { registerSets: refs.length, restorable: [...verdict.restorable], problems };
  const ok = refs.length > 0 && problems.length === 0;
  const result: BackupsVerifyResult = { ok, repository: backups.repository.url, logs: [], restate };
  const depth = options.flag('data')
    ? []
    : ['Snapshots and records were listed, not read. --data reads them.'];
  app.out.result(result, () =>
    [
      `${refs.length} register sets, ${problems.length} problems`,
      ...archiveText({ ...restate, checkedAt: app.clock.now() }),
      ...depth,
    ].join('\n'),
  );
  return ok ? EXIT.done : EXIT.attention;
}

/** `backups prune` on Restate: deletes the bases, records and register sets that no restore point and no retained moment needs. */
export async function pruneRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options,
): Promise<ExitCode> {
  const archive = await openArchive(connection);
  const now = app.clock.now();
  const plan = await planArchivePrune(archive, {
    keepFrom: await chooseKeepFrom(archive, options, now),
    now,
    lockedDays: connection.config.repository?.retention?.days,
    sets: {
      backups: setBackupDeps(connection).backups,
      keep: options.count('keep', 1) ?? SETS_KEPT,
      keepFrom: now - (options.count('olderThan') ?? 0) * DAY_MS,
    },
  });
  const bases = new Bases(archive.repository, archive.fingerprint);
  const keys = [
    ...plan.bases.map(({ key }) => key),
    ...plan.orphans.map((digest) => bases.chunkKey(digest)),
    ...plan.histories.flatMap(({ keys, isExpired, number }) => [
      ...keys,
      ...(isExpired ? [archive.keys(number).checkpoint(0)] : []),
    ]),
    ...plan.sets,
  ];
  const objects = sumBy(plan.histories, (history) => history.keys.length);
  const summary = `${plan.bases.length} bases, ${plan.orphans.length} unused chunks, ${plan.sets.length} register sets and ${objects} objects of the record archive`;
  const applied = options.flag('confirm') && keys.length > 0;
  if (applied) await confirmApply(app, connection.config.cluster, `${summary} will be deleted permanently.`);
  const result: BackupsPruneResult = {
    applied,
    repository: archive.repository.url,
    logs: [],
    restate: {
      bases: plan.bases.map(({ id }) => id),
      histories: plan.histories.filter(({ isExpired }) => isExpired).map(({ number }) => number),
      deleted: applied ? await applyArchivePrune(archive, plan) : keys,
      ...(plan.skipped !== undefined && { skipped: plan.skipped }),
    },
  };
  const text = (): string => {
    if (plan.skipped !== undefined) return `Nothing was deleted: ${plan.skipped}`;
    if (keys.length === 0) return 'There is nothing to delete.';
    return applied ? `Deleted ${summary}.` : `${summary} can be deleted. Nothing was deleted.`;
  };
  app.out.result(
    result,
    text,
    applied || keys.length === 0 ? undefined : sameCommand(app.typed, '--confirm'),
  );
  return plan.skipped === undefined ? EXIT.done : EXIT.attention;
}

/** Without either option, every restorable moment is kept. With both, a moment is kept if either of them keeps it. */
async function chooseKeepFrom(archive: RecordArchive, options: Options, now: number): Promise<number> {
  const [days, keep] = [options.count('olderThan'), options.count('keep', 1)];
  if (days === undefined && keep === undefined) return 0;
  const bases = keep === undefined ? [] : await new Bases(archive.repository, archive.fingerprint).list();
  const byCount = keep === undefined ? now : (bases.at(-keep)?.at ?? 0);
  return Math.min(byCount, now - (days ?? 0) * DAY_MS);
}

async function openArchive(connection: RestateConnection): Promise<RecordArchive> {
  const { backups, expected } = setBackupDeps(connection);
  return new RecordArchive(backups.repository, expected.fingerprint ?? (await theOnlyCluster(backups)));
}
