import { nextCommand, shellText } from '../../core/commandLine.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import { CUT_OFF } from '../../core/findings/native/lastLoglet.ts';
import { findRemedy, isDiagnostic } from '../../core/findings/remedies.ts';
import { isGapOpen } from '../../core/findings/restate/checks/backups.ts';
import { isDown } from '../../core/findings/restate/checks/nodes.ts';
import { isStoppedBySetting } from '../../core/findings/restate/checks/placement.ts';
import { findWrongStore } from '../../core/findings/restate/findings.ts';
import { adviseOnSilentNodes, withTaskFirst } from '../../core/findings/restate/silentNodes.ts';
import { describeService } from '../../core/findings/service.ts';
import { capital, folded, listed, listOf, logsText } from '../../core/text.ts';
import { MOST_IN_FULL, SEVERITY_WORD } from '../../plans/text.ts';
import { clusterText } from './clusterText.ts';
import { isRepositoryUnread, logText } from './logText.ts';
import { adviseOnRestateRestore, isRestateRestoring } from './unfinishedRun.ts';

/**
 * How much detail to show. A few logs are always shown in full; if there are many, only the requested ones
 * are.
 */
interface Detail {
  readonly log?: string;
  readonly isVerbose?: boolean;
  /** How many of the parts listed in `GIVES_WAY` are omitted. */
  readonly without?: number;
}

/** The parts that are omitted, in this order, if the text is longer than the screen. */
const GIVES_WAY = ['pictures', 'segments', 'notes', 'warnings', 'cluster'] as const;

/**
 * Returns ever shorter versions of the assessment, so that its first sentence need not scroll off a small
 * screen.
 */
export function assessTexts(assessment: Assessment, detail: Detail = {}): string[] {
  const isAsked = detail.isVerbose === true || detail.log !== undefined;
  const shorter = isAsked ? [] : GIVES_WAY.map((_, index) => ({ ...detail, without: index + 1 }));
  return [detail, ...shorter].map((one) => assessText(assessment, one));
}

/**
 * Formats an assessment: what clients can do with the logs now, what is wrong, and the state of the cluster.
 */
export function assessText(assessment: Assessment, detail: Detail = {}): string {
  const { cluster, logs } = assessment;
  // The rest would judge the nodes and logs of one cluster by the backups of another.
  if (isConfigOutdated(assessment))
    return [
      `${cluster.name}: ${headline(assessment)}.`,
      ...assessment.findings.flatMap(findingText),
      '',
    ].join('\n');
  const isLeftOut = (part: (typeof GIVES_WAY)[number]) => GIVES_WAY.indexOf(part) < (detail.without ?? 0);
  const isInFull = (logs.length <= MOST_IN_FULL && !isLeftOut('segments')) || detail.isVerbose === true;
  const shown =
    detail.log === undefined ? (isInFull ? logs : []) : logs.filter((one) => one.logId === detail.log);
  const told = selectFindings(assessment, detail);
  const wrong = told.filter(({ severity }) => severity !== 'info');
  const notes = isLeftOut('notes') ? [] : told.filter(({ severity }) => severity === 'info');
  const worst = isLeftOut('warnings')
    ? wrong.filter(({ severity }) => severity === wrong[0]?.severity)
    : wrong;
  return listOf(
    ...folded(`${headline(assessment)}. ${describeService(assessment)}`, `${cluster.name}: `, ''),
    ...worst.flatMap(findingText),
    ...(isLeftOut('cluster') ? [] : clusterText(assessment, detail.isVerbose)),
    ...(shown.length > 0
      ? shown.flatMap((log) => logText(log, assessment, !isLeftOut('pictures')))
      : logsSummary(assessment)),
    notes.length > 0 && '',
    ...notes.flatMap(findingText),
    '',
    shown.length === 0 && logs.length > 0 && moreText(assessment, detail),
  ).join('\n');
}

/** Whether the nodes belong to the cluster that was restored from the configured one. */
function isConfigOutdated({ findings }: Assessment): boolean {
  return findings.some(({ code, servers = [] }) => code === 'CLUSTER_REPLACED' && servers.length > 0);
}

