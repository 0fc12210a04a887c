import type { Command, Output } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { logId } from '../../core/ids.ts';
import { describeLogGaps } from '../../core/native/restorePoint.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { describeGaps } from '../../core/restate/restore/archiveReport.ts';
import { inflect, listOf, momentText, plural, ranges, truncateLines } from '../../core/text.ts';
import { extendLocks } from '../../engines/clusters/locks.ts';
import { recordMembers } from '../../engines/metastore/memberList/recorded.ts';
import { backupNow } from '../../engines/native/backup/backupChains.ts';
import { backupData, type LogDataBackup } from '../../engines/native/backup/backupData.ts';
import { prepareDataBackup } from '../../engines/native/backup/repairData.ts';
import type { Connection } from '../../engines/native/connection.ts';
import { requireRepository } from '../../engines/native/connection.ts';
import { assertCurrent } from '../../engines/native/registers/currentRegister.ts';
import { observeRestore } from '../../engines/native/restore/observeRestore.ts';
import type { Declaration } from '../../engines/native/restore/recordRestore.ts';
import { declareProduction, prepareRestoredBackup } from '../../engines/native/restore/recordRestore.ts';
import { backupRecords, type RecordsBackup } from '../../engines/restate/backup/backupRecords.ts';
import { logsIn, saveSet, takeSet } from '../../engines/restate/backup/registerSets.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { requireBackups } from '../../engines/restate/connection.ts';
import { assertNotReplaced } from '../../engines/restate/moments/lineage/replacement.ts';
import { byLogs } from '../../plans/text.ts';
import { recordStopOfAllMoments } from '../../repository/native/moments/retention.ts';
import { orInterrupted } from '../../system/retry.ts';
import type { App } from '../shared/app.ts';
import { follow } from './follow.ts';
import type { BackupResult } from './results.ts';

const STOPPED = '\nThe archive is no longer expected to keep up, until a follower runs again.';

/** The options that require `--follow`. */
const OF_FOLLOW = [
  'checkEvery',
  'assessEvery',
  'metricsPort',
  'metricsHost',
  'heartbeatUrl',
  'webhookFile',
  'restorePoints',
  'keepPoints',
  'retention',
  'verifyEvery',
  'verifyBudget',
  'testRestore',
  'testRestoreCheck',
] as const;

/**
 * `backup`: snapshots every chain and saves the configuration. `--data` also copies the entries. For
 * `--follow`, see `follow`.
 */
export const backupCommand: Command<App, 'backup'> = async (app, _, options) => {
  const isFollow = options.flag('follow');
  if (!isFollow && options.has(...OF_FOLLOW))
    throw usageError(
      'The options for checks, metrics, heartbeats, webhooks, ' +
        'test restores and regular restore points require --follow.',
    );
  const connection = await app.connectAny({ create: true });
  if (options.flag('stopFollowing') && (isFollow || !options.flag('data')))
    throw usageError('--stop-following requires --data, and excludes --follow.');
  if (isFollow) options.refuse(['asProduction'], 'cannot be combined with --follow');
  if (isFollow) return await follow(app, connection, options);
  if (connection.engine === 'restate') return await backupRegisters(app, connection, options);
  await prepareRestoredBackup(requireRepository(connection));
  if (!options.flag('asProduction')) refuseIfRestoring(await observeRestore(connection.cluster));
  const chains = await orInterrupted(app, backupChains(app, connection, options));
  const production = options.flag('asProduction') ? await declareProduction(connection.cluster) : undefined;
  // Entries are copied after the chains, because a restore finds them only through a chain that names their
  // segment.
  const logIds = chains.logs.map((log) => logId(log.logId));
  const data = options.flag('data')
    ? await orInterrupted(
        app,
        prepareDataBackup(requireRepository(connection)).then((deps) => backupData(deps, logIds)),
      )
    : undefined;
  await orInterrupted(app, extendLocks(connection));
  const ok = chains.ok && (data ?? []).every(({ outcome }) => outcome === 'done');
  const isStopped = options.flag('stopFollowing');
  if (isStopped) await recordStopOfAllMoments(requireRepository(connection).archive);
  const result = { ...chains, ok, ...omitUndefined({ data, production }) };
  app.out.result(
    result,
    () =>
      `${chainText(result)}${data ? dataText(app.out, data) : ''}${isStopped ? STOPPED : ''}${production ? productionText(production) : ''}`,
  );
  return ok ? EXIT.done : EXIT.attention;
};

function productionText({ copies, replaced }: Declaration): string {
  return [
    '\nThis cluster is production, so `restore --to latest` selects its backups.',
    ...copies.map((id) => `Cluster ${id} had replaced it, and is now a copy.`),
    ...replaced.map((id) => `It now replaces cluster ${id}, whose backups expire with its retention.`),
  ].join('\n');
}

/** Backs up all registers of a Restate cluster as one set. */
async function backupRegisters(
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
    ? await orInterrupted(app, backupRecords(context, { stopFollowing }))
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
  const from =
    because === undefined
      ? ''
      : `\nTAKEN FROM THE NODES' CACHES, because ${because}. Registers that no node caches are missing.`;
  const fate = outcome === 'there' ? 'already existed' : 'was written';
  const text = `${id} ${fate} in ${result.repository}${from}`;
  const stopped = stopFollowing ? STOPPED : '';
  app.out.result(
    result,
    () =>
      `${app.out.table(['register', 'version'], rows)}\n${text}` +
      `${records ? recordsText(records) : ''}${stopped}`,
  );
  return result.ok ? EXIT.done : EXIT.attention;
}

function recordsText({ sentRecords, completeUntil, gaps, base, problem }: RecordsBackup): string {
  return listOf(
    `\n${plural(sentRecords, 'new record')} ${inflect(sentRecords, 'was', 'were')} archived. The archive is complete until ${momentText(completeUntil)}.`,
    base !== null && `A restore starts from the base of ${momentText(base.at)}.`,
    gaps.length > 0 && `GAP: ${describeGaps(gaps)}`,
    problem !== undefined && `NO NEW BASE: ${problem}`,
  ).join('\n');
}

async function backupChains(
  app: App,
  connection: Connection,
  options: Options<'backup'>,
): Promise<BackupResult> {
  const logs = options.list('log').map(logId);
  const stage = app.reporter.stage('backing up the chains');
  // If a stale register were backed up as the newest, it would hide later versions from the next recovery.
  await assertCurrent(connection.cluster, logs.length === 0 ? {} : { logs });
  const deps = requireRepository(connection);
  const text = await app.readText(connection.config.file);
  const result = await backupNow(deps, {
    ...(logs.length === 0 ? {} : { logs }),
    config: await recordMembers(connection.config, text, () => deps.snapshots.loadConfig()),
  });
  stage.done(plural(result.logs.length, 'log'));
  return result;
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
  return ['', table, ...truncateLines(describeLogGaps(data))].join('\n');
}
