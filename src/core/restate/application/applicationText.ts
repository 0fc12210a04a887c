import { grouped } from '../../compare.ts';
import { inflect, listOf, momentText, plural } from '../../text.ts';
import type { NamedInvocation } from '../logs/records.ts';
import type { RestateLogPlan } from '../rebuild/rebuildPlan.ts';
import { printable } from '../text.ts';
import type { ApplicationResult, ForgottenCall, MessageCheck } from './application.ts';

/**
 * Describes a loss and a recovery in the terms of the application. The screen gets a summary; `--json` has
 * the full lists.
 */

const SERVICES_SHOWN = 8;
const KEYS_SHOWN = 5;
const STUCK_SHOWN = 10;

export function describeLoss({ logId, loss: { application } }: RestateLogPlan): string[] {
  if (application === undefined) return [];
  const { since, until, invocations, allRecordsRead } = application;
  const services = groupByService(invocations);
  const unnamed = invocations.filter(({ service }) => service === undefined).length;
  return listOf(
    since === undefined
      ? `It is unknown when the lost records of partition ${logId} begin, ` +
          'because no surviving record precedes them.'
      : `Partition ${logId} loses any work that it acknowledged after ${momentText(since)}.`,
    until !== undefined && `The lost records continue until at least ${momentText(until)}.`,
    invocations.length === 0
      ? 'No surviving record names an affected invocation.'
      : `Surviving records name ${plural(invocations.length, 'affected invocation')} (--json lists them):`,
    ...services
      .slice(0, SERVICES_SHOWN)
      .map(([service, own]) => `  ${printable(service)}: ${own.length}${describeKeys(own)}`),
    services.length > SERVICES_SHOWN && `  and ${plural(services.length - SERVICES_SHOWN, 'more service')}`,
    unnamed > 0 && `  known only by id: ${unnamed}`,
    !allRecordsRead && 'Some surviving records were not read, and may name more.',
  ).map((line) => `    ${line}`);
}

/** The service with the most invocations comes first. */
function groupByService(invocations: readonly NamedInvocation[]): [string, NamedInvocation[]][] {
  const groups = grouped(invocations, ({ service }) => service);
  return [...groups].sort(([a, one], [b, other]) => other.length - one.length || (a < b ? -1 : 1));
}

function describeKeys(invocations: readonly NamedInvocation[]): string {
  const keys = [...new Set(invocations.flatMap(({ key }) => key ?? []))].sort();
  if (keys.length === 0) return '';
  const more = keys.length > KEYS_SHOWN ? ` and ${keys.length - KEYS_SHOWN} more` : '';
  const shown = keys.slice(0, KEYS_SHOWN).map((key) => printable(key));
  return `, with ${inflect(keys.length, 'key')} ${shown.join(', ')}${more}`;
}

export function describeApplication(result: ApplicationResult): string[] {
  const { messages = [], resentResults = 0, stuckInvocations: stuck, invocationsUnchecked } = result;
  const failed = messages.filter(({ state }) => state !== 'accepted');
  return listOf(
    result.features && FEATURES[result.features],
    messages.length > 0 &&
      failed.length === 0 &&
      'Every partition accepts new messages from the partitions that were rolled back.',
    ...failed.map(describeMessages),
    resentResults > 0 &&
      `${plural(resentResults, 'waiting call')} received the result of a callee that had already completed.`,
    invocationsUnchecked !== undefined &&
      `NOT CHECKED: whether some invocations can never finish (${invocationsUnchecked}).`,
    stuck?.length === 0 && 'No invocation waits for a lost call or is pinned to a lost deployment.',
    // These come first, because killing a stuck callee sends its result.
    ...describeForgotten(result.forgottenCalls ?? []),
    ...describeStuck(stuck ?? []),
  );
}

const FEATURES = {
  confirmed: 'Stored invocations confirm the features of the cluster.',
  corrected:
    'Stored invocations showed that the cluster had other features than the default. They were corrected.',
  'no evidence':
    'No stored invocation has an idempotency key that depends on the features, so the default stays.',
  unchecked: 'NOT CHECKED: whether the features are right. The partitions or the admin API did not answer.',
} as const;

function describeMessages({ logId, state, detail }: MessageCheck): string {
  if (state === 'accepted late')
    return (
      `WARN: other partitions accept messages from partition ${logId} now, ` +
      'but may have dropped calls and one-way sends that it made during the recovery.'
    );
  return state === 'dropped'
    ? `CRITICAL: new calls and one-way sends from partition ${logId} are DROPPED ${detail}. ` +
        'Keep traffic away from the cluster, and restore it from a restore point.'
    : `NOT CHECKED: whether other partitions accept new messages from partition ${logId} (${detail}).`;
}

function describeForgotten(calls: readonly ForgottenCall[]): string[] {
  const callers = [...new Map(calls.map((call) => [call.callerId, call])).values()];
  if (callers.length === 0) return [];
  // Killing an invocation sends its result, so a caller that has forgotten it must be killed first.
  const parents = new Map(calls.map(({ calleeId, callerId }) => [calleeId, callerId]));
  const findDepth = (id: string | undefined): number =>
    id === undefined ? 0 : 1 + findDepth(parents.get(id));
  callers.sort((a, b) => findDepth(a.callerId) - findDepth(b.callerId));
  return listOf(
    `CRITICAL: the rollback has made ${plural(callers.length, 'invocation')} forget a call that is still running. ` +
      "If its result arrives before the caller has repeated that call, Restate stops the caller's partition permanently. " +
      'Do not kill or cancel the callees. Unless a call was a one-way send or has been repeated, kill the callers now, in this order:',
    ...callers
      .slice(0, STUCK_SHOWN)
      .map(
        ({ callerId, callerTarget, calleeId }) =>
          `  restate invocations kill ${callerId}  # ${printable(callerTarget)} had started ${calleeId}`,
      ),
    describeUnlisted(callers.length),
  );
}

function describeUnlisted(total: number): string | false {
  return (
    total > STUCK_SHOWN &&
    `  and ${total - STUCK_SHOWN} more, listed in the journal of this run and by --json.`
  );
}

function describeStuck(stuck: NonNullable<ApplicationResult['stuckInvocations']>): string[] {
  if (stuck.length === 0) return [];
  return listOf(
    `STUCK: ${plural(stuck.length, 'invocation')} cannot finish without your help. ` +
      'Later calls to the same object wait until you run:',
    ...stuck
      .slice(0, STUCK_SHOWN)
      .map(({ command, target, reason }) => `  ${command}  # ${printable(target)}: ${reason}`),
    describeUnlisted(stuck.length),
  );
}

/** Whether the operator has something to do or to check. */
export function needsAttention(result: ApplicationResult): boolean {
  const { messages = [], stuckInvocations = [], forgottenCalls = [], invocationsUnchecked } = result;
  const areAccepted = messages.every(({ state }) => state === 'accepted');
  return (
    !areAccepted || stuckInvocations.length + forgottenCalls.length > 0 || invocationsUnchecked !== undefined
  );
}

export const PARTITIONS_DIVERGE =
  'The partitions roll back to different points in time. A call between two of them may have taken ' +
  'effect on one side only. An invocation that rolls back to an earlier step repeats its later ' +
  'calls and side effects, and waits again for promises and awakeables that were already resolved. ' +
  'If it gets the result of a call that it has not repeated yet, Restate stops its partition permanently. ' +
  'Reconcile the affected keys afterwards.';
