import { inlineCommand } from '../../core/commandLine.ts';
import { sumBy } from '../../core/compare.ts';
import { formatTime } from '../../core/moment.ts';
import { describeFailing } from '../../core/restate/application/failingInvocations.ts';
import { describeProducers } from '../../core/restate/application/producers.ts';
import { describeServices } from '../../core/restate/application/services.ts';
import {
  describePlannedPause,
  describeSubscriptions,
  RESUME_FLAG,
} from '../../core/restate/application/subscriptions.ts';
import type { StandbyLoss } from '../../core/restate/standby/standby.ts';
import { durationText, listOf, plural, truncateLines } from '../../core/text.ts';
import { describeUnconfirmed } from '../../engines/restate/observe/tails.ts';
import type { StandbyEvent } from '../../engines/restate/standby/follower.ts';
import { endingText, titleOf } from '../../plans/text.ts';
import type { Promoted, PromotePlan, StandbyStatus } from './schema.ts';

export function summarizeLoss(loss: StandbyLoss | undefined): string {
  if (loss === undefined)
    return 'Loss: none. The standby receives every record that production has committed.';
  const between =
    loss.newestAt > loss.at
      ? ` Some of the next ${durationText(loss.newestAt - loss.at)} may be retained.`
      : '';
  return `Loss: the work that production did after ${formatTime(loss.at)}.${between}`;
}

export function describeArchiveAge({ archiveAgeMs }: Pick<PromotePlan, 'archiveAgeMs'>): string[] {
  return listOf(
    archiveAgeMs !== undefined &&
      `The archive ended ${durationText(archiveAgeMs)} before this plan. If production ran for longer, ` +
        'that work is lost too.',
  );
}

function describeLoss(loss: StandbyLoss | undefined): string[] {
  if (loss === undefined) return [summarizeLoss(loss)];
  const { archivedUntil, records, calls, setBack } = loss;
  if (archivedUntil === undefined)
    return [summarizeLoss(loss), 'The archive was not read, so the lost calls cannot be listed.'];
  // Callers choose the keys, so they are quoted to keep control characters off the terminal.
  const lines = calls.map(
    ({ id, target, idempotencyKey: key }) =>
      `  ${JSON.stringify(target)} ` +
      `${id}${key === undefined ? '' : `, idempotency key ${JSON.stringify(key)}`}`,
  );
  return listOf(
    summarizeLoss(loss),
    records > 0 &&
      `The archive has ${plural(records, 'record')} beyond the last proven cut, with ` +
        `${plural(calls.length, 'incoming call')} and the progress of ` +
        `${plural(setBack, 'other invocation')}.`,
    ...truncateLines(lines),
    `The archive is complete up to ${formatTime(archivedUntil)}, so later calls may be lost without ` +
      'being listed.',
  );
}

export function statusText({
  phase,
  source,
  fingerprint,
  at,
  lagMs,
  loss,
  nodes,
  partitions,
  alarms,
}: StandbyStatus): string {
  if (lagMs === null || loss === null)
    return `These nodes are no longer a standby. They were promoted, and are now cluster ${fingerprint}.`;
  const isKnown = partitions.every(({ unapplied }) => unapplied !== null);
  return listOf(
    `${alarms.length === 0 ? 'OK' : 'WARN'}: standby of cluster ${source}, in the phase "${phase}".`,
    ...alarms.map(({ message }) => `  ${message}`),
    `Lag: ${durationText(lagMs)}. The last proven cut is at ${formatTime(at)}.`,
    `Nodes: ${nodes.filter(({ isReachable }) => isReachable).length} of ${nodes.length} reachable.`,
    isKnown &&
      `Partitions: ${partitions.length}, with ${plural(
        sumBy(partitions, ({ unapplied }) => unapplied ?? 0),
        'record',
      )} left to apply.`,
    ...(phase === 'seeding' ? [] : ['', 'If the standby were promoted now:', ...describeLoss(loss)]),
  ).join('\n');
}

export function planText(plan: PromotePlan): string {
  const { production, replaces, loss, services, decision } = plan;
  const title = titleOf(
    plan,
    `${production ? 'switch' : 'fail'} over from cluster ${replaces} to its standby`,
  );
  const body =
    decision === 'nothing to do'
      ? ['The standby has already been promoted.']
      : [
          ...describeLoss(loss),
          ...describeArchiveAge(plan),
          ...describeServices(services),
          ...describePlannedPause(plan.subscriptions ?? []),
          ...describeProducers(plan.producers, loss?.at),
        ];
  return [title, ...body, ...endingText(plan, { remedy: 'Remove the cause' })].join('\n');
}

export function promotedText(
  { fingerprint, subscriptions, producers }: PromotePlan,
  { partitions, loss, configUpdated, isRecorded, pausedSubscriptions, failingInvocations }: Promoted,
  configFile: string,
): string {
  const silent = partitions.filter(({ writable }) => !writable);
  return listOf(
    `${silent.length === 0 ? 'OK' : 'WARN'}: the standby is promoted. ` +
      `${partitions.length - silent.length} of ${plural(partitions.length, 'partition')} answered a call.`,
    ...truncateLines(
      silent.map(
        ({ logId, ...why }) => `  Partition ${logId} ${describeUnconfirmed(why, 'does not answer yet')}.`,
      ),
    ),
    ...describeLoss(loss),
    ...describeFailing(failingInvocations),
    ...describeProducers(producers, loss?.at),
    ...describeSubscriptions(pausedSubscriptions ?? []),
    subscriptions !== undefined &&
      !pausedSubscriptions?.every(({ isResumed }) => isResumed) &&
      `Kafka delivers no events to the paused subscriptions until you run ${inlineCommand('restore', RESUME_FLAG, '--apply')}.`,
    configUpdated
      ? `${configFile} now names the new cluster, ${fingerprint}.`
      : `Set \`cluster.fingerprint\` to "${fingerprint}" in ${configFile}.`,
    'Send your clients to the new cluster, and stop the old nodes. New work is not backed up until a ' +
      'follower runs.',
    !isRecorded &&
      'WARN: the repository does not record the promotion yet, so the old follower cannot notice it. ' +
        'Start the new follower with keys that can write.',
  ).join('\n');
}

export function formatEvent(event: StandbyEvent): string {
  switch (event.event) {
    case 'started':
      return `reading ${event.repository}${event.metrics === null ? '' : `, metrics at ${event.metrics}`}`;
    case 'following':
      return `following cluster ${event.source} from ${formatTime(event.at)}`;
    case 'trimmed':
      return `trimmed the logs after ${plural(event.snapshots, 'new snapshot')}`;
    case 'alarm':
      return `ALARM ${event.kind}: ${event.message}`;
    case 'cleared':
      return `cleared: ${event.kind}`;
    case 'ended':
      return event.isPromoted
        ? 'ended: the standby was promoted'
        : `ended with ${plural(event.alarms.length, 'active alarm')}`;
  }
}
