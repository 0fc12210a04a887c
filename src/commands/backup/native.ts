import type { Output } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { ignorePortError } from '../../core/errors.ts';
import { type LogId, logId } from '../../core/ids.ts';
import { formatTime } from '../../core/moment.ts';
import { describeLogGaps } from '../../core/native/restorePoint.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { listOf, logsText, momentText, plural, ranges, truncateLines } from '../../core/text.ts';
import { extendLocks } from '../../engines/clusters/locks.ts';
import { FollowerRetention } from '../../engines/clusters/retention.ts';
import { recordMembers } from '../../engines/metastore/memberList/recorded.ts';
import { type RecordedMoment, recordMoment } from '../../engines/native/archive/recordMoment.ts';
import { backupNow } from '../../engines/native/backup/backupChains.ts';
import { backupData, type LogDataBackup } from '../../engines/native/backup/backupData.ts';
import { preparePointBackup } from '../../engines/native/backup/repairData.ts';
import { type Connection, requireRepository } from '../../engines/native/connection.ts';
import { assertCurrent } from '../../engines/native/registers/currentRegister.ts';
import { observeRestore } from '../../engines/native/restore/observeRestore.ts';
import {
  type Declaration,
  declareProduction,
  prepareRestoredBackup,
} from '../../engines/native/restore/recordRestore.ts';
import { byLogs } from '../../plans/text.ts';
import { recordStopOfAllMoments } from '../../repository/native/moments/retention.ts';
import { silentReporter } from '../../system/ports.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import { STOPPED, saveData } from './dataStep.ts';
import type { BackupResult } from './results.ts';

/** A single backup of a native cluster. */
export async function backupNative(
  app: App,
  connection: Connection,
  options: Options<'backup'>,
): Promise<ExitCode> {
  await prepareRestoredBackup(requireRepository(connection));
  if (!options.flag('asProduction')) refuseIfRestoring(await observeRestore(connection.cluster));
  const selected = options.list('log').map(logId);
  const chains = await orInterrupted(app, backupChains(app, connection, selected));
  const production = options.flag('asProduction') ? await declareProduction(connection.cluster) : undefined;
  // Entries are copied after the chains, because a restore finds them only through a chain that names their
  // segment.
  const logIds = chains.logs.map((log) => logId(log.logId));
  const { data, moment } = options.flag('data')
    ? await saveData(app, backupEntries(app, connection, { logIds, isWhole: selected.length === 0 }))
    : {};
  await orInterrupted(app, extendLocks(connection));
  const ok = chains.ok && (data ?? []).every(({ outcome }) => outcome === 'done') && moment?.at !== null;
  const isStopped = options.flag('stopFollowing');
  if (isStopped) await recordStopOfAllMoments(requireRepository(connection).archive);
  const result = { ...chains, ok, ...omitUndefined({ data, moment, production }) };
  app.out.result(result, () =>
    listOf(
      chainText(result),
      data === undefined ? 'No entry was saved, because of --no-data.' : dataText(app.out, data),
      moment ? momentLine(moment) : data !== undefined && selected.length > 0 && WITHOUT_MOMENT,
      isStopped && STOPPED,
      production && productionText(production),
    ).join('\n'),
  );
  return ok ? EXIT.done : EXIT.attention;
}

async function backupChains(app: App, connection: Connection, logs: readonly LogId[]): Promise<BackupResult> {
  const stage = app.reporter.stage('backing up the chains');
  const selected = logs.length === 0 ? {} : { logs };
  // If a stale register were backed up as the newest, it would hide later versions from the next recovery.
  await assertCurrent(connection.cluster, selected);
  const deps = requireRepository(connection);
  const text = await app.readText(connection.config.file);
  const result = await backupNow(deps, {
    ...selected,
    config: await recordMembers(connection.config, text, () => deps.snapshots.loadConfig()),
  });
  stage.done(plural(result.logs.length, 'log'));
  return result;
}

