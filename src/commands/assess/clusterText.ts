import { grouped } from '../../core/compare.ts';
import type { AssessedServer, Assessment } from '../../core/findings/assessment.ts';
import { ACCESS_CODES } from '../../core/findings/finding.ts';
import {
  isBackupUnknown,
  isNotServing,
  isOnlyMetadataSaved,
  listSilentMembers,
  nameServerState,
} from '../../core/findings/stateNames.ts';
import { formatTime } from '../../core/moment.ts';
import { isEnsemble } from '../../core/native/logletKinds.ts';
import { describeRates } from '../../core/restate/restore/restoreTime.ts';
import { versionsText } from '../../core/restate/text.ts';
import {
  durationText,
  folded,
  inflect,
  listOf,
  logsText,
  momentText,
  names,
  plural,
  rangeText,
} from '../../core/text.ts';
import { SEVERITY_WORD } from '../../plans/text.ts';
import { bytesText } from '../../system/progress.ts';

/**
 * Summarizes the infrastructure: one line each for the MetaStore, the servers in each state, and the backup.
 */
export function clusterText(assessment: Assessment, isVerbose = false): string[] {
  if (isNotServing(assessment)) return ['', ...serversText(assessment)];
  return [
    '',
    ...metaStoreText(assessment),
    ...serversText(assessment),
    ...memoryText(assessment, isVerbose),
    ...partitionsText(assessment),
    backupText(assessment),
    ...pointText(assessment),
    ...archiveText(assessment),
    ...totalLossText(assessment),
    ...restoreTimeText(assessment),
    ...testText(assessment),
  ];
}

function metaStoreText({ metaStore, cluster, findings, logs }: Assessment): string[] {
  const { kind, health, members } = metaStore;
  const generation = cluster.generation === null ? '' : `, generation ${cluster.generation.number}`;
  const silent = listSilentMembers(metaStore);
  const missing = silent.length > 0 && silent.length < members.length ? `; ${names(silent)} unreachable` : '';
  const without = logs.filter((log) => log.chainFrom === 'evidence').map((log) => log.logId);
  const wrong = findings.find(({ code }) => code in METASTORE_STATES);
  // On Restate, only the findings about access say why the store could not be read.
  const isHidden = findings.some(({ code }) => Object.values<string>(ACCESS_CODES).includes(code));
  if (health === 'lost' && isHidden && findings.every(({ code }) => !code.startsWith('METASTORE_')))
    return [`MetaStore   WARN  ${kind}, no access`];
  const [word, state] =
    health === 'lost' &&
    !['METASTORE_UNREACHABLE', 'METASTORE_ACCESS_FAILED', 'METASTORE_SPLIT', 'METASTORE_TAKEN'].includes(
      wrong?.code ?? '',
    )
      ? ['LOST', without.length === 0 ? '' : `; it has no chain of ${logsText(without)}`]
      : wrong === undefined
        ? [health === 'ok' ? 'OK' : 'WARN', '']
        : [SEVERITY_WORD[wrong.severity], METASTORE_STATES[wrong.code]];
  return folded(`${kind}${generation}${state}${missing}`, `MetaStore   ${word.padEnd(4)}  `);
}

/** The MetaStore's state for each finding. It is shown with the severity of the finding. */
const METASTORE_STATES: Readonly<Record<string, string>> = {
  METASTORE_UNREACHABLE: ', does not answer',
  METASTORE_ACCESS_FAILED: ', no access',
  METASTORE_SPLIT: ', split into several clusters',
  METASTORE_DIVERGED: ', its members hold different data',
  METASTORE_TAKEN: ', taken by another cluster',
  METASTORE_STALE: ', out of date',
  METASTORE_FILLING: ', full or almost full',
};

function serversText({ logServers, findings }: Assessment): string[] {
  const isDegraded = findings.some(({ code }) => code === 'ENSEMBLE_DEGRADED');
  const ensembles = logServers.filter(isEnsemble);
  const servers = logServers.filter(({ kind }) => kind === undefined);
  const degraded = `ZooKeeper   WARN  degraded: ${names(ensembles.map(serverName))}`;
  return statesText('LogServers', servers).concat(isDegraded ? degraded : statesText('ZooKeeper', ensembles));
}

function statesText(title: string, logServers: readonly AssessedServer[]): string[] {
  return [...grouped(logServers, nameServerState)].map(([state, servers], index) => {
    const ids = servers.map(serverName);
    const word = state === 'ok' ? 'OK' : state === 'retired' ? 'INFO' : 'WARN';
    const shown = ids.length > 12 ? `${names(ids.slice(0, 12))} and ${ids.length - 12} more` : names(ids);
    return (
      `${(index === 0 ? title : '').padEnd(10)}  ${word.padEnd(4)}  ` +
      `${state === 'ok' ? '' : `${state}: `}${shown}`
    );
  });
}