function moreText({ logs }: Assessment, { without = 0 }: Detail): string {
  return without > 0 && logs.length <= MOST_IN_FULL
    ? 'For the full report: `vlog-dr assess --verbose`'
    : `One log in full: \`vlog-dr assess --log ${logs[0]?.logId}\``;
}

type Shown = Pick<Assessment['findings'][number], 'severity' | 'code' | 'message'>;

/** Groups the findings by cause, unless `--log` or `--verbose` asks for individual ones. */
function selectFindings({ causes, findings }: Assessment, { log, isVerbose }: Detail): readonly Shown[] {
  if (log !== undefined) return findings.filter(({ logId }) => logId === undefined || logId === log);
  return isVerbose === true ? findings : causes;
}

/** Formats an assessment as one line, for `--watch`. */
export function assessLine(assessment: Assessment): string {
  const { cluster, takenAt, causes, logs } = assessment;
  const wrong = causes.filter((one) => one.severity !== 'info').map((one) => one.code);
  const time = new Date(takenAt).toISOString().slice(11, 19);
  const tails = logs
    .map((log) => `${log.logId}@${log.tail ?? '?'}${log.tailKind === 'lowerBound' ? '+' : ''}`)
    .join(' ');
  const stuck = logs.filter((log) => !log.writable).length;
  const state =
    logs.length > MOST_IN_FULL ? `${logs.length - stuck} of ${logs.length} logs take appends` : tails;
  return `${time} ${headline(assessment)} ${cluster.name} ${state} ${wrong.join(' ')}`.trimEnd();
}

function headline({ verdict, findings }: Assessment): string {
  if (verdict === 'ok') return 'OK';
  if (verdict === 'unreachable') return 'UNKNOWN';
  return findings.some((one) => one.severity === 'critical') ? 'CRITICAL' : 'WARN';
}

function findingText(finding: Shown): string[] {
  return folded(`${finding.code}: ${finding.message}`, `  ${SEVERITY_WORD[finding.severity].padEnd(9)}`);
}

/** Summarizes what the findings do not cover: whether the chains of all logs could be proven. */
function logsSummary({ logs }: Assessment): string[] {
  if (logs.length === 0) return [];
  const unproven = logs.filter((log) => log.ifMetaStoreLost.verdict !== 'proven').map((log) => log.logId);
  const isNow = logs.some((log) => log.chainFrom === 'evidence');
  const proof =
    unproven.length === 0
      ? 'the reachable servers prove every chain'
      : `the reachable servers do not prove the chains of ${logsText(unproven)}`;
  return folded(
    isNow ? `${capital(proof)}.` : `If the MetaStore were lost now: ${proof}.`,
    `Logs        ${unproven.length === 0 ? 'OK  ' : 'WARN'}  `,
  );
}

/** The next step comes from the most severe finding that a command can fix. */
export function nextAfterAssess(assessment: Assessment): string {
  const step = chooseNextStep(assessment);
  const { findings, cluster } = assessment;
  if (cluster.engine === 'restate') return `${step}${adviseOnOldDirectory(assessment)}`;
  const lacking = findings.find(({ code, servers }) => code === 'CONFIG_OUTDATED' && servers)?.servers;
  return lacking === undefined
    ? step
    : `add ${listed(lacking)} to the configuration as described above, and assess again. If that is impossible: ${step}`;
}

/** A node that a rebuild did not know gets a new id when it returns, and can then never start on its directory. */
function adviseOnOldDirectory({ logServers }: Assessment): string {
  const server = logServers.find((one) => isDown(one) && one.node?.storage === 'provisioning');
  if (server === undefined) return '';
  return (
    `\nIf ${server.id} exits because another node id has created its storage marker: ` +
    `\`${nextCommand('repair', '--rejoin', server.id)}\`. Keep the data that this moves aside, because it may have lost work.`
  );
}

