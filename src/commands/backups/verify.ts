import type { Cli, Command } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { sumBy } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { type ClusterId, logId } from '../../core/ids.ts';
import { listOf, plural, truncateLines } from '../../core/text.ts';
import { openPoints } from '../../engines/clusters/connection.ts';
import type { BackupsVerifyResult, LogVerdict } from '../../engines/common/backupReports.ts';
import { findUntrustedBackups, listEarlierClusters } from '../../engines/common/relatedClusters.ts';
import { findSources } from '../../engines/native/backup/listBackups.ts';
import { verifyBackups, verifyWithEntries } from '../../engines/native/backup/verifyBackups.ts';
import type { ReadResults } from '../../engines/native/backup/verifyData.ts';
import { verifyLatest } from '../../engines/native/backup/verifyLatest.ts';
import { type Connection, requireRepository } from '../../engines/native/connection.ts';
import {
  findBranches,
  findCurrentBranch,
  openBranches,
  recordChunkDamage,
  type VerifiedBranch,
  verifyBranch,
} from '../../engines/restate/backup/branches.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import { followReplacements } from '../../engines/restate/moments/lineage/replacement.ts';
import { byLogs } from '../../plans/text.ts';
import { findDamagedConfig, findDamagedDocuments } from '../../repository/checks/documentProblems.ts';
import { toSentence } from '../../repository/checks/problem.ts';
import { reportDamage } from '../../repository/checks/reportDamage.ts';
import { renewCatalogue } from '../../repository/native/catalogue/refresh.ts';
import { LogArchive } from '../../repository/native/data/logArchive.ts';
import { ObjectChecker } from '../../repository/native/data/objectChecker.ts';
import { reportArchive } from '../../repository/native/moments/check.ts';
import { findDamagedLeftovers } from '../../repository/native/moments/periods.ts';
import { readRetention } from '../../repository/retentionPolicy.ts';
import { TaskPool } from '../../system/concurrency.ts';
import type { App } from '../shared/app.ts';
import { archiveText, branchesText, sourcesText } from './text.ts';

/** Labels for how the MetaStore compares with the newest snapshot. */
const REGISTER = {
  same: 'the same',
  behind: 'newer',
  lost: 'EMPTY',
  backwards: 'OLDER',
  differs: 'DIFFERENT HISTORY',
  unknown: 'unreachable',
} as const;

const UNREAD =
  'The data was NOT READ, so this does not show that it can be restored. Omit --no-data to read it.';
const NO_ENTRIES =
  'These backups hold only chains, and NO ENTRY. `vlog-dr backup` saves the entries. To check only the chains, pass --no-data.';
const NO_MOMENT =
  'This cluster has backed-up entries, but no usable moment, so `restore --to latest` would refuse. Run `vlog-dr backup` to record one.';
const LOST_MOMENT =
  'The newest backup has no moment, so `restore --to latest` would return an older state. ' +
  'That backup has not finished, was limited by --log, or has lost objects. Run `vlog-dr backup` to record a new moment.';
const PUT_BACK = 'Put it back from an earlier version or a replica of the bucket.';
const DAMAGED_MOMENTS =
  'No backup replaces a damaged object under moments/. ' +
  `${PUT_BACK} Otherwise this check fails until \`vlog-dr backups prune --data\` deletes its expired moments.`;
const LEFTOVER = 'No restore reads this batch, because its contents were stored again in other objects.';
const SUPERSEDED = 'No recovery needs it, because a later backup of the registers is intact.';
const NO_RECORDS =
  'These backups hold only metadata, and NO RECORD. `vlog-dr backup` saves the records. To check only the metadata, pass --no-data.';
const NO_OWN_RECORDS =
  'The current cluster has NO RECORD in the repository, so a restore would lose all work since it was restored. `vlog-dr backup` saves the records.';
const LOST_OBJECTS =
  'Put the missing or damaged objects back from an earlier version or a replica of the bucket. ' +
  'To protect the present state, run `vlog-dr backup`. This check fails until the affected backups are repaired or deleted.';

