import { nextCommand, shellText } from '../../../commandLine.ts';
import type { DrError } from '../../../errors.ts';
import { isRunningUnseen } from '../../../evidence.ts';
import type { LogId, ServerId } from '../../../ids.ts';
import { type IncompleteMoment, offerIncomplete } from '../../../native/incompleteMoment.ts';
import { inflect, listed, listOf, logsText } from '../../../text.ts';
import type { Finding } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';

interface TotalLoss {
  /** The servers that could not be examined. */
  readonly unheard: readonly ServerId[];
  /** The histories that compete for `latest`, if there are several. */
  readonly choices?: readonly { readonly description: string }[];
  /** Describes the newest restore point or archived moment. */
  readonly newest: string | undefined;
  readonly newer?: IncompleteMoment | undefined;
  /** Why the repository may have had a later one. */
  readonly doubts?: readonly string[];
  /** The logs with backed-up entries that the point lacks. */
  readonly later: readonly LogId[];
}

/**
 * Recommends the repository if the MetaStore is empty and no server holds a loglet. A restore point is
 * consistent across logs, but entries that were backed up after it can be restored only log by log, so both
 * may be reported.
 */
export function reportTotalLoss({
  unheard,
  newest,
  newer,
  later,
  choices = [],
  doubts = [],
}: TotalLoss): Finding[] {
  const question =
    choices.length === 0
      ? ''
      : ` The restore will ask which of these is production. ${choices.map(({ description }, index) => `(${index + 1}) ${description}`).join(' ')}`;
  const mayReturn =
    unheard.length === 0 ? '' : ` ${listed(unheard)} did not answer, and may still hold entries.`;
  const lost = `The MetaStore is empty, and no reachable server holds an entry.${mayReturn}`;
  const held =
    newest === undefined
      ? `${lost} The repository has backed-up entries of ${logsText(later)}.`
      : `The repository also has entries of ${logsText(later)} that are later than its last consistent moment.`;
  return listOf<Finding>(
    newest !== undefined && {
      code: 'CLUSTER_LOST',
      message:
        `${lost} The repository has ${newest}. If the old disks are gone, restore it onto these servers. ` +
        `They need not be admitted or formatted again. Later entries are not restored.${newer ? ` ${offerIncomplete(newer)}` : ''}${doubts.map((doubt) => ` ${doubt}`).join('')}${question}`,
      next: nextCommand('restore', '--to', 'latest'),
    },
    later.length > 0 && {
      code: 'ENTRIES_ONLY_IN_REPOSITORY',
      message:
        `${held} If the old disks are gone, \`vlog-dr playbook run restore-in-place\` restores each log ` +
        'as far as it was backed up. The logs may then end at different moments.',
    },
  );
}

/** Returns the servers that could not be examined, or `undefined` unless everything else is empty. */
export function listUnheardIfLost({
  observation,
  unreadable,
  servers,
}: ClusterState): ServerId[] | undefined {
  if (!observation.registerReadable || observation.registers.length > 0 || unreadable.size > 0)
    return undefined;
  const answers = observation.servers.map(({ answer }) => answer);
  const holdsData = answers.some(
    (answer) => answer.kind === 'answered' && answer.loglets.length + answer.damaged.length > 0,
  );
  if (holdsData || observation.servers.some((server) => isRunningUnseen(server))) return undefined;
  const unheard = [...servers].flatMap(([id, { state }]) =>
    state === 'unreachable' || state === 'foreign' ? id : [],
  );
  // The reachable servers may just be spares, which hold no loglets. So if some servers are unreachable, a
  // total loss is reported only if the reachable ones have new disks.
  const hasOnlyNewDisks =
    answers.some(({ kind }) => kind === 'unadmitted') && answers.every(({ kind }) => kind !== 'answered');
  return unheard.length > 0 && !hasOnlyNewDisks ? undefined : unheard;
}

/** A total loss after which automation has created logs on the new disks. */
export interface LossWithNewLogs {
  /** The backed-up logs of which no server holds a loglet. */
  readonly lost: readonly LogId[];
  /** The logs on the new disks. Some may have the name of a lost one. */
  readonly created: readonly LogId[];
  /** Why the configured cluster's own backups, which `restore-in-place` reads, may not be the wanted ones. */
  readonly obstacle?: keyof typeof OBSTACLES;
}

const OBSTACLES = {
  'outdated id': 'the configuration has the id from before an earlier restore',
  'backups of the source': 'that backup belongs to the cluster from which this one was restored',
};

/**
 * Judges by what the servers hold of the backed-up logs. `backedUp` are the logs of the newest moment or restore
 * point, or those with backed-up entries if there is none.
 */