function chooseNextStep(assessment: Assessment): string {
  const { next, verdict, cluster, findings } = assessment;
  const exportLater = findings.find(({ code }) => code === 'LATER_ENTRIES_NOT_EXPORTED')?.next;
  if (verdict === 'ok' && exportLater) return `\`${exportLater}\``;
  if (verdict === 'ok') return 'nothing to do.';
  if (isRestateRestoring(assessment)) return adviseOnRestateRestore(assessment);
  if (isConfigOutdated(assessment))
    return 'set `cluster.fingerprint` to that of the restored cluster, as shown above.';
  if (next === null && findings.some(({ code }) => code === 'CLUSTER_REPLACED'))
    return 'use the configuration of the promoted cluster.';
  if (next === null && findings.some(({ code }) => code === 'RESTORED_ELSEWHERE'))
    return 'find out which cluster your applications use, and then follow the advice above.';
  if (next?.because === 'RESTORED_ELSEWHERE' && cluster.engine === 'restate')
    return (
      `\`${next.command}\` shows both clusters. Stop the cluster that is not production, and its follower. ` +
      'If this one is production, then run `vlog-dr backup`, and wait for the time that the finding names.'
    );
  if (next === null && findings.some(({ code }) => code === 'SWITCHOVER_UNFINISHED'))
    return 'finish the switchover, with the configuration of the standby.';
  const wrongStore = findWrongStore(findings);
  if (wrongStore !== undefined && verdict === 'unreachable') return adviseRemedy([wrongStore]);
  if (verdict === 'unreachable' && next?.command.verb === 'assess')
    return (
      `ask the standby whether ${cluster.name} has stopped: \`${next.command}\`. ` +
      'If it has not, `vlog-dr doctor` checks the addresses and the network.'
    );
  if (verdict === 'unreachable' && cluster.engine === 'restate')
    return `${adviseOnSilentNodes(assessment.metaStore.kind)}${ifAllIsLost(assessment)}`;
  if (verdict === 'unreachable')
    return (
      `check the addresses and the network of ${cluster.name}: \`vlog-dr doctor\`.` +
      `${ifAllIsLost(assessment)}`
    );
  if (next === null && findings.some(({ code }) => code === 'METASTORE_FILLING'))
    return 'free space in the MetaStore as described above, and assess again.';
  // A split ensemble counts as unreachable, but its members run, and must not be retired.
  if (findings[0]?.code === 'ENSEMBLE_SPLIT') return adviseRemedy(findings);
  if (next === null && assessment.logs.some(({ taking }) => taking === CUT_OFF))
    return 'restore the connections between the servers as described above, and assess again.';
  if (next === null)
    return cluster.engine === 'restate' ? withoutRestateCommand(assessment) : withoutCommand(assessment);
  // A backup cannot replace a damaged object that occupies the key of the current version.
  if (next.command.verb === 'backup' && findings[0]?.code === 'SNAPSHOT_BROKEN')
    return adviseRemedy(findings);
  const isOnlyDiagnosed = next.because === 'METASTORE_UNREACHABLE' && isDiagnostic(next.command);
  if (isOnlyDiagnosed && cluster.engine === 'native' && next.playbook !== null)
    return (
      'start the MetaStore with its data, or correct its address. ' +
      `If you cannot: \`vlog-dr playbook run ${shellText([next.playbook])}\``
    );
  const playbook =
    next.playbook === null || next.command.verb === 'playbook run' ? '' : ` (playbook ${next.playbook})`;
  const command = `\`${next.command}\`${playbook}`;
  if (next.command.args.includes('--accept-loss'))
    return `if an old disk has the lost entries, start its server with it. To give them up instead: ${command}`;
  const silent = assessment.logServers.filter(({ state }) => state === 'unreachable').map(({ id }) => id);
  if (next.because === 'CLUSTER_LOST' && cluster.engine === 'native' && silent.length > 0)
    return `bring back ${listed(silent)} (with the original disks), and assess again. If those disks are lost too: ${command}`;
  // Only the backups can show that the servers were put back from older copies, and a new loglet would reuse positions.
  if (next.because === 'SEQUENCER_GONE' && cluster.engine === 'native' && isRepositoryUnread(assessment))
    return `make the repository readable, and assess again. If the servers have kept their disks, you need not wait: ${command}`;
  const remedy = isDiagnostic(next.command) ? findRemedy(next.because) : undefined;
  if (remedy !== undefined) return `\`${next.command}\` shows the details. ${remedy}${playbook}`;
  // Making more copies of the surviving data helps, but does not fix a problem that needs the unreachable
  // servers back.
  const isSecond =
    next.because !== 'METASTORE_DIVERGED' &&
    next.command.args.includes('--replace') &&
    findings.some(({ severity }) => severity === 'critical');
  if (isSecond) return `bring back the servers named above. Meanwhile: ${command}`;
  return cluster.engine === 'restate' ? withTaskFirst(assessment, command) : command;
}