/** Operators know a Restate node by its name and `restatectl` knows it by its id, so show both. */
function serverName({ id, node }: AssessedServer): string {
  return node === undefined ? id : `${id} (${node.id ?? 'id not known'})`;
}

function backupText(assessment: Assessment): string {
  const { backup, findings } = assessment;
  if (isBackupUnknown(assessment))
    return 'Backup      WARN  unknown, because the repository could not be read';
  if (backup.lastVersion === null)
    return findings.some(({ code }) => code === 'RESTORE_UNFINISHED')
      ? 'Backup      INFO  the restored cluster is backed up after the restore'
      : 'Backup      none';
  const age = backup.ageSeconds === null ? '' : `, ${ageText(backup.ageSeconds)} old`;
  const isUnarchived =
    assessment.cluster.engine === 'restate' && findings.some(({ code }) => code === 'ARCHIVE_MISSING');
  if (isUnarchived || findings.some(({ code }) => code === 'CLUSTER_REPLACED'))
    return `Backup      WARN  version ${backup.lastVersion}${age}; new records are not archived`;
  const behind = backup.behind === null || backup.behind === 0 ? '' : `, ${backup.behind} behind`;
  if (isOnlyMetadataSaved(assessment))
    return `Backup      WARN  only the metadata: version ${backup.lastVersion}${behind}${age}`;
  return `Backup      ${behind === '' ? 'OK  ' : 'WARN'}  version ${backup.lastVersion}${behind}${age}`;
}

function pointText({ restorePoint }: Assessment): string[] {
  if (restorePoint === undefined) return [];
  const { id, name, ageSeconds, isDatedInFuture, checkedAt, problems = [] } = restorePoint;
  const title = `${name ?? id}, ${isDatedInFuture ? 'of unknown age, because it is dated in the future' : `${ageText(ageSeconds)} old`}`;
  if (problems.length > 0 || checkedAt === undefined)
    return folded(`${title}; it cannot be restored`, 'Point       WARN  ');
  const state = `all its objects were listed at ${momentText(checkedAt)}, but not read`;
  return folded(`${title}; ${state}`, 'Point       OK    ');
}

function testText({ testRestore, findings }: Assessment): string[] {
  if (testRestore === undefined) return [];
  const { ok, ageSeconds, durationMs, restoredAt, hasCheck } = testRestore;
  const passed = restoredAt === undefined ? 'INFO' : 'OK  ';
  const word = findings.some(({ code }) => code.startsWith('TEST_RESTORE_')) ? 'WARN' : passed;
  const scope = ok && restoredAt === undefined ? ' of the chains' : hasCheck ? ' with a check command' : '';
  const outcome = `${ok ? 'passed' : 'failed'} ${ageText(ageSeconds)} ago, in ${durationText(durationMs)}`;
  return folded(`a test restore${scope} ${outcome}`, `Tested      ${word}  `);
}

function archiveText({ archive, findings }: Assessment): string[] {
  if (archive === undefined) return [];
  const isOk = findings.every(({ code, severity }) => !code.startsWith('ARCHIVE_') || severity === 'info');
  const newest = archive.restorable.at(-1);
  const range = newest ? `restorable ${rangeText(newest)}` : 'nothing is restorable';
  const more = archive.restorable.length > 1 ? `, and ${archive.restorable.length - 1} earlier ranges` : '';
  const older =
    archive.olderCheckedAt === undefined ? '' : ` (older objects at ${momentText(archive.olderCheckedAt)})`;
  const checked = `, judging by a listing at ${momentText(archive.checkedAt)}${older}`;
  return folded(`${range}${more}${checked}`, `Archive     ${isOk ? 'OK  ' : 'WARN'}  `);
}

