import type { Command, Output } from '../../cli/app.ts';
import { orInterrupted } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { Chain, RegisterState } from '../../core/chain.ts';
import { registerState } from '../../core/chain.ts';
import type { ExitCode } from '../../core/errorCatalogue.ts';
import { EXIT } from '../../core/errorCatalogue.ts';
import { DrError, NOTHING_WRITTEN, usageError } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { logId } from '../../core/ids.ts';
import { describeGaps } from '../../core/restate/archiveReport.ts';
import { listOf, momentText, ranges, truncateLines } from '../../core/text.ts';
import type { BackupDeps } from '../../engines/backups.ts';
import { backupDeps, dataDeps, requireBackups } from '../../engines/backups.ts';
import type { Connection, RestateConnection } from '../../engines/connection.ts';
import { extendLocks } from '../../engines/locks.ts';
import type { LogDataBackup } from '../../engines/native/backupData.ts';
import { backupData } from '../../engines/native/backupData.ts';
import { assertCurrent } from '../../engines/native/currentRegister.ts';
import { PastVersions, saveBeside, versionsInHistory } from '../../engines/native/follow/versions.ts';
import { ownRepository, toRequirement } from '../../engines/native/ownRepository.ts';
import { prepareDataBackup } from '../../engines/native/repairData.ts';
import { byLogs } from '../../plans/text.ts';
import { describeRef } from '../../repository/native/snapshots/read.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { BackupApp } from './follow.ts';
import { follow } from './follow.ts';
import { backupSet } from './restate.ts';
import { backupRecords } from './restateData.ts';
import type { BackupResult } from './results.ts';

/** S3 has high latency but handles concurrent requests well. */
const LOGS_AT_A_TIME = 16;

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
  'keepPointsFor',
  'verifyEvery',
  'verifyBudget',
  'testRestore',
  'testRestoreCheck',
] as const;

/**
 * `backup`: snapshots every chain and saves the configuration. `--data` also copies the entries. For
 * `--follow`, see `follow`.
 */
export const backupCommand: Command<BackupApp, 'backup'> = async (app, _, options) => {
  const isFollow = options.flag('follow');
  if (!isFollow && options.has(...OF_FOLLOW))
    throw usageError(
      'The options for checks, metrics, heartbeats, webhooks, ' +
        'test restores and regular restore points require --follow.',
    );
  const connection = await app.connectAny({ create: true });
  if (options.flag('stopFollowing') && (isFollow || !options.flag('data') || connection.engine !== 'restate'))
    throw usageError('--stop-following applies only to Restate. It requires --data, and excludes --follow.');
  if (isFollow) return await follow(app, connection, options);
  if (connection.engine === 'restate') return await backupRegisters(app, connection, options);
  const chains = await orInterrupted(app, backupChains(app, connection, options));
  // Entries are copied after the chains, because a restore finds them only through a chain that names their
  // segment.
  const logIds = chains.logs.map((log) => logId(log.logId));
  const data = options.flag('data')
    ? await orInterrupted(
        app,
        prepareDataBackup(dataDeps(connection)).then((deps) => backupData(deps, logIds)),
      )
    : undefined;
  await orInterrupted(app, extendLocks(connection));
  const ok = chains.ok && (data ?? []).every(({ outcome }) => outcome === 'done');
  const result = { ...chains, ok, ...(data && { data }) };
  app.out.result(result, () => `${chainText(result)}${data ? dataText(app.out, data) : ''}`);
  return ok ? EXIT.done : EXIT.attention;
};

/** Backs up all registers of a Restate cluster as one set. */
async function backupRegisters(
  app: BackupApp,
  connection: RestateConnection,
  options: Options<'backup'>,
): Promise<ExitCode> {
  options.refuse(['log'], 'does not apply to Restate, which keeps the chains of all logs in one register');
  const stage = app.reporter.stage('backing up the registers');
  const saved = await backupSet(requireBackups(connection));
  const { id = '', outcome, because, versions = {} } = saved.registers ?? {};
  const rows = Object.entries(versions).map(([key, version]) => [key, String(version)]);
  stage.done(`${rows.length} registers`);
  const stopFollowing = options.flag('stopFollowing');
  const records = options.flag('data')
    ? await orInterrupted(
        app,
        backupRecords({ ...requireBackups(connection), signal: app.signal }, { stopFollowing }),
      )
    : undefined;
  await orInterrupted(app, extendLocks(connection));
  const ok = saved.ok && records?.problem === undefined && (records?.gaps.length ?? 0) === 0;
  const result = { ...saved, ok, ...(records && { records }) };
  const from =
    because === undefined
      ? ''
      : `\nTAKEN FROM THE NODES' CACHES, because ${because}. Registers that no node caches are missing.`;
  const text = `${id} ${outcome === 'there' ? 'already existed' : 'was written'} in ${result.repository}${from}`;
  const stopped = stopFollowing
    ? '\nThe archive is no longer expected to keep up, until a follower runs again.'
    : '';
  app.out.result(
    result,
    () =>
      `${app.out.table(['register', 'version'], rows)}\n${text}` +
      `${records ? recordsText(records) : ''}${stopped}`,
  );
  return result.ok ? EXIT.done : EXIT.attention;
}

function recordsText({
  sentRecords,
  completeUntil,
  gaps,
  base,
  problem,
}: NonNullable<BackupResult['records']>): string {
  return listOf(
    `\n${sentRecords} new records were archived. The archive is complete until ${momentText(completeUntil)}.`,
    base !== null && `A restore starts from the base of ${momentText(base.at)}.`,
    gaps.length > 0 && `GAP: ${describeGaps(gaps)}`,
    problem !== undefined && `NO NEW BASE: ${problem}`,
  ).join('\n');
}