/** With more logs than this, logs in the same state share one line. */
const MOST_ROWS = 20;

/**
 * `backups verify`: reads the backed-up entries, checks the digests, the links between versions and missing
 * versions, and compares the newest snapshot with the register.
 */
export const backupsVerifyCommand: Command<App, 'backups verify'> = async (app, _, options) => {
  const logs = options.list('log').map(logId);
  const connection = await app.connectAny();
  if (connection.engine === 'restate') return await verifyRestate(app, connection, options);
  const selected = logs.length > 0 && { logs };
  const archive = options.flag('data') ? requireRepository(connection).archive : undefined;
  const results: ReadResults = new Map();
  const checker = new ObjectChecker(requireRepository(connection).archive);
  const [verified, replaced] = await Promise.all([
    archive
      ? verifyWithEntries(app, requireRepository(connection), { ...selected, archive, results, checker })
      : verifyBackups(requireRepository(connection), { ...selected }),
    findSources(connection),
  ]);
  if (archive !== undefined) await reportDamage(connection.cluster, archive, results);
  const { repository } = requireRepository(connection).archive;
  const checkArchive = (clusterId: ClusterId, read: ReadResults) =>
    reportArchive(
      { repository, clusterId },
      [...read].flatMap(([key, problem]) => (problem === undefined ? [] : key)),
    );
  const own = { ...verified, ...(await checkArchive(connection.cluster.clusterId, results)) };
  await renewCatalogue(app, requireRepository(connection).archive, Boolean(own.archive?.problems.length));
  const sources: NonNullable<BackupsVerifyResult['sources']> = [];
  for (const { clusterId, report, deps } of replaced) {
    const read: ReadResults = new Map();
    const request = { ...selected, isSource: true, results: read, checker };
    const source = archive
      ? await verifyWithEntries(app, deps, { ...request, archive: new LogArchive({ repository, clusterId }) })
      : await verifyBackups(deps, request);
    await reportDamage(connection.cluster, { repository, clusterId }, read);
    sources.push({ ...report, logs: source.logs, ...(await checkArchive(clusterId, read)) });
  }
  const ids = [connection.cluster.clusterId, ...sources.map(({ clusterId }) => clusterId as ClusterId)];
  const hasObjects = own.logs.some(({ data }) => data?.objects);
  const needsMoment = archive !== undefined && (hasObjects || sources.length > 0);
  const [problems, latest, leftovers] = await Promise.all([
    checkDocuments(connection, ids),
    needsMoment &&
      verifyLatest(connection.cluster, { archive, points: openPoints(connection) }, [...results.keys()]),
    // No backup can repair such a batch, and none needs to, so it does not fail the check.
    archive === undefined ? [] : findDamagedLeftovers(archive),
  ]);
  if (latest === 'none') problems.push(NO_MOMENT);
  if (latest === 'older') problems.push(LOST_MOMENT);
  const unneeded = leftovers.map(
    ({ key, problem }) => `${key} is damaged: ${toSentence(problem)} ${LEFTOVER}`,
  );
  for (const line of truncateLines(unneeded)) app.reporter.warn(line);
  const isEmpty =
    archive !== undefined && own.logs.length > 0 && !(await hasEntries(connection, [own, ...sources]));
  const ok =
    own.ok &&
    !isEmpty &&
    problems.length === 0 &&
    [own, ...sources].every((one) => [...one.logs, one.archive].every((part) => !part?.problems.length));
  const describe = (result: Pick<BackupsVerifyResult, 'logs' | 'archive'>): string =>
    [
      result !== own && result.logs.length === 0
        ? 'The repository holds no snapshot of this cluster.'
        : verdictText(app, { ...own, logs: result.logs }, options),
      ...(result.archive ? archiveText(result.archive, result === own ? 'current' : 'replaced') : []),
    ].join('\n');
  const depth = archive === undefined ? UNREAD : isEmpty && NO_ENTRIES;
  app.out.result(
    {
      ...own,
      ok,
      ...(archive === undefined && { isDataUnread: true }),
      ...(sources.length > 0 && { sources }),
      ...(problems.length > 0 && { problems }),
    },
    () =>
      listOf(
        sourcesText({ clusterId: connection.cluster.clusterId, text: describe(own) }, sources, describe),
        ...truncateLines(problems),
        own.archive?.problems.some(({ key }) => key.startsWith('moments/')) && DAMAGED_MOMENTS,
        depth,
      ).join('\n'),
  );
  return ok ? EXIT.done : EXIT.attention;
};

