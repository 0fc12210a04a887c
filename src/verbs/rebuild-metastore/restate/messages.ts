import { smallest } from '../../../core/compare.ts';
import { isPortError, PortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { findOwner, formatInvocationId } from '../../../core/restate/invocationId.ts';
import type { NewRecord } from '../../../core/restate/records.ts';
import { PARTITIONS, type PartitionTable, toServerId } from '../../../core/restate/values.ts';
import { encodeFiller, encodeProbe, encodeProbeRemoval } from '../../../engines/restate/format/commands.ts';
import { listProbes, readStatuses } from '../../../engines/restate/observe/invocations.ts';
import { pollUntil, retry } from '../../../system/retry.ts';
import { RETRYING, storeAndSeal } from './newLoglets.ts';
import { loadSaved, type SavedInput } from './replan.ts';
import type { MessageCheck } from './schema.ts';

/**
 * Keeps a partition that was rolled back from reusing the sequence numbers of its messages (see `LossScan`).
 *
 * The fillers go into a loglet of their own, before any chain names it. The partition therefore applies them
 * before it has a leader, and so before it can send anything new. The loglet ends with one probe for each
 * partition. If a probe is accepted, then every later message to that partition has a higher number and is
 * accepted too.
 */

type Partition = PartitionTable['partitions'][number];

/** The partitions of the cluster under recovery, and the means to write to them. */
export interface Messaging extends Pick<SavedInput, 'cluster' | 'clock'> {
  readonly plan: {
    readonly nodes: readonly { readonly id?: string; readonly address: string }[];
    readonly logs: readonly { readonly logId: LogId; readonly fillers?: { readonly count: bigint } }[];
    readonly stated: { readonly plannedAt?: number };
  };
  readonly partitions: readonly Partition[];
}

export async function openMessaging(input: SavedInput): Promise<Messaging> {
  const { table } = await loadSaved(input);
  if (table === undefined) throw new Error(`the run has no ${PARTITIONS}`);
  return { ...input, partitions: table.partitions };
}

const BATCH = 2_000n;

/**
 * Stores the fillers and probes on every surviving log-server, and seals their loglets. Storing them again is
 * harmless.
 */
export async function storeFillers(input: SavedInput): Promise<void> {
  const { plan, cluster } = input;
  const { partitions } = await openMessaging(input);
  const { chains } = await loadSaved(input);
  const round = BigInt(plan.stated.plannedAt ?? 0) * 1_000n;
  for (const { logId, fillers } of plan.logs) {
    if (fillers === undefined) continue;
    const sender = partitions.find((partition) => partition.logId === Number(logId));
    if (sender === undefined) throw new Error(`the run's ${PARTITIONS} has no log ${logId}`);
    await storeAndSeal(input, chains, {
      logId,
      logletId: fillers.logletId,
      batches: () => listFillersAndProbes(round, sender, partitions, fillers.count),
      store: (address, loglet, batch) =>
        cluster.records.store(address, loglet, { ...batch, createdAt: Number(round) }),
    });
  }
}

/**
 * The batches of records that `checkMessages` expects a partition to apply. `round` is the time of planning
 * in milliseconds.
 */
export function listFillersAndProbes(
  round: bigint,
  sender: Partition,
  receivers: readonly Partition[],
  count: bigint,
): NewRecord[][] {
  const probes = receivers.map((receiver) => encodeProbe(sender.from, probeId(round, sender, receiver)));
  return [...fillerBatches(sender, count), probes];
}

function fillerBatches(sender: Partition, count: bigint): NewRecord[][] {
  const full: NewRecord[] = Array(Number(BATCH)).fill(encodeFiller(sender.from));
  const batches: NewRecord[][] = [];
  for (let left = count; left > 0n; left -= BATCH)
    batches.push(left >= BATCH ? full : full.slice(0, Number(smallest(left, BATCH))));
  return batches;
}

/** `round` is a time in milliseconds, which keeps the probes of different rounds and recoveries apart. */
function probeId(round: bigint, sender: Partition, receiver: Partition): string {
  return formatInvocationId(receiver.from, (round << 32n) | BigInt(sender.id));
}

/** Each extra round uses up twice as many numbers as the one before. */
const EXTRA_ROUNDS = 8;
const FIRST_EXTRA_FILLERS = 2_000n;

/**
 * Checks that the probes were accepted. If one was dropped, adds fillers through the leader until a new probe
 * is accepted.
 */
export async function checkMessages(messaging: Messaging): Promise<MessageCheck[]> {
  const { plan, partitions } = messaging;
  const round = BigInt(plan.stated.plannedAt ?? 0) * 1_000n;
  const checks = plan.logs.flatMap(({ logId, fillers }) => {
    const sender = partitions.find((partition) => partition.logId === Number(logId));
    return fillers === undefined || sender === undefined ? [] : [{ logId, sender, count: fillers.count }];
  });
  return await Promise.all(
    checks.map(async ({ logId, sender, count }): Promise<MessageCheck> => {
      try {
        let dropped = await awaitProbes(messaging, { round, sender, receivers: partitions, backlog: count });
        if (dropped.length === 0) return { logId, state: 'accepted' };
        for (let extra = 0; extra < EXTRA_ROUNDS && dropped.length > 0; extra += 1)
          dropped = await sendProbes(messaging, sender, dropped, FIRST_EXTRA_FILLERS << BigInt(extra));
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
export async function sendProbes(
  messaging: Messaging,
  sender: Partition,
  receivers: readonly Partition[],
  fillers = 0n,
): Promise<Partition[]> {
  const round = BigInt(messaging.clock.now());
  const probes = [...new Set([...receivers, sender])].map((receiver) =>
    encodeProbe(sender.from, probeId(round, sender, receiver)),
  );
  for (const records of [...fillerBatches(sender, fillers), probes]) await append(messaging, sender, records);
  return await awaitProbes(messaging, { round, sender, receivers, backlog: fillers });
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
  { cluster, clock }: Messaging,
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
export async function removeProbes(messaging: Messaging): Promise<void> {
  const probes = await listProbes(messaging.cluster);
  for (const partition of messaging.partitions) {
    const own = probes.filter((id) => findOwner([partition], id) !== undefined);
    if (own.length > 0) await append(messaging, partition, own.map(encodeProbeRemoval));
  }
}

/**
 * Appends through the partition's current leader. Every record that a recovery writes is safe to append
 * twice.
 */
export async function append(
  { cluster, clock, plan }: Messaging,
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
