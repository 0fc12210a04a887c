import { nextCommand } from '../../../commandLine.ts';
import { grouped } from '../../../compare.ts';
import { listLoglets } from '../../../evidence.ts';
import type { ClusterId, LogId, ServerId } from '../../../ids.ts';
import { serverId } from '../../../ids.ts';
import type { Restore } from '../../../lineage.ts';
import type { LogletState } from '../../../logletState.ts';
import { formatTime } from '../../../moment.ts';
import { DAY_MS } from '../../../quantities.ts';
import { exportCommand, type Holding } from '../../../reconstruct/holdings.ts';
import { isRestoredAs } from '../../../restorePoint.ts';
import type { RestoreState } from '../../../restoreState.ts';
import { describeRestoring, exportLaterCommand } from '../../../restoreState.ts';
import { intervals, listed, logsText, momentText } from '../../../text.ts';
import type { Finding, FindingCode } from '../../finding.ts';
import { worstFirst } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';

/** The findings that a restore in progress causes, and that its remaining steps end. */
const OF_RESTORE: ReadonlySet<FindingCode> = new Set([
  'SERVER_UNADMITTED',
  'METASTORE_LOST',
  'METASTORE_STARTED_EMPTY',
  'LOGS_MAY_BE_MISSING',
  'RESTORE_UNFINISHED',
]);

function describeChoices({ stage, damaged = [], replaces }: RestoreState, command: string): string {
  const finish = `If that run has stopped, finish the restore with \`${command}\`.`;
  if (stage !== 'copying') return finish;
  const isCopy = replaces.length === 0;
  if (damaged.length > 0)
    return (
      `The restore has found a damaged or missing object. \`${command}\` shows the affected positions. ` +
      `You can also restore another moment${isCopy ? ', with --as-copy' : ''}.`
    );
  return `${finish} To restore another moment instead, add --abandon${isCopy ? ' and --as-copy' : ''} to the command for that moment.`;
}

/** While a cluster is being restored, its logs are not judged, and its servers only for what can stop the restore. */
export function withRunningRestore(
  state: ClusterState,
  findings: readonly Finding[],
  restore: RestoreState,
): { readonly state: ClusterState; readonly findings: readonly Finding[] } {
  const next = nextCommand('restore', '--to', restore.point.id);
  const unfinished: Finding = {
    code: 'RESTORE_UNFINISHED',
    message: `${describeRestoring(restore)} Clients get E_RESTORING, and followers wait. ${describeChoices(restore, String(next))}`,
    next,
  };
  const isMoving = ({ code, serverIds = [] }: Finding): boolean =>
    code === 'WRONG_CLUSTER' &&
    serverIds.every((id) => {
      const answer = state.servers.get(serverId(id))?.server.answer;
      return answer?.kind === 'other cluster' && answer.status.clusterId === restore.formerId;
    });
  const others = findings.filter(
    (one) => one.logId === undefined && !OF_RESTORE.has(one.code) && !isMoving(one),
  );
  const logs = state.logs.filter(({ register }) => register !== undefined);
  return { state: { ...state, logs }, findings: [unfinished, ...others] };
}

/** An unfinished restore of which the MetaStore has no record. */
export interface ForgottenRestore {
  readonly point: RestoreState['point'];
  /** The logs of the point that have no register. */
  readonly missing: readonly LogId[];
  /** The logs of the point that a client has created again, without their entries. */
  readonly recreated: readonly LogId[];
}

export function lacksLogs(restore: ForgottenRestore | undefined): restore is ForgottenRestore {
  return restore !== undefined && restore.missing.length + restore.recreated.length > 0;
}

/** Reports such a restore if the servers show no trace of it, if new logs block it, or if only its last steps remain. */
export function withForgottenRestore(
  findings: readonly Finding[],
  restore: ForgottenRestore | undefined,
): readonly Finding[] {
  if (restore === undefined) return findings;
  const { point, missing, recreated } = restore;
  const code = 'RESTORE_UNFINISHED';
  const next = nextCommand('restore', '--to', point.id);
  const unfinished = `The restore of the moment ${formatTime(point.at)} is not finished`;
  if (missing.length + recreated.length === 0) {
    const message =
      `${unfinished}, although all its logs are open. Until its last steps have run, a later restore may ask ` +
      'which cluster is production. They do not change any entry.';
    return [...findings, { code, severity: 'warning', message, next }];
  }
  if (recreated.length === 0) {
    // A log that was already open needs a rebuild instead, and it may be on an unreachable server.
    if (findings.some((one) => one.code === code || one.code === 'METASTORE_LOST')) return findings;
    const isComplete = findings.every((one) => one.code !== 'SERVER_UNREACHABLE');
    const message = `${unfinished}, and the cluster lacks ${logsText(missing)}.`;
    return [{ code, message, next: isComplete ? next : null }, ...findings];
  }
  const message =
    `${unfinished}, and a client has created ${logsText(recreated)} without the backed-up entries. ` +
    'To restore them, stop the applications, save the new entries of each log with `log read`, start the ' +
    `MetaStore and the LogServers on empty directories, and run \`${next}\`. ` +
    'If you have started over on purpose, run `vlog-dr backup --as-production`.';
  return [{ code, message, next: null }, ...findings.filter((one) => one.code !== code)];
}