/** Checks the objects that describe the repository, the current cluster and the clusters of `ids`. */
async function checkDocuments(connection: Connection, ids: readonly ClusterId[]): Promise<string[]> {
  const { archive } = requireRepository(connection);
  const { repository, clusterId } = archive;
  const [documents, { damage: retention }, config, untrusted, identity] = await Promise.all([
    TaskPool.each(ids, 1, (id) => findDamagedDocuments({ repository, clusterId: id })),
    readRetention(repository, [clusterId]),
    findDamagedConfig(archive),
    findUntrustedBackups(repository, () => listEarlierClusters(repository, clusterId)),
    checkIdentity(connection),
  ]);
  const damaged = [
    ...documents.flat(),
    ...listOf(retention && { key: retention.key, problem: `${toSentence(retention.problem)} ${PUT_BACK}` }),
    ...config,
    ...untrusted,
  ];
  return [...damaged.map(({ key, problem }) => `${key}: ${problem}`), ...identity];
}

/** No backup is written while the repository's identity is unreadable. */
async function checkIdentity(connection: Connection): Promise<string[]> {
  try {
    await requireRepository(connection).snapshots.repositoryId();
    return [];
  } catch (error) {
    if (!(error instanceof DrError && error.code === 'E_BAD_SNAPSHOT')) throw error;
    return [`${error.message} ${PUT_BACK}`];
  }
}

/** The backups of logs that are still empty have no data objects, but a moment or a restore point. */
async function hasEntries(
  connection: Connection,
  verdicts: readonly Pick<BackupsVerifyResult, 'logs' | 'archive'>[],
): Promise<boolean> {
  if (verdicts.some(({ archive, logs }) => archive || logs.some(({ data }) => data?.objects))) return true;
  return (await openPoints(connection).list(connection.cluster.clusterId)).length > 0;
}

function verdictText(app: Cli, result: BackupsVerifyResult, options: Options<'backups verify'>): string {
  if (result.logs.length === 0)
    return (
      `${result.repository} holds no snapshot of this cluster. ` +
      'Run `vlog-dr backup` to back up every log.'
    );
  const stateOf = ({ problems, newest, data }: LogVerdict) => {
    if (problems.length > 0) return plural(problems.length, 'problem');
    if (newest === null) return 'NO SNAPSHOT';
    return data === undefined ? 'chain ok, entries not read' : 'ok';
  };
  const rows = result.logs.map((log) => [
    log.logId,
    String(log.snapshots),
    log.newest ?? 'none',
    REGISTER[log.register],
    ...(log.data ? [`${log.data.objects} (${log.data.bytes} bytes)`] : []),
    stateOf(log),
  ]);
  const together = result.logs.map((log) => ({
    logId: log.logId,
    text: `${stateOf(log)}; in the MetaStore: ${REGISTER[log.register]}`,
  }));
  const problems = result.logs.flatMap((log) => log.problems.map(({ id, message }) => `${id}: ${message}`));
  const head = listOf('log', 'snapshots', 'newest', 'MetaStore', options.flag('data') && 'objects read', '');
  const needed = result.logs.some(({ register }) => register === 'lost' || register === 'backwards');
  const next = 'The MetaStore has lost data that the backups contain. Run `vlog-dr guide` to recover it.';
  const verdicts = rows.length > MOST_ROWS ? byLogs(together) : [app.out.table(head, rows)];
  const isDamaged = result.logs.some(
    (log) => log.register !== 'unknown' && log.problems.some(({ kind }) => kind === 'data'),
  );
  const upload =
    'Run `vlog-dr backup` to upload these entries again, if the LogServers still have them. ' +
    'If a problem remains, put its object back from an earlier version or a replica of the bucket.';
  const isIncomplete = result.logs.some((log) =>
    log.problems.some(({ kind }) => kind === 'hole' || kind === 'openingMissing'),
  );
  const putBack =
    'Put the missing records back from an earlier version or a replica of the bucket. ' +
    'Run `vlog-dr doctor` to check whether a lifecycle rule deletes them.';
  const hasDamagedChain = result.logs.some((log) => log.problems.some(({ kind }) => kind === 'damaged'));
  const replace =
    'Put the damaged records back from an earlier version or a replica of the bucket. ' +
    '`vlog-dr assess` shows whether the newest snapshot of a log is affected, and how to replace it.';
  const advice = needed
    ? listOf(!app.isLed && next)
    : listOf(isDamaged && upload, isIncomplete && putBack, hasDamagedChain && replace);
  return [...verdicts, ...truncateLines(problems), ...advice].join('\n');
}

