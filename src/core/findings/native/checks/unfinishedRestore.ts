import { nextCommand } from '../../../commandLine.ts';
import { type LogId, serverId } from '../../../ids.ts';
import { metaStoreTraits } from '../../../metaStoreKinds.ts';
import { formatTime } from '../../../moment.ts';
import { describeRestoring, type RestoreState } from '../../../native/restoreState.ts';
import { hasStepsLeft, type RestoreStatus, type UnfinishedRestore } from '../../../native/restoreStatus.ts';
import { listOf, logsText } from '../../../text.ts';
import type { Finding, FindingCode } from '../../finding.ts';
import type { ClusterState } from '../clusterState.ts';
import { listUnheardIfLost } from './clusterLost.ts';

interface Judged {
  readonly state: ClusterState;
  readonly findings: readonly Finding[];
}

const code = 'RESTORE_UNFINISHED';

/** Adds the finding for the state of a restore, and removes the findings and logs that its remaining steps settle. */
export function withRestoreStatus(judged: Judged, status: RestoreStatus): Judged {
  if (!hasStepsLeft(status)) return judged;
  if (status.kind === 'copying' || status.kind === 'opening') return whileRunning(judged, status);
  const { state, findings } = judged;
  // Nothing is left to continue, so the advice for a total loss applies.
  if (listUnheardIfLost(state) !== undefined) return judged;
  const { point } = status.restore;
  const next = nextCommand('restore', '--to', point.id);
  const restore = `The restore of the moment ${formatTime(point.at)}`;
  const has = (wanted: FindingCode): boolean => findings.some((one) => one.code === wanted);
  switch (status.kind) {
    case 'open': {
      const message =
        `${restore} is not finished, although all its logs are open. Until its last steps have run, a later ` +
        'restore may ask which cluster is production. They do not change any entry.';
      return { state, findings: [...findings, { code, severity: 'warning', message, next }] };
    }
    case 'outdated record': {
      const message =
        `${restore} has finished, but the MetaStore still records it as running, so no log can be created, and ` +
        `followers wait. \`${next}\` corrects the record, and does not change any entry.`;
      return withBlocking(judged, { code, message, next });
    }
    case 'needs rebuild': {
      // The ordinary recovery of the MetaStore suffices, because no command waits for the restore after it.
      if (!status.isRecorded && status.missing.length === 0) return judged;
      const message = listOf(
        status.isRecorded
          ? `${restore} is recorded as running, but the MetaStore may be an old copy from that time.`
          : `${restore} is not finished, and the cluster lacks ${logsText(status.missing)}.`,
        `The MetaStore has no current chain of ${logsText(status.outdated)}.`,
        'Rebuild the chains first, and then repeat the restore. Both keep the entries that were appended since.',
      ).join(' ');
      return withBlocking(withoutLogs(judged, status.missing), { code, message, next: null });
    }
    case 'blocked': {
      const message = listOf(
        `${restore} is not finished, and a client has created ${logsText(status.recreated)} without the backed-up entries.`,
        'To restore them, stop the applications, save the new entries of each log with `log read`, start the',
        `MetaStore and the LogServers on empty directories, and run \`${next}\`.`,
        !status.isRecorded && 'If you have started over on purpose, run `vlog-dr backup --as-production`.',
      ).join(' ');
      return withBlocking(withoutLogs(judged, status.missing), { code, message, next: null });
    }
    case 'forgotten': {
      const lacks = `${restore} is not finished, and the cluster lacks ${logsText(status.missing)}.`;
      // An unreachable server may show that a log was already open, and needs a rebuild instead.
      if (has('SERVER_UNREACHABLE'))
        return has('METASTORE_LOST') ? judged : withBlocking(judged, { code, message: lacks, next: null });
      const finding: Finding = state.observation.registerReadable
        ? { code, message: lacks, next }
        : { code, message: `${lacks} The restore can continue once the MetaStore answers.`, next: null };
      return withBlocking(withoutLogs(judged, status.missing), finding);
    }
  }
}

/** The findings that a restore in progress causes, and that its remaining steps end. */
const OF_RESTORE: ReadonlySet<FindingCode> = new Set([
  'SERVER_UNADMITTED',
  'METASTORE_LOST',
  'METASTORE_STARTED_EMPTY',
  'LOGS_MAY_BE_MISSING',
]);

/** While a cluster is being restored, its logs are not judged, and its servers only for what can stop the restore. */
function whileRunning(
  { state, findings }: Judged,
  { kind, restore }: Extract<UnfinishedRestore, { kind: 'copying' | 'opening' }>,
): Judged {
  const next = nextCommand('restore', '--to', restore.point.id);
  const finish = `If that run has stopped, finish the restore with \`${next}\`.`;
  const choices = kind === 'copying' ? describeChoices(restore, finish) : finish;
  const message = `${describeRestoring(restore)} Clients get E_RESTORING, and followers wait. ${choices}`;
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
  return withBlocking({ state: { ...state, logs }, findings: others }, { code, message, next });
}

function describeChoices({ point, damaged = [], replaces }: RestoreState, finish: string): string {
  const isCopy = replaces.length === 0;
  if (damaged.length > 0)
    return (
      `The restore has found a damaged or missing object. \`${nextCommand('restore', '--to', point.id)}\` shows the affected positions. ` +
      `You can also restore another moment${isCopy ? ', with --as-copy' : ''}.`
    );
  return `${finish} To restore another moment instead, add --abandon${isCopy ? ' and --as-copy' : ''} to the command for that moment.`;
}

/** Findings on a log that the restore has begun to open. Resuming the restore clears them. */
const HALF_DONE: ReadonlySet<FindingCode> = new Set(['LOG_STUCK_SEALED', 'LOG_NOT_ACTIVATED']);

/** A partly restored log must not appear as a log whose register was lost. */
function withoutLogs({ state, findings }: Judged, missing: readonly LogId[]): Judged {
  const isMissing = new Set(missing);
  const logs = state.logs.filter(({ logId }) => !isMissing.has(logId));
  const others = findings.filter(
    ({ logId, code }) => logId === undefined || !(isMissing.has(logId) || HALF_DONE.has(code)),
  );
  return { state: { ...state, logs }, findings: others };
}

/** The other findings lose their playbooks, which end with commands that are refused until the restore has finished. */
function withBlocking({ state, findings }: Judged, blocking: Finding): Judged {
  const { isReplicated } = metaStoreTraits(state.metaStore.kind);
  const others = findings.map((finding): Finding => {
    if (finding.code !== 'METASTORE_UNREACHABLE' || !isReplicated) return { ...finding, playbook: null };
    return { ...finding, playbook: null, next: nextCommand('force-new-cluster') };
  });
  return { state, findings: [blocking, ...others] };
}
