import { isPortError, PortError } from '../../../core/errors.ts';
import { findOwner } from '../../../core/restate/invocationId.ts';
import { encodeResultRequest } from '../../../engines/restate/format/commands.ts';
import {
  listPendingCalls,
  listPinnedToLostDeployments,
  type PendingCall,
  readStatuses,
} from '../../../engines/restate/observe/invocations.ts';
import type { Draft } from '../../../plans/plan.ts';
import { StepResult, type Steps, stepResult } from '../../../plans/steps.ts';
import { retry } from '../../../system/retry.ts';
import {
  append,
  checkMessages,
  type Messaging,
  openMessaging,
  removeProbes,
  sendProbes,
} from './messages.ts';
import type { RegistersApplyInput, SavedInput } from './replan.ts';
import {
  type ApplicationResult,
  applicationResultSchema,
  checksInvocations,
  hasFillers,
  messagesStepSchema,
  type RegistersPlan,
  type StuckInvocation,
} from './schema.ts';

/** Checks that the application works once every partition answers calls, and repairs what it can. */
export function applicationSteps(
  plan: Draft<RegistersPlan>,
  current: (context: RegistersApplyInput) => SavedInput,
  isServing: () => boolean,
): { readonly steps: Steps<RegistersApplyInput>; result(context: RegistersApplyInput): ApplicationResult } {
  const messages = stepResult(messagesStepSchema);
  const invocations = new StepResult<ApplicationResult>(applicationResultSchema);
  const mayLose = plan.stated.lost !== undefined || hasFillers(plan);
  let messaging: Promise<Messaging> | undefined;
  const open = (context: RegistersApplyInput) => (messaging ??= openMessaging(current(context)));
  return {
    steps: [
      mayLose &&
        messages.from({
          name: 'check messages',
          describe:
            'Check that every partition accepts a message from each partition that was rolled back. ' +
            'If one does not, advance the sequence numbers further.',
          isNeeded: (context) => isServing() && hasFillers(current(context).plan),
          run: async (context) => checkMessages(await open(context)),
        }),
      (mayLose || checksInvocations(plan)) &&
        invocations.from({
          name: 'check invocations',
          describe: `${mayLose ? 'Send the results of completed calls again to callers that still wait for them. ' : ''}List the invocations that can never finish.`,
          isNeeded: (context) => isServing() && checksInvocations(current(context).plan),
          run: async (context) => checkInvocations(await open(context)),
        }),
    ],
    result: (context) => {
      if (checksInvocations(current(context).plan) && !isServing())
        return { invocationsUnchecked: 'not every partition was seen to answer calls' };
      return { ...(messages.optional && { messages: messages.optional }), ...invocations.optional };
    },
  };
}

const QUERYING = { forMs: 20_000, everyMs: 500 };

export async function checkInvocations(messaging: Messaging): Promise<ApplicationResult> {
  const { cluster, clock, plan } = messaging;
  try {
    const pinned = await retry(clock, QUERYING, () => listPinnedToLostDeployments(cluster));
    const calls = hasFillers(plan) ? await settleCalls(messaging) : { resent: 0, unanswered: [] };
    if (hasFillers(plan)) await removeProbes(messaging);
    const stuck = new Map<string, StuckInvocation>();
    const add = (id: string, target: string, reason: string) =>
      stuck.set(id, { id, target, reason, command: `restate invocations kill ${id}` });
    for (const { callerId, callerTarget, calleeId } of calls.unanswered)
      add(callerId, callerTarget, `it is waiting for ${calleeId}, of which Restate has no record`);
    for (const { id, target, deployment } of pinned)
      add(id, target, `it is pinned to the lost deployment ${deployment}`);
    return { resentResults: calls.resent, stuckInvocations: [...stuck.values()] };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { invocationsUnchecked: error.message };
  }
}

/**
 * A call whose request or response was in the lost records waits forever. If the callee has completed, its
 * result is sent again. If the callee is gone, there is no way to know whether it ran, so the decision is
 * left to the operator.
 *
 * Calls from live traffic briefly look the same. Flushing the outboxes before each query tells them apart:
 * after a flush, a missing callee was never started, and a missing response was never sent.
 */
async function settleCalls(
  messaging: Messaging,
): Promise<{ readonly resent: number; readonly unanswered: readonly PendingCall[] }> {
  const { cluster, clock, partitions } = messaging;
  const listPending = (): Promise<PendingCall[]> => retry(clock, QUERYING, () => listPendingCalls(cluster));
  const pending = await listPending();
  await flush(messaging, pending, 'requests');
  const callees = pending.map(({ calleeId }) => calleeId);
  const statuses = await retry(clock, QUERYING, () => readStatuses(cluster, callees));
  const ended = pending.filter(({ calleeId }) => (statuses.get(calleeId) ?? 'completed') === 'completed');
  if (ended.length === 0) return { resent: 0, unanswered: [] };
  await flush(messaging, ended, 'responses');
  const key = ({ callerId, completionId }: PendingCall): string => `${callerId} ${completionId}`;
  const stillPending = new Set((await listPending()).map(key));
  const orphans = ended.filter((call) => stillPending.has(key(call)));
  const completed = orphans.filter(({ calleeId }) => statuses.has(calleeId));
  for (const partition of partitions) {
    const own = completed.filter(({ calleeId }) => findOwner([partition], calleeId) !== undefined);
    if (own.length > 0) await append(messaging, partition, own.map(encodeResultRequest));
  }
  await flush(messaging, completed, 'responses');
  return { resent: completed.length, unanswered: orphans.filter(({ calleeId }) => !statuses.has(calleeId)) };
}

/**
 * Waits until every in-flight message between the partitions of these calls, in one direction, has been
 * applied.
 */
async function flush(
  messaging: Messaging,
  calls: readonly PendingCall[],
  direction: 'requests' | 'responses',
): Promise<void> {
  const { partitions } = messaging;
  const pairs = calls.map(({ callerId, calleeId }) => ({
    sender: findOwner(partitions, direction === 'requests' ? callerId : calleeId),
    receiver: findOwner(partitions, direction === 'requests' ? calleeId : callerId),
  }));
  await Promise.all(
    partitions.map(async (sender) => {
      const receivers = new Set(
        pairs.flatMap((pair) => (pair.sender === sender && pair.receiver ? [pair.receiver] : [])),
      );
      if (receivers.size === 0 || (await sendProbes(messaging, sender, [...receivers])).length === 0) return;
      throw new PortError('unavailable', {
        subject: `restate partition ${sender.id}`,
        message: 'its messages are not delivered',
      });
    }),
  );
}