/**
 * `backups verify` on Restate: checks the register sets, the restore points, the bases and the record
 * archive.
 */
async function verifyRestate(
  app: Cli,
  connection: RestateConnection,
  options: Options<'backups verify'>,
): Promise<ExitCode> {
  if (options.texts('log').length > 0)
    throw usageError('On Restate, all logs are verified together. Omit --log.');
  const deps = openBranches(await followReplacements(connection));
  const { backups } = deps;
  const branches: VerifiedBranch[] = [];
  for (const branch of await findBranches(deps, await findCurrentBranch(deps)))
    branches.push(await verifyBranch(backups, branch, options.flag('data') ? app : undefined));
  if (options.flag('data')) for (const branch of branches) await recordChunkDamage(deps, branch);
  const unneeded = branches
    .flatMap(({ superseded = [] }) => superseded)
    .map(({ key, problem }) => `${key} is damaged: ${toSentence(problem)} ${SUPERSEDED}`);
  for (const line of truncateLines(unneeded)) app.reporter.warn(line);
  const registerSets = sumBy(branches, (branch) => branch.registerSets);
  const problems = branches.flatMap((branch) => branch.problems);
  const current = branches.find(({ state }) => state === 'current');
  const restate = { registerSets, restorable: current?.restorable ?? [], problems, branches };
  const hasRecords = ({ restorable, restorePoints }: VerifiedBranch) => restorable.length + restorePoints > 0;
  const isEmpty = options.flag('data') && problems.length === 0 && !(current && hasRecords(current));
  const ok = (current?.registerSets ?? 0) > 0 && problems.length === 0 && !isEmpty;
  const result: BackupsVerifyResult = {
    ok,
    repository: backups.repository.url,
    logs: [],
    restate,
    ...(!options.flag('data') && { isDataUnread: true }),
  };
  const depth = options.flag('data')
    ? isEmpty && (branches.some(hasRecords) ? NO_OWN_RECORDS : NO_RECORDS)
    : UNREAD;
  const lacksAdvice = problems.some(({ key }) => /^restate-(bases|records)\//.test(key));
  const describe = (branch: VerifiedBranch): string[] => [
    `${plural(branch.registerSets, 'register set')}, ${plural(branch.problems.length, 'problem')}${options.flag('data') ? '' : '; snapshots and records not read'}`,
    ...archiveText({ ...branch, checkedAt: app.clock.now() }, branch.state),
  ];
  app.out.result(result, () =>
    listOf(...branchesText(branches, describe), lacksAdvice && LOST_OBJECTS, depth).join('\n'),
  );
  return ok ? EXIT.done : EXIT.attention;
}
