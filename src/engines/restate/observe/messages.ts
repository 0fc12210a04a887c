import { isPortError, PortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type {
  ApplicationResult,
  MessageCheck,
  StuckInvocation,
} from '../../../core/restate/application/application.ts';
import { findOwner } from '../../../core/restate/application/invocationId.ts';
import type { NewRecord } from '../../../core/restate/logs/records.ts';
import { hasFillers } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { PARTITIONS, toServerId } from '../../../core/restate/values.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import {
  encodeProbeRemoval,
  encodeResultRequest,
  listFillersAndProbes,
  type Partition,
  probeId,
} from '../format/commands.ts';
import { loadSaved, type SavedSet } from '../registers/fill.ts';
import { RETRYING } from '../registers/patch.ts';
import {
  listForgottenCalls,
  listPendingCalls,
  listPinnedToLostDeployments,
  listProbes,
  type PendingCall,
  readStatuses,
} from './invocations.ts';

/**
 * Keeps a partition that was rolled back from reusing the sequence numbers of its messages (see `LossScan`).
 *
 * The fillers go into a loglet of their own, before any chain names it. The partition therefore applies them
 * before it has a leader, and so before it can send anything new. The loglet ends with one probe for each
 * partition. If a probe is accepted, then every later message to that partition has a higher number and is
 * accepted too.
 */

/** The partitions of the cluster under recovery, and the means to write to them. */
export interface Messenger extends Pick<RestateContext, 'cluster' | 'clock'> {
  readonly plan: {
    readonly nodes: readonly { readonly id?: string; readonly address: string }[];
    readonly logs: readonly { readonly logId: LogId; readonly fillers?: { readonly count: bigint } }[];
    readonly stated: { readonly plannedAt?: number };
  };
  readonly partitions: readonly Partition[];
}

export async function openMessenger(input: SavedSet): Promise<Messenger> {
  const { table } = await loadSaved(input);
  if (table === undefined) throw new Error(`the run has no ${PARTITIONS}`);
  return { ...input, partitions: table.partitions };
}

/** Each extra round uses up twice as many numbers as the one before. */
const EXTRA_ROUNDS = 8;
const FIRST_EXTRA_FILLERS = 2_000n;

/**
 * Checks that the probes were accepted. If one was dropped, adds fillers through the leader until a new probe
 * is accepted.
 */
export async function checkMessages(messenger: Messenger): Promise<MessageCheck[]> {
  const { plan, partitions } = messenger;
  const round = BigInt(plan.stated.plannedAt ?? 0) * 1_000n;
  const checks = plan.logs.flatMap(({ logId, fillers }) => {
    const sender = partitions.find((partition) => partition.logId === Number(logId));
    return fillers === undefined || sender === undefined ? [] : [{ logId, sender, count: fillers.count }];
  });
  return await Promise.all(
    checks.map(async ({ logId, sender, count }): Promise<MessageCheck> => {
      try {
        let dropped = await awaitProbes(messenger, { round, sender, receivers: partitions, backlog: count });
        if (dropped.length === 0) return { logId, state: 'accepted' };
        for (let extra = 0; extra < EXTRA_ROUNDS && dropped.length > 0; extra += 1)
          dropped = await sendProbes(messenger, sender, dropped, FIRST_EXTRA_FILLERS << BigInt(extra));
        if (dropped.length === 0) return { logId, state: 'accepted late' };
        return { logId, state: 'dropped', detail: `by partition ${dropped.map(({ id }) => id).join(', ')}` };
      } catch (error) {
        if (!isPortError(error)) throw error;
        return { logId, state: 'unknown', detail: error.message };
      }
    }),
  );
}

/**
 * Sends probes through a partition's outbox, and returns the receivers that dropped theirs. An outbox keeps
 * its order, so every earlier message to the other receivers has been applied by then.
 */
async function sendProbes(
  messenger: Messenger,
  sender: Partition,
  receivers: readonly Partition[],
  fillers = 0n,
): Promise<Partition[]> {
  const round = BigInt(messenger.clock.now());
  const probed = [...new Set([...receivers, sender])];
  for (const records of listFillersAndProbes(round, sender, probed, fillers))
    await append(messenger, sender, records);
  return await awaitProbes(messenger, { round, sender, receivers, backlog: fillers });
}

const PROBE_MS = 120_000;
const MS_PER_FILLER = 5;
/** The probes leave an outbox together, but reach their receivers over different connections. */
const STRAGGLING = { forMs: 10_000, everyMs: 250 };

interface ProbeRound {
  readonly round: bigint;
  readonly sender: Partition;
  readonly receivers: readonly Partition[];
  /** The number of fillers that the sender has to work through first. */
  readonly backlog: bigint;
}

/**
 * A partition always accepts its own probe. That distinguishes a probe that was dropped from one that has not
 * been sent yet.
 */
async function awaitProbes(
  { cluster, clock }: Messenger,
  { round, sender, receivers, backlog }: ProbeRound,
): Promise<Partition[]> {
  const idOf = (receiver: Partition): string => probeId(round, sender, receiver);
  const ids = [...new Set([sender, ...receivers].map(idOf))];
  const read = () => retry(clock, RETRYING, () => readStatuses(cluster, ids));
  const sending = { forMs: PROBE_MS + Number(backlog) * MS_PER_FILLER, everyMs: STRAGGLING.everyMs };
  let arrived = await pollUntil(clock, sending, read, (found) => found.has(idOf(sender)));
  if (!arrived.has(idOf(sender)))
    throw new PortError('unavailable', {
      subject: `restate partition ${sender.id}`,
      message: 'it has not sent its probes yet',
    });
  if (arrived.size < ids.length)
    arrived = await pollUntil(clock, STRAGGLING, read, ({ size }) => size === ids.length);
  return receivers.filter((receiver) => !arrived.has(idOf(receiver)));
}