async function backupEntries(
  app: App,
  connection: Connection,
  { logIds, isWhole }: { readonly logIds: readonly LogId[]; readonly isWhole: boolean },
): Promise<Pick<BackupResult, 'data' | 'moment'>> {
  const cluster = requireRepository(connection);
  const data = await backupData(await preparePointBackup(cluster, 'requested'), logIds);
  if (!isWhole || logIds.length === 0) return { data };
  const stage = app.reporter.stage('recording a moment of all logs');
  const deps = { cluster, archive: cluster.archive, writtenBy: `vlog-dr ${app.version}` };
  const [moment] = await Promise.all([recordMoment(deps, data), storeRetention(connection)]);
  if (moment.at === null) stage.failed('not recorded');
  else stage.done(momentText(moment.at));
  return { data, moment };
}

/** Without a stored retention, `backups prune` would keep every moment, and the entries that they need. */
async function storeRetention(connection: Connection): Promise<void> {
  const { archive, metaStore, clock, clusterId } = requireRepository(connection);
  const lockedDays = connection.config.repository?.retention?.days;
  const deps = { repository: archive.repository, metaStore, clock, reporter: silentReporter, lockedDays };
  await ignorePortError(() => new FollowerRetention(deps, {}).read(clusterId));
}

const WITHOUT_MOMENT =
  '`restore --to latest` does not include this backup, because it restores all logs to one moment. ' +
  'Run `vlog-dr backup` without --log to record one.';

function momentLine({ at, problem, incomplete }: RecordedMoment): string {
  if (at !== null) return `This backup restores all logs to ${formatTime(at)}.`;
  const instead = incomplete
    ? ` The other logs can be restored to this moment, with --accept-loss for ${logsText(incomplete)}.`
    : '';
  return `NO COMPLETE MOMENT was recorded, so \`restore --to latest\` does not include this backup. ${problem}${instead}`;
}

function productionText({ copies, replaced }: Declaration): string {
  return [
    'This cluster is production, so `restore --to latest` selects its backups.',
    ...copies.map((id) => `Cluster ${id} had replaced it, and is now a copy.`),
    ...replaced.map((id) => `It now replaces cluster ${id}, whose backups expire with its retention.`),
  ].join('\n');
}

/** Logs with the same outcome share a line, so that a refused log stands out even among a thousand. */
function chainText({ logs, repository }: BackupResult): string {
  const refused = logs.filter(({ problem }) => problem !== undefined);
  const retained = logs.filter(({ problem }) => problem === undefined);
  return [
    ...truncateLines(refused.map(({ logId, problem }) => `Log ${logId}: NOT BACKED UP. ${problem?.message}`)),
    ...byLogs(retained.map((log) => ({ logId: log.logId, text: savedText(log) }))),
    `in ${repository}`,
  ].join('\n');
}

function savedText({ outcome, added, gaps }: BackupResult['logs'][number]): string {
  return listOf(
    outcome === 'there' ? 'the backup of the chain is up to date' : 'backed up',
    added.length > 0 && `${added.length} older versions added`,
    gaps.length > 0 && `these versions no longer exist anywhere: ${gaps.join(', ')}`,
  ).join('; ');
}

function dataText(out: Output, data: readonly LogDataBackup[]): string {
  const rows = data.map((log) => [
    log.logId,
    log.upTo === null ? 'nothing' : `${log.from} to ${log.upTo}`,
    `${log.whole} of ${log.segments}`,
    `${log.sentObjects} (${log.sentBytes} bytes)`,
    log.missing.length === 0
      ? (log.problem?.message ?? '')
      : `missing: ${ranges(log.missing)}. ${log.problem?.message ?? ''}`,
  ]);
  const table = out.table(['log', 'entries', 'complete segments', 'objects sent', ''], rows);
  return [table, ...truncateLines(describeLogGaps(data))].join('\n');
}
