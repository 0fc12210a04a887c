import { nextCommand } from '../../../commandLine.ts';
import { grouped } from '../../../compare.ts';
import { listLoglets } from '../../../evidence.ts';
import type { ClusterId, LogId, ServerId } from '../../../ids.ts';
import { formatTime } from '../../../moment.ts';
import type { Restore } from '../../../native/lineage/lineage.ts';
import type { LogletState } from '../../../native/logletState.ts';
import { exportCommand, type Holding } from '../../../native/reconstruct/holdings.ts';
import { isRestoredAs } from '../../../native/restorePoint.ts';
import type { RestoreState } from '../../../native/restoreState.ts';
import { exportLaterCommand } from '../../../native/restoreState.ts';
import { DAY_MS } from '../../../quantities.ts';
import { intervals, listed, logsText, momentText } from '../../../text.ts';
import type { Finding } from '../../finding.ts';
import { worstFirst } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';

export function describeReplacement({
  clusterId,
  restoredAt,
  point,
}: Pick<Restore, 'clusterId' | 'restoredAt' | 'point'>): string {
  return (
    `A restore has replaced this cluster: cluster ${clusterId} was restored at ${momentText(restoredAt)} to the ` +
    `moment ${formatTime(point.at)}, and does not get the entries that are appended here. If that cluster is production now, ` +
    'move the remaining clients to it, and stop this one. If your applications use THIS cluster, and that restore was only a rehearsal, ' +
    'run `vlog-dr backup --as-production` with this configuration.'
  );
}

export function reportReplacement(restore: Parameters<typeof describeReplacement>[0]): Finding {
  return { code: 'RESTORED_ELSEWHERE', message: describeReplacement(restore), next: null };
}

/** It is only a warning, because it is the intended state of a rehearsal. */
export const DEMOTED: Finding = {
  code: 'RESTORED_ELSEWHERE',
  severity: 'warning',
  message:
    'This cluster was restored as a replacement, but `backup --as-production` on another cluster has made it a copy. ' +
    "That cluster's backups now count as production's. " +
    'If your applications use THIS cluster, stop the other one, and run `vlog-dr backup --as-production` with this configuration.',
  next: null,
};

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