/** Also removes the probes of an earlier recovery that was interrupted. */
async function removeProbes(messenger: Messenger): Promise<void> {
  const probes = await listProbes(messenger.cluster);
  for (const partition of messenger.partitions) {
    const own = probes.filter((id) => findOwner([partition], id) !== undefined);
    if (own.length > 0) await append(messenger, partition, own.map(encodeProbeRemoval));
  }
}

/**
 * Appends through the partition's current leader. Every record that a recovery writes is safe to append
 * twice.
 */
async function append(
  { cluster, clock, plan }: Messenger,
  partition: Partition,
  records: readonly NewRecord[],
): Promise<void> {
  await retry(clock, RETRYING, async () => {
    const replicas = await cluster.replicas();
    const leader = replicas?.find(({ partitionId, leads }) => partitionId === partition.id && leads);
    const address = leader && plan.nodes.find(({ id }) => id === toServerId(leader.node.id))?.address;
    if (address === undefined)
      throw new PortError('unavailable', {
        subject: `restate partition ${partition.id}`,
        message: 'it has no leader',
      });
    await cluster.records.append(address, partition.id, records);
  });
}

const QUERYING = { forMs: 20_000, everyMs: 500 };

/** With `awaitsDeployments`, a later rebuild may still recover a missing deployment, so none counts as lost. */
export async function checkInvocations(
  messenger: Messenger,
  { awaitsDeployments = false }: { readonly awaitsDeployments?: boolean } = {},
): Promise<ApplicationResult> {
  const { cluster, clock, plan } = messenger;
  try {
    const pinned = awaitsDeployments
      ? []
      : await retry(clock, QUERYING, () => listPinnedToLostDeployments(cluster));
    const calls = hasFillers(plan) ? await settleCalls(messenger) : { resent: 0, unanswered: [] };
    if (hasFillers(plan)) await removeProbes(messenger);
    const forgottenCalls = hasFillers(plan)
      ? await retry(clock, QUERYING, () => listForgottenCalls(cluster))
      : [];
    const stuck = new Map<string, StuckInvocation>();
    for (const { id, target, deployment } of pinned) {
      const reason = `it is pinned to the lost deployment ${deployment}, so register the same code first`;
      stuck.set(id, { id, target, reason, command: `restate invocations resume ${id} --deployment latest` });
    }
    for (const { callerId: id, callerTarget: target, calleeId } of calls.unanswered) {
      const reason = `it is waiting for ${calleeId}, of which Restate has no record`;
      stuck.set(id, { id, target, reason, command: `restate invocations kill ${id}` });
    }
    return {
      resentResults: calls.resent,
      ...((stuck.size > 0 || !awaitsDeployments) && { stuckInvocations: [...stuck.values()] }),
      ...(awaitsDeployments && { invocationsUnchecked: 'the deployments are not recovered yet' }),
      ...(forgottenCalls.length > 0 && { forgottenCalls }),
    };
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
 * Calls from live traffic briefly look the same. Flushing the outboxes before each query distinguishes them:
 * after a flush, a missing callee was never started, and a missing response was never sent.
 */
async function settleCalls(
  messenger: Messenger,
): Promise<{ readonly resent: number; readonly unanswered: readonly PendingCall[] }> {
  const { cluster, clock, partitions } = messenger;
  const listPending = (): Promise<PendingCall[]> => retry(clock, QUERYING, () => listPendingCalls(cluster));
  const pending = await listPending();
  await flush(messenger, pending, 'requests');
  const callees = pending.map(({ calleeId }) => calleeId);
  const statuses = await retry(clock, QUERYING, () => readStatuses(cluster, callees));
  const ended = pending.filter(({ calleeId }) => (statuses.get(calleeId) ?? 'completed') === 'completed');
  if (ended.length === 0) return { resent: 0, unanswered: [] };
  await flush(messenger, ended, 'responses');
  const key = ({ callerId, completionId }: PendingCall): string => `${callerId} ${completionId}`;
  const stillPending = new Set((await listPending()).map(key));
  const orphans = ended.filter((call) => stillPending.has(key(call)));
  const completed = orphans.filter(({ calleeId }) => statuses.has(calleeId));
  for (const partition of partitions) {
    const own = completed.filter(({ calleeId }) => findOwner([partition], calleeId) !== undefined);
    if (own.length > 0) await append(messenger, partition, own.map(encodeResultRequest));
  }
  await flush(messenger, completed, 'responses');
  return { resent: completed.length, unanswered: orphans.filter(({ calleeId }) => !statuses.has(calleeId)) };
}

/**
 * Waits until every in-flight message between the partitions of these calls, in one direction, has been
 * applied.
 */
async function flush(
  messenger: Messenger,
  calls: readonly PendingCall[],
  direction: 'requests' | 'responses',
): Promise<void> {
  const { partitions } = messenger;
  const pairs = calls.map(({ callerId, calleeId }) => ({
    sender: findOwner(partitions, direction === 'requests' ? callerId : calleeId),
    receiver: findOwner(partitions, direction === 'requests' ? calleeId : callerId),
  }));
  await Promise.all(
    partitions.map(async (sender) => {
      const receivers = new Set(
        pairs.flatMap((pair) => (pair.sender === sender && pair.receiver ? [pair.receiver] : [])),
      );
      if (receivers.size === 0 || (await sendProbes(messenger, sender, [...receivers])).length === 0) return;
      throw new PortError('unavailable', {
        subject: `restate partition ${sender.id}`,
        message: 'its messages are not delivered',
      });
    }),
  );
}