export function describeReplacement({
  clusterId,
  restoredAt,
  point,
}: Pick<Restore, 'clusterId' | 'restoredAt' | 'point'>): string {
  return (
    `A restore has replaced this cluster: cluster ${clusterId} was restored at ${momentText(restoredAt)} to the ` +
    `moment ${formatTime(point.at)}, and does not get the entries that are appended here. If it is production now, ` +
    'move the remaining clients to it, and stop this cluster. If it was only a rehearsal, run `vlog-dr backup --as-production` with this configuration.'
  );
}

export function reportReplacement(restore: Parameters<typeof describeReplacement>[0]): Finding {
  return { code: 'RESTORED_ELSEWHERE', message: describeReplacement(restore), next: null };
}

/**
 * Reports each log that `restore --as` has not opened yet, instead of its lost register. Its only loglet is a
 * restored one whose id was derived from another name.
 */
export function withUnopenedLogs(
  state: ClusterState,
  findings: readonly Finding[],
): { readonly state: ClusterState; readonly findings: readonly Finding[] } {
  const { observation } = state;
  const isRenamed = ({ descriptor }: LogletState): boolean => isRestoredAs(descriptor);
  const loglets = grouped(listLoglets(observation), ({ descriptor }) => descriptor.logId);
  const isUnopened = ({ logId, register, snapshot }: LogState): boolean =>
    register === undefined && snapshot === undefined && loglets.get(logId)?.every(isRenamed) === true;
  const unopened = new Set(
    observation.registerReadable ? state.logs.filter(isUnopened).map(({ logId }) => logId) : [],
  );
  if (unopened.size === 0) return { state, findings };
  const unfinished = [...unopened].map(
    (logId): Finding => ({
      code: 'RESTORE_UNFINISHED',
      severity: 'warning',
      next: null,
      message: `A restore with --as is writing the new log ${logId}. No other log is affected. If that run has stopped, repeat its command.`,
    }),
  );
  const others = findings.filter(({ logId }) => logId === undefined || !unopened.has(logId));
  const logs = state.logs.filter(({ logId }) => !unopened.has(logId));
  return { state: { ...state, logs }, findings: [...others, ...unfinished].sort(worstFirst) };
}

/** `lost` are the clusters with the same name whose backups ended before those of this cluster began. */
export function reportRecreation(
  lost: readonly { readonly clusterId: ClusterId; readonly description: string }[],
): Finding[] {
  return lost.map(({ clusterId, description }) => ({
    code: 'CLUSTER_RECREATED',
    message:
      `This cluster has none of the entries of an earlier one with the same name: ${description} ` +
      'To restore that one, stop the applications, save the entries of each new log with `log read`, start the ' +
      'MetaStore and the LogServers on empty directories, and run ' +
      `\`${nextCommand('restore', '--to', 'latest', '--from', clusterId)}\`. ` +
      'If you have started over on purpose, run `vlog-dr backup --as-production`.',
    next: null,
  }));
}

/** It is only a note, and it expires, because an operator who has undone a mistake does not want the later entries. */
export function reportUnexported(restore: RestoreState | undefined, now: number): Finding[] {
  if (restore?.stage !== 'finished' || restore.replaces.length === 0) return [];
  const { clusterId, unexported = [], startedAt, point } = restore;
  if (unexported.length === 0 || now > startedAt + 7 * DAY_MS) return [];
  return [
    {
      code: 'LATER_ENTRIES_NOT_EXPORTED',
      message:
        `The lost cluster had backed up entries of ${logsText(unexported)} after the restored moment, ` +
        `${formatTime(point.at)}. This cluster lacks them, and they expire with the backups of the lost one.`,
      steps: unexported.map((logId) => exportLaterCommand(clusterId, logId)),
    },
  ];
}

/** The servers of the lost cluster that have returned after its restore. */
export interface ReturnedServers {
  readonly serverIds: readonly ServerId[];
  /** Their entries after the restored moment. */
  readonly later: readonly (Holding & { readonly logId: LogId })[];
}

/** The entries of a returned server are exported before the operator is told to remove it. */
export function withReturnedServers(
  { exported }: ClusterState,
  findings: readonly Finding[],
  returned: ReturnedServers | undefined,
): Finding[] {
  return findings.map((finding) => {
    const server = returned?.serverIds.find((id) => finding.serverIds?.includes(id));
    if (finding.code !== 'WRONG_CLUSTER' || returned === undefined || server === undefined) return finding;
    const unsaved = returned.later.filter(
      ({ logletId, servers }) => servers.includes(server) && !exported?.has(logletId),
    );
    const problem = `${server} still belongs to the cluster from which this one was restored. No plan is applied until it is stopped or emptied.`;
    if (unsaved.length === 0) return { ...finding, message: problem };
    const spans = unsaved.map((held) => `${intervals([held])} of log ${held.logId}`);
    return {
      ...finding,
      message: `${problem} First export its entries after the restored moment: ${listed(spans)}.`,
      steps: unsaved.map(({ logId, logletId }) => exportCommand(logId, logletId)),
    };
  });
}