async function backupChains(
  app: BackupApp,
  connection: Connection,
  options: Options<'backup'>,
): Promise<BackupResult> {
  const logs = options.texts('log').map(logId);
  const stage = app.reporter.stage('backing up the chains');
  // If a stale register were backed up as the newest, it would hide later versions from the next recovery.
  await assertCurrent(connection.cluster, logs.length === 0 ? {} : { logs });
  const result = await backupNow(backupDeps(connection), {
    ...(logs.length === 0 ? {} : { logs }),
    config: await app.readText(connection.config.file),
  });
  stage.done(`${result.logs.length} logs`);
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
    outcome === 'there' ? 'was already backed up' : 'backed up',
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
  return `\n${out.table(['log', 'entries', 'complete segments', 'objects sent', ''], rows)}`;
}

interface BackupOptions {
  /** The logs to back up. Defaults to every log that the MetaStore or the repository knows. */
  readonly logs?: readonly LogId[];
  /** The text of the cluster's configuration, to save with the chains. */
  readonly config?: string;
}

/**
 * Snapshots every chain, preceded by its lower versions that the MetaStore or the LogServers can still
 * supply. All logs are checked first: if the MetaStore has lost one or has an older version, this throws
 * `E_METASTORE_LOST` and writes nothing.
 */
export async function backupNow(deps: BackupDeps, options: BackupOptions = {}): Promise<BackupResult> {
  const { snapshots } = deps;
  const asked = options.logs;
  const chains = await readRegisters(deps, asked ?? (await knownLogs(deps)), asked !== undefined);
  const repositoryId = await ownRepository(snapshots, chains.flatMap(toRequirement));
  const logs = await TaskPool.each(chains, LOGS_AT_A_TIME, (chain) => backupLog(deps, chain));
  return {
    ok: logs.every(({ outcome }) => outcome !== 'refused'),
    repository: snapshots.repository.url,
    repositoryId,
    logs,
    config: options.config === undefined ? 'none' : await snapshots.saveConfig(options.config),
  };
}

async function knownLogs({ metaStore, snapshots }: BackupDeps): Promise<LogId[]> {
  const known = new Set(await metaStore.list());
  for await (const logId of snapshots.listLogs()) known.add(logId);
  return [...known].sort();
}

async function readRegisters(deps: BackupDeps, logs: readonly LogId[], isAsked: boolean): Promise<Chain[]> {
  const chains: Chain[] = [];
  const lost: string[] = [];
  const found = await TaskPool.each(logs, LOGS_AT_A_TIME, async (logId) => {
    const chain = await deps.metaStore.get(logId);
    return { logId, chain, newest: await deps.snapshots.newest(logId) };
  });
  for (const { logId, chain, newest } of found) {
    if (chain !== undefined) chains.push(chain);
    if (chain === undefined && newest === undefined && isAsked)
      throw new DrError('E_UNKNOWN_LOG', {
        message: `Log ${logId} does not exist in the MetaStore or in the repository.`,
        effect: NOTHING_WRITTEN,
      });
    if (newest !== undefined && 'problem' in newest && chain === undefined)
      lost.push(`Log ${logId}: the register is empty, and the repository has a damaged snapshot of it.`);
    if (newest === undefined || 'problem' in newest) continue;
    const message = describeLoss(registerState(chain, newest.document.chain), describeRef(newest.ref), chain);
    if (message !== undefined) lost.push(message);
  }
  if (lost.length > 0)
    throw new DrError('E_METASTORE_LOST', {
      message:
        'The MetaStore is older than the repository. ' +
        `${lost.join(' ')} Nothing was written; the snapshots are untouched.`,
      context: { logs: lost },
    });
  return chains;
}

function describeLoss(state: RegisterState, newest: string, chain: Chain | undefined): string | undefined {
  if (state === 'lost') return `The register is empty, and the repository has ${newest}.`;
  if (state === 'older')
    return `The register is at version ${chain?.version}, and the repository has ${newest}.`;
  return undefined;
}

/** A problem with one log does not prevent the backup of the others. */
async function backupLog(deps: BackupDeps, chain: Chain): Promise<BackupResult['logs'][number]> {
  const { logId, version } = chain;
  try {
    const newest = await newestChain(deps, logId);
    if (registerState(chain, newest) === 'diverged')
      throw new DrError('E_CONTRADICTION', { message: await saveBeside(deps.snapshots, chain) });
    const past = new PastVersions({
      above: chain,
      below: async () => newest,
      history: versionsInHistory(deps, chain),
      logServers: deps.logServers ?? new Map(),
    });
    const options = { lower: past.at, fillGaps: true };
    const { outcome, added, gaps } = await deps.snapshots.ensureSnapshot(chain, options);
    const isWritten = outcome === 'written';
    return { logId, version, outcome: isWritten ? 'written' : 'there', added: [...added], gaps: [...gaps] };
  } catch (error) {
    if (!(error instanceof DrError)) throw error;
    const problem = { code: error.code, message: error.message };
    return { logId, version, outcome: 'refused', added: [], gaps: [], problem };
  }
}

async function newestChain({ snapshots }: BackupDeps, logId: LogId): Promise<Chain | undefined> {
  const newest = await snapshots.newest(logId);
  return newest !== undefined && 'document' in newest ? newest.document.chain : undefined;
}
