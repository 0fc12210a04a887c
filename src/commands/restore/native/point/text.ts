import type { Output } from '../../../../cli/app.ts';
import { shellText } from '../../../../core/commandLine.ts';
import { decodeLogStep } from '../../../../core/logSteps.ts';
import { formatTime } from '../../../../core/moment.ts';
import { describeIncomplete } from '../../../../core/native/incompleteMoment.ts';
import { describeLogGaps } from '../../../../core/native/restorePoint.ts';
import { exportLaterCommand, type RestoreState } from '../../../../core/native/restoreState.ts';
import {
  listed,
  listOf,
  logsText,
  momentText,
  plural,
  ranges,
  truncateLines,
} from '../../../../core/text.ts';
import type { PlanAction } from '../../../../plans/plan.ts';
import { describeReplacement, endingText, pointTitle, titleOf } from '../../../../plans/text.ts';
import { timingText } from '../timing.ts';
import { orderText } from './order.ts';
import type { PlannedPoint, RestorePointPlan } from './schema.ts';

/** Formats the plan of a whole-cluster restore for the operator to review. */
export function restorePointText(plan: RestorePointPlan, { table }: Output): string {
  const { point, logs, createdLater, later = [] } = plan;
  const counts = new Map(later.map(({ logId, entries }) => [logId, entries]));
  const rows = logs.map(({ logId, from, end, bytes, state, laterTo = end }) => [
    logId,
    String(from),
    String(end),
    String(bytes),
    state === 'to restore'
      ? String(counts.get(logId) ?? (plan.later ? 0 : laterTo - end))
      : plan.appendFirst
        ? 'already open'
        : 'already restored',
  ]);
  // The table already describes the step of each log.
  const isOfLog = ({ step }: PlanAction): boolean => decodeLogStep(step) !== undefined;
  const says = plan.appendFirst
    ? 'Only if the repository is read-only, copy the history now.'
    : 'Write the entries of each log to the servers.';
  const first = plan.actions.find(isOfLog);
  const actions = plan.actions
    .filter((action) => action === first || !isOfLog(action))
    .map((action) => (action === first ? { step: 'restore', says } : action));
  return listOf(
    titleOf(plan, `restore ${point.cluster.name} to ${cutTitle(point)}`),
    point.archived
      ? `This moment contains every entry that was acknowledged before it${plan.incomplete ? `, except in ${logsText(plan.incomplete)}` : ''}.`
      : `The restore point was created on ${momentText(point.at)}.`,
    timingText(plan),
    plan.isResumed && 'An earlier run has begun this restore. This plan finishes it.',
    plan.decision !== 'refuse' && roleText(plan),
    table(['log', 'from', 'end', 'bytes', 'later entries in the repository'], rows),
    `GONE: every entry ${plan.isResumed ? 'that the lost cluster had ' : ''}at or after the end of its log. It is unknown how many never reached the repository.`,
    createdLater.length > 0 && `GONE: logs created after the point: ${createdLater.join(', ')}`,
    ...incompleteText(plan),
    ...orderText(plan),
    unheardText(plan),
    laterText(plan, plan.decision === 'nothing to do'),
    newerText(plan),
    ...truncateLines(describeLogGaps(logs)),
    ...leftBehindText(plan),
    ...endingText({ ...plan, actions, problems: truncateLines(plan.problems) }),
  ).join('\n');
}

/** Says whether the restored cluster takes the place of another one. */
export function roleText({ replaces, cluster, point }: RestorePointPlan): string {
  if (replaces.length === 0)
    return `COPY: ${cluster.name} replaces no cluster. Its backups never change what ${point.cluster.name} restores or keeps.`;
  const clusters = replaces.map(({ clusterId, lastAt }) =>
    lastAt === 0 ? clusterId : `${clusterId} (last moment ${momentText(lastAt)})`,
  );
  return describeReplacement(clusters);
}

export function cutTitle(point: PlannedPoint): string {
  return point.archived ? `the archived moment ${formatTime(point.at)}` : pointTitle(point);
}

/** Says how many backed-up entries follow the restored moment, and how to get them. */
export function laterText(
  { later = [], cluster, newClusterId = cluster.id }: RestorePointPlan,
  isRestored: boolean,
): string | undefined {
  const [first, ...others] = later;
  if (first === undefined) return undefined;
  const count = later.reduce((sum, { entries }) => sum + entries, 0);
  const command = `\`${exportLaterCommand(newClusterId, first.logId)}\``;
  return (
    `The repository holds ${plural(count, 'later entry')} of ${logsText(later.map(({ logId }) => logId))}. ` +
    `${isRestored ? 'Save' : 'Once the cluster is restored, save'} them with ${command}${others.length > 0 ? ', and likewise for each other log' : ''}.`
  );
}

export function unheardText({ unheard }: RestorePointPlan): string | undefined {
  return unheard && `WARN: ${listed(unheard)} did not answer, and may still hold later entries.`;
}

function newerText({ newer, decision }: RestorePointPlan): string | undefined {
  if (newer === undefined || decision === 'nothing to do') return undefined;
  return `NEWER: ${describeIncomplete(newer)} To restore that moment instead, add \`--accept-loss ${shellText([newer.incomplete.join(',')])}\`.`;
}

export function doubtText({ doubts }: Pick<RestorePointPlan, 'doubts'>): string | undefined {
  return doubts && 'Loss: the repository may have had a later moment, whose entries are not restored.';
}

export function incompleteText(plan: RestorePointPlan): readonly string[] {
  const lines = (plan.incomplete ?? []).map((logId) => {
    const end = plan.logs.find((log) => log.logId === logId)?.end;
    return end === undefined
      ? `Loss: log ${logId} is not restored, because the moment holds nothing of it.`
      : `Loss: log ${logId} is incomplete. It lacks any entries from position ${end} on, although other logs may depend on them.`;
  });
  return listOf(doubtText(plan), ...truncateLines(lines));
}

export function lossText({ logs }: Pick<RestorePointPlan, 'logs'>): readonly string[] {
  return truncateLines(
    logs.flatMap(({ logId, unreadable }) =>
      unreadable === undefined
        ? []
        : `Loss: positions ${ranges(unreadable)} of log ${logId} are not restored.`,
    ),
  );
}

export function leftBehindText({ leftBehind = [] }: RestorePointPlan): readonly string[] {
  return truncateLines(
    leftBehind.map(
      ({ clusterId, logId, from, to }) =>
        `NOT RESTORED: positions ${from} to ${to} of log ${logId}, which cluster ${clusterId} has backed up.`,
    ),
  );
}

/** Uses the recorded restore instead of the plan, because an earlier run may have changed the id. */
export function newIdText(restore: RestoreState | undefined): string | undefined {
  return (
    restore?.formerId &&
    `The cluster's id is now ${restore.clusterId}. Clients need the changed configuration, and a restart.`
  );
}
