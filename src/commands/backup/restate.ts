import type { Options } from '../../cli/options.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { formatTime } from '../../core/moment.ts';
import { describeGaps } from '../../core/restate/restore/archiveReport.ts';
import { inflect, listOf, momentText, plural } from '../../core/text.ts';
import { extendLocks } from '../../engines/clusters/locks.ts';
import { backupRecords, type RecordsBackup } from '../../engines/restate/backup/backupRecords.ts';
import { logsIn, saveSet, takeSet } from '../../engines/restate/backup/registerSets.ts';
import { type RestateConnection, requireBackups } from '../../engines/restate/connection.ts';
import { assertNotReplaced } from '../../engines/restate/moments/lineage/replacement.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import { STOPPED, saveData } from './dataStep.ts';
import type { BackupResult } from './results.ts';

/** A single backup of a Restate cluster: all registers as one set, and then the records. */
export async function backupRestate(
  app: App,
  connection: RestateConnection,
  options: Options<'backup'>,
): Promise<ExitCode> {
  options.refuse(['log'], 'does not apply to Restate, which keeps the chains of all logs in one register');
  await assertNotReplaced(connection);
  const stage = app.reporter.stage('backing up the registers');
  const context = { ...requireBackups(connection), signal: app.signal };
  const taken = await takeSet(context.cluster, context.expected);
  const registers = await saveSet(context, taken);
  const { id, outcome, because, versions, source } = registers;
  const rows = Object.entries(versions).map(([key, version]) => [key, String(version)]);
  stage.done(plural(rows.length, 'register'));
  const stopFollowing = options.flag('stopFollowing');
  const records = options.flag('data')
    ? await saveData(app, backupRecords(context, { stopFollowing }))
    : undefined;
  await orInterrupted(app, extendLocks(connection));
  const result: BackupResult = {
    ok: source === 'store' && records?.problem === undefined && (records?.gaps.length ?? 0) === 0,
    repository: context.repository.url,
    repositoryId: null,
    config: 'none',
    registers,
    logs: logsIn(taken.set).map((log) => ({ ...log, outcome, added: [], gaps: [] })),
    ...(records && { records }),
  };
  app.out.result(result, () =>
    listOf(
      app.out.table(['register', 'version'], rows),
      `${id} ${outcome === 'there' ? 'already existed' : 'was written'} in ${result.repository}`,
      because !== undefined &&
        `TAKEN FROM THE NODES' CACHES, because ${because}. Registers that no node caches are missing.`,
      records ? recordsText(records) : 'No record was saved, because of --no-data.',
      stopFollowing && STOPPED,
    ).join('\n'),
  );
  return result.ok ? EXIT.done : EXIT.attention;
}

function recordsText({ sentRecords, completeUntil, gaps, base, problem }: RecordsBackup): string {
  return listOf(
    `${plural(sentRecords, 'new record')} ${inflect(sentRecords, 'was', 'were')} archived. The archive is complete until ${formatTime(completeUntil)}.`,
    base === null
      ? 'These records CANNOT BE RESTORED, because no base precedes them.'
      : `A restore starts from the base of ${momentText(base.at)}.`,
    gaps.length > 0 && `GAP: ${describeGaps(gaps)}`,
    problem !== undefined && `NO NEW BASE: ${problem}`,
  ).join('\n');
}