export function findLossWithNewLogs(
  { observation, unreadable, servers, logs }: ClusterState,
  backedUp?: ReadonlySet<LogId>,
): LossWithNewLogs | undefined {
  if (!observation.registerReadable || unreadable.size > 0) return undefined;
  if ([...servers.values()].some(({ state }) => state === 'unreachable' || state === 'foreign'))
    return undefined;
  const disks = new Set(
    observation.servers.flatMap(({ answer }) => (answer.kind === 'silent' ? [] : answer.status.storeId)),
  );
  const isGone = ({ snapshot }: LogState): boolean =>
    snapshot?.segments.every(({ nodeset, copies = [] }) =>
      [...nodeset, ...copies].every(({ storeId }) => !disks.has(storeId)),
    ) ?? false;
  const isOnNewDisks = ({ register }: LogState): boolean =>
    register?.segments.every(({ nodeset }) => nodeset.every(({ storeId }) => disks.has(storeId))) ?? false;
  const lost = logs.filter(isGone);
  const created = logs.filter(({ register }) => register !== undefined);
  const isExplained = logs.every((log) => isGone(log) || (isOnNewDisks(log) && !backedUp?.has(log.logId)));
  if (!isExplained || created.length === 0 || !created.every(isOnNewDisks)) return undefined;
  if (!lost.some(({ logId }) => backedUp?.has(logId) ?? true)) return undefined;
  return { lost: lost.map(({ logId }) => logId), created: created.map(({ logId }) => logId) };
}

/** `newest` describes the newest restore point or archived moment. */
export function reportLossWithNewLogs(
  { lost, created, obstacle: known }: LossWithNewLogs,
  newest: string | undefined,
): Finding {
  const loss =
    `No server holds an entry of the backed-up ${logsText(lost)}: all disks were replaced, and ` +
    `${logsText(created)} ${inflect(created.length, 'was', 'were')} created afterwards.`;
  const startOver =
    `stop what creates logs, save the new entries with \`vlog-dr log read ${shellText(created.slice(0, 1))}\`${created.length > 1 ? ' and likewise for the other new logs' : ''}, ` +
    'start the MetaStore and the LogServers on empty directories, and run `vlog-dr guide`';
  const obstacle = known
    ? OBSTACLES[known]
    : created.some((logId) => lost.includes(logId)) && 'a new log has taken the name of an old one';
  if (obstacle)
    return {
      code: 'CLUSTER_LOST',
      message: `${loss} The repository has ${newest ?? 'the backed-up entries'}, but ${obstacle}. To restore, ${startOver}.`,
      next: null,
      playbook: null,
    };
  const consistent =
    newest === undefined
      ? ''
      : ` To restore ${newest} instead, which is consistent across all logs, ${startOver}.`;
  return {
    code: 'ENTRIES_ONLY_IN_REPOSITORY',
    message:
      `${loss} If the old disks are gone, \`vlog-dr playbook run restore-in-place\` brings back every backed-up entry, ` +
      `and keeps the new ${inflect(created.length, 'log')}.${consistent}`,
    next: nextCommand('playbook run', 'restore-in-place'),
  };
}

/**
 * Recommends the restore to a cluster without logs, if the repository has a point of an earlier one with its
 * name.
 */
export function reportPredecessor(backup: {
  readonly newest: string;
  /** The value of `--to` that selects it. */
  readonly wanted: string;
  /** Why it is not known to be the latest backup. */
  readonly objection: DrError | undefined;
}): Finding {
  const { newest, wanted, objection } = backup;
  const found = `This cluster has no logs. The repository has ${newest}, from an earlier cluster with the same name.`;
  if (objection !== undefined)
    return {
      code: 'RESTORE_AVAILABLE',
      message: `${found} ${objection.message} ${objection.hint}`,
      next: nextCommand('restore-point list'),
    };
  const message = `${found} If this cluster replaces that one, restore it before you create any log.`;
  return { code: 'RESTORE_AVAILABLE', message, next: nextCommand('restore', '--to', wanted) };
}

/** Like `reportPredecessor`, for earlier clusters whose backups `latest` would not select. */
export function reportLostWithSameName(lost: readonly { readonly description: string }[]): Finding[] {
  return lost.map(({ description }) => ({
    code: 'RESTORE_AVAILABLE',
    message:
      `This cluster has no logs. The repository has backups of an earlier cluster with the same name: ${description} ` +
      'If this cluster replaces that one, restore it before you create any log.',
    next: nextCommand('restore', '--to', 'latest'),
  }));
}

/** Whether new logs are in the way of the restore, so that no playbook helps until the servers are emptied. */
export function needsNewStart({
  code,
  playbook,
}: {
  readonly code: string;
  readonly playbook?: string | null;
}): boolean {
  return code === 'CLUSTER_LOST' && playbook === null;
}

/** If only a new start leads back to the backups, the remedies for single logs would lead away from them. */
export function dropLogFindings(
  findings: readonly Finding[],
  ofLoss: readonly Finding[],
): readonly Finding[] {
  return ofLoss.some(needsNewStart) ? findings.filter(({ logId }) => logId === undefined) : findings;
}

/** A recreated log and the lost one with its name cannot be described as one log. */
export function dropLostLogs(state: ClusterState, ofLoss: readonly Finding[]): ClusterState {
  const lost = ofLoss.some(needsNewStart) ? findLossWithNewLogs(state)?.lost : undefined;
  return lost ? { ...state, logs: state.logs.filter(({ logId }) => !lost.includes(logId)) } : state;
}

/** Recommends `restore` for the lost positions of these logs, before the operator gives them up. */
export function adviseRestore(findings: readonly Finding[], restorable: ReadonlySet<LogId>): Finding[] {
  return findings.map((finding) => {
    const { code, logId } = finding;
    const isHeld = code === 'SEGMENT_LOST' && logId !== undefined && restorable.has(logId);
    return isHeld ? { ...finding, next: nextCommand('restore', logId) } : finding;
  });
}