function ifAllIsLost({ restorePoint, archive }: Assessment): string {
  return restorePoint === undefined && (archive?.restorable.length ?? 0) === 0
    ? ''
    : ' If all servers are lost, the repository has backups: start empty servers, ' +
        'put their addresses into the configuration, and assess again.';
}

/**
 * We wait for an unreachable server until an operator retires it, because only the operator can know that it
 * is gone.
 */
function withoutCommand({ logServers, findings }: Assessment): string {
  const silent = logServers.find(({ state }) => state === 'unreachable');
  const worst = findings.find(({ severity }) => severity !== 'info');
  if (worst?.code === 'ARCHIVE_DAMAGED')
    return (
      'start the follower if it is not running, and let it upload the entries again. If the ' +
      'LogServers no longer have them, put the object back from an earlier version or a replica of the bucket.'
    );
  if (silent === undefined) return adviseRemedy(findings);
  const playbook = findings.find((one) => one.playbook !== null)?.playbook ?? null;
  const leads = playbook === null ? '' : ` (playbook ${playbook})`;
  return `bring back the servers named above, and assess again${leads}. ${adviseIfLost(silent.id, findings)}`;
}

/** `retire` refuses while a log has no other servers to continue on. */
function adviseIfLost(server: string, findings: Assessment['findings']): string {
  const codes = new Set(findings.map(({ code }) => code));
  const isStranded = codes.has('LOG_NOT_WRITABLE') && !codes.has('LOGLET_UNSEALABLE');
  return isStranded || codes.has('SUCCESSOR_IMPOSSIBLE')
    ? `If ${server} is permanently lost, start another server, and add it to the configuration.`
    : `If ${server} is permanently lost, run \`vlog-dr retire ${shellText([server])}\`.`;
}

function withoutRestateCommand(assessment: Assessment): string {
  const { findings } = assessment;
  const split = findings.filter(({ code }) => code === 'METASTORE_SPLIT');
  if (split.length > 0) return adviseRemedy(split);
  const wrongStore = findWrongStore(findings);
  if (wrongStore !== undefined) return adviseRemedy([wrongStore]);
  if (isStoppedBySetting(findings)) return adviseRemedy(findings);
  const down = findings.filter(({ code }) => code === 'SERVER_UNREACHABLE');
  if (down[0] !== undefined) {
    const names = down.flatMap(({ servers = [] }) => servers).join(',');
    return (
      `bring back the servers named above, and assess again (playbook ${down[0].playbook}). ` +
      `If they are permanently lost: \`${nextCommand('repair', '--replace', names)}\``
    );
  }
  const problems = findings.filter(({ severity }) => severity !== 'info');
  const others = problems.filter(({ code }) => code !== 'ARCHIVE_GAP');
  // The general remedy would bring back the nodes of the cluster that a restore has replaced.
  if (others[0]?.code === 'SEGMENT_UNDER_REPLICATED')
    return `start empty nodes in place of the lost ones, and then run \`${nextCommand('repair')}\`.`;
  if (others.length > 0 || problems.length === 0) return adviseRemedy(others);
  if (isGapOpen(assessment)) return adviseRemedy(problems);
  return 'keep the follower running. ARCHIVE_GAP needs no further step, and becomes a note a day after the new base.';
}

function adviseRemedy(findings: Assessment['findings']): string {
  for (const { code, severity, playbook } of findings) {
    if (severity === 'info') continue;
    const remedy = findRemedy(code);
    if (remedy !== undefined) return `resolve ${code}. ${remedy}`;
    if (playbook !== null) return `\`vlog-dr playbook run ${shellText([playbook])}\``;
  }
  return 'no command can improve the situation at present.';
}