function totalLossText(assessment: Assessment): string[] {
  const { ifAllLost, logs, archive, restorePoint, cluster, findings } = assessment;
  if (cluster.engine === 'restate' && !isBackupUnknown(assessment) && isOnlyMetadataSaved(assessment))
    return folded(
      'would cost all work since the cluster was created or restored. `vlog-dr backup` saves it',
      'Total loss  WARN  ',
    );
  if (ifAllLost === undefined) return [];
  const { restorableAt, lostEntries, unknownLogs, newer } = ifAllLost;
  const entries = `${unknownLogs ? 'at least ' : ''}${plural(Number(lostEntries), 'entry')}`;
  const hasDamagedBackup = [archive, restorePoint].some((backup) => backup?.problems?.length);
  const cost =
    restorableAt !== null
      ? `${entries}: a restore returns to ${formatTime(restorableAt)}, if the listed objects are intact`
      : logs.some(({ data }) => data !== null)
        ? `${entries}, with the playbook restore-in-place: the backups have no moment for \`restore --to\``
        : `every entry (${lostEntries} now): ${hasDamagedBackup ? 'no backup is intact' : 'none is backed up'}`;
  const unknown = unknownLogs ? `. The end of ${logsText(unknownLogs)} is unknown` : '';
  const reused = findings.filter(({ code }) => code === 'POSITIONS_REUSED' || code === 'BACKUP_DIFFERS');
  const reusing = [...new Set(reused.flatMap(({ logId }) => logId ?? []))];
  const displaced =
    reusing.length > 0
      ? `. This does not count the earlier entries at the reused positions of ${logsText(reusing)}`
      : '';
  const alternative =
    newer && newer.lostEntries < lostEntries
      ? `. With --accept-loss for ${logsText(newer.incomplete)}, the incomplete moment of ${momentText(newer.at)} would save ${lostEntries - newer.lostEntries} of those entries`
      : '';
  if (isOnlyMetadataSaved(assessment))
    return folded(`would cost ${cost}${unknown}. \`vlog-dr backup\` saves them`, 'Total loss  WARN  ');
  return folded(`would cost ${cost}${unknown}${displaced}${alternative}`, 'Total loss  INFO  ');
}

function restoreTimeText({ restoreTime }: Assessment): string[] {
  if (restoreTime === undefined) return [];
  const { expectedMs, objectiveMs, snapshotBytes, records, measured } = restoreTime;
  const size = `${bytesText(snapshotBytes)} of snapshots and ${plural(records, 'record')}`;
  const objective = objectiveMs === null ? '' : `; the objective is ${durationText(objectiveMs)}`;
  return folded(
    `about ${durationText(expectedMs)} for ${size}${objective}. ${describeRates(measured)}`,
    `Restore     ${expectedMs > (objectiveMs ?? Infinity) ? 'WARN' : 'OK  '}  `,
  );
}

function ageText(seconds: number): string {
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7_200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} days`;
}

/**
 * Shows the registers that Restate nodes have cached. If the MetaStore is lost, these are all that remains of
 * it.
 */
function memoryText({ metaStore, logServers }: Assessment, isVerbose: boolean): string[] {
  if (metaStore.health !== 'lost' && !isVerbose) return [];
  const registers = metaStore.registers ?? {};
  return listOf(
    Object.keys(registers).length > 0 && `            registers: ${versionsText(registers)}`,
    ...logServers.flatMap(({ id, state, node }) =>
      node === undefined || state === 'unreachable'
        ? []
        : [`            ${id} remembers ${versionsText(node.remembers) || 'nothing'}`],
    ),
  );
}

function partitionsText({ partitions = [], metaStore }: Assessment): string[] {
  if (partitions.length === 0) return [];
  const idsWhere = (isSo: (one: (typeof partitions)[number]) => boolean) =>
    partitions.filter(isSo).map(({ id }) => `${id}`);
  const isAsked = partitions.some(({ answers }) => answers === 'yes' || answers === 'no');
  const leaderless = idsWhere(({ leader }) => leader === null);
  const stuck = idsWhere(({ leader, answers }) => leader !== null && answers === 'no');
  const short = idsWhere(({ working }) => working !== undefined && working.replicas < working.wanted);
  const unknown = idsWhere(({ leader, answers }) => isAsked && leader !== null && answers === 'unknown');
  const partitionsIn = (ids: readonly string[]) => `${inflect(ids.length, 'partition')} ${names(ids)}`;
  const well = partitions.length - leaderless.length - stuck.length - unknown.length;
  const sentences = listOf(
    `${well} of ${partitions.length} ${isAsked ? 'answer calls' : 'have a leader'}`,
    !isAsked && metaStore.health === 'lost' && 'this may be out of date',
    leaderless.length > 0 && `no leader for ${partitionsIn(leaderless)}`,
    short.length > 0 && `too few working replicas of ${partitionsIn(short)}`,
    stuck.length > 0 && `no answer from ${partitionsIn(stuck)}`,
    unknown.length > 0 && `could not call ${partitionsIn(unknown)}`,
  );
  return folded(sentences.join('; '), `Partitions  ${inflect(sentences.length, 'OK  ', 'WARN')}  `);
}
