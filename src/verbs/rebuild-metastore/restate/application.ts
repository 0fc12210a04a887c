import { isPortError, PortError } from '../../../core/errors.ts';
import { findOwner } from '../../../core/restate/invocationId.ts';
import { encodeResultRequest } from '../../../engines/restate/format/commands.ts';
import {
  listPendingCalls,
  listPinnedToLostDeployments,
  type PendingCall,
  readStatuses,
} from '../../../engines/restate/invocations.ts';
import { retry } from '../../../system/retry.ts';
import { checksInvocations, hasFillers, STEPS } from './actions.ts';
import type { KeptInput } from './again.ts';
import {
  append,
  checkMessages,
  type Messaging,
  openMessaging,
  removeProbes,
  sendProbes,
} from './messages.ts';
import {
  type ApplicationResult,
  applicationResultSchema,
  messagesStepSchema,
  type RestateLogResult,
  type StuckInvocation,
} from './schema.ts';

/** After the logs take records again: checks that the application works, and repairs what it can. */
export async function checkApplication(
  input: KeptInput,
  logs: readonly RestateLogResult[],
): Promise<ApplicationResult> {
  const { journal, plan } = input;
  if (!checksInvocations(plan)) return {};
  if (logs.some(({ writable }) => !writable))
    return { invocationsUnchecked: 'not every partition answers calls' };
  const messaging = await openMessaging(input);
  const messages = hasFillers(plan)
    ? await journal.step(STEPS.checkMessages, () => checkMessages(messaging), messagesStepSchema.parse)
    : undefined;
  const invocations = await journal.step(
    STEPS.checkInvocations,
    () => checkInvocations(messaging),
    applicationResultSchema.parse,
  );
  return { ...(messages !== undefined && { messages }), ...invocations };
}

const QUERYING = { forMs: 20_000, everyMs: 500 };

async function checkInvocations(messaging: Messaging): Promise<ApplicationResult> {
  const { parts, clock, plan } = messaging;
  try {
    const pinned = await retry(clock, QUERYING, () => listPinnedToLostDeployments(parts.cluster));
    const calls = hasFillers(plan) ? await settleCalls(messaging) : { resent: 0, unanswered: [] };
    if (hasFillers(plan)) await removeProbes(messaging);
    const stuck = [
      ...calls.unanswered.map(({ callerId, callerTarget, calleeId }) =>
        describeStuck(callerId, callerTarget, `it waits for ${calleeId}, of which Restate has no record`),
      ),
      ...pinned.map(({ id, target, deployment }) =>
        describeStuck(id, target, `it is pinned to the lost deployment ${deployment}`),
      ),
    ];
    return {
      resentResults: calls.resent,
      stuckInvocations: [...new Map(stuck.map((one) => [one.id, one])).values()],
    };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { invocationsUnchecked: error.message };
  }
}

function describeStuck(id: string, target: string, reason: string): StuckInvocation {
  return { id, target, reason, command: `restate invocations kill ${id}` };
}

/**
 * A call whose request or response was in the lost records waits for ever. If the callee has completed, its result is sent again.
 * If the callee is gone, it is unknown whether it ran, so the decision is left to the operator.
 *
 * Calls of live traffic look the same for a moment. Flushing the outboxes before each query separates them: afterwards a callee
 * that is missing was never started, and a response that is missing was never sent.
 */
async function settleCalls(
  messaging: Messaging,
): Promise<{ readonly resent: number; readonly unanswered: readonly PendingCall[] }> {
  const { parts, clock, partitions } = messaging;
  const listPending = (): Promise<PendingCall[]> =>
    retry(clock, QUERYING, () => listPendingCalls(parts.cluster));
  const pending = await listPending();
  await flush(
    messaging,
    pending.map(({ callerId, calleeId }) => [callerId, calleeId]),
  );
  const statuses = await retry(clock, QUERYING, () =>
    readStatuses(
      parts.cluster,
      pending.map(({ calleeId }) => calleeId),
    ),
  );
  const ended = pending.filter(({ calleeId }) => (statuses.get(calleeId) ?? 'completed') === 'completed');
  if (ended.length === 0) return { resent: 0, unanswered: [] };
  await flush(
    messaging,
    ended.map(({ callerId, calleeId }) => [calleeId, callerId]),
  );
  const key = ({ callerId, completionId }: PendingCall): string => `${callerId} ${completionId}`;
  const stillPending = new Set((await listPending()).map(key));
  const orphans = ended.filter((call) => stillPending.has(key(call)));
  const completed = orphans.filter(({ calleeId }) => statuses.has(calleeId));
  for (const partition of partitions) {
    const own = completed.filter(({ calleeId }) => findOwner([partition], calleeId) !== undefined);
    if (own.length > 0) await append(messaging, partition, own.map(encodeResultRequest));
  }
  await flush(
    messaging,
    completed.map(({ callerId, calleeId }) => [calleeId, callerId]),
  );
  return { resent: completed.length, unanswered: orphans.filter(({ calleeId }) => !statuses.has(calleeId)) };
}

/** Waits until every message that is under way between the partitions of these invocations has been applied. */
async function flush(
  messaging: Messaging,
  routes: readonly (readonly [from: string, to: string])[],
): Promise<void> {
  const { partitions } = messaging;
  const pairs = routes.map(([from, to]) => ({
    sender: findOwner(partitions, from),
    receiver: findOwner(partitions, to),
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
