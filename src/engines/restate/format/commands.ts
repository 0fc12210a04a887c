import { formatInvocationId, parsePartitionKey } from '../../../core/restate/application/invocationId.ts';
import type { NewRecord } from '../../../core/restate/logs/records.ts';
import type { PartitionTable, Value } from '../../../core/restate/values.ts';
import { encodeMessage, lengthPrefixed } from './bilrost.ts';
import { CODEC, COMMAND } from './envelope.ts';
import { encodeFlexbuffers } from './flexbuffers.ts';

/** The records that a recovery appends to a partition's log. None of them runs code of the application. */

/**
 * Asks the callee's partition to send its result to the caller, or "not found" if there is no such callee.
 */
export function encodeResultRequest(call: {
  readonly calleeId: string;
  readonly callerId: string;
  readonly completionId: number;
}): NewRecord {
  return encodeCommand(parsePartitionKey(call.calleeId), COMMAND.attach, {
    invocation_query: { Invocation: call.calleeId },
    block_on_inflight: true,
    response_sink: { PartitionProcessor: { caller: call.callerId, entry_index: BigInt(call.completionId) } },
  });
}

/**
 * Uses up one sequence number of the partition and changes nothing else. An invocation that does not exist
 * asks for its own result, so the partition sends itself a "not found", which it then ignores.
 */
export function encodeFiller(partitionKey: bigint): NewRecord {
  const id = formatInvocationId(partitionKey, 1n);
  return encodeResultRequest({ calleeId: id, callerId: id, completionId: 1 });
}

/** No deployment can register this name, because service names may not contain a colon. */
export const PROBE_SERVICE = 'vlog-dr:probe';
/** 2100-01-01. A probe is removed long before it would start. */
const PROBE_START_MS = 4_102_444_800_000n;

/**
 * Makes the partition that owns `senderKey` send a delayed invocation, which the receiver's tables show if
 * the message is accepted.
 */
export function encodeProbe(senderKey: bigint, probeId: string): NewRecord {
  const zeros = (length: number): bigint[] => Array.from({ length }, () => 0n);
  return encodeCommand(senderKey, COMMAND.proxyThrough, {
    proxy_partition: { Single: senderKey },
    invocation: {
      invocation_id: probeId,
      invocation_target: { Service: { name: PROBE_SERVICE, handler: 'probe' } },
      argument: new Uint8Array(),
      source: 'Internal',
      headers: [],
      execution_time: PROBE_START_MS,
      span_context: {
        cause: null,
        span_context: {
          trace_id: zeros(16),
          span_id: zeros(8),
          trace_flags: 0n,
          is_remote: false,
          trace_state: '',
        },
      },
    },
  });
}

export function encodeProbeRemoval(probeId: string): NewRecord {
  return encodeCommand(parsePartitionKey(probeId), COMMAND.terminate, {
    invocation_id: probeId,
    flavor: 'Kill',
  });
}

/** Above every epoch that a cluster reaches, including those that a recovery derives from the clock. */
const LAST_EPOCH = 2n ** 52n;
const LAST_VERSION = 2 ** 32 - 2;

/**
 * Announces that the partition has no leader, permanently. Restate sends a query to the leader that the log
 * announced last, even if that node is not in the cluster. If the record names no node, Restate asks a live
 * replica instead.
 */
export function encodeNoLeader({ from, to }: PartitionTable['partitions'][number]): NewRecord {
  const keyRange = encodeMessage([
    [0, from],
    [1, to],
  ]);
  const payload = encodeMessage([
    [2, LAST_EPOCH],
    [3, keyRange],
    // Restate changes its routing only for a record with a newer version and a replica set. It ignores the
    // set itself, which is older than that of the register.
    [4, LAST_VERSION],
    [5, encodeMessage([[1, 1]])],
  ]);
  return { partitionKey: from, body: encodeBody(COMMAND.announceLeader, CODEC.bilrost, payload) };
}

function encodeCommand(partitionKey: bigint, command: number, payload: Value): NewRecord {
  // The header names the codec, so the payload does not repeat it.
  const bytes = encodeFlexbuffers(payload).subarray(1);
  return { partitionKey, body: encodeBody(command, CODEC.flexbuffers, bytes) };
}

function encodeBody(command: number, codec: number, payload: Uint8Array): Buffer {
  const header = encodeMessage([
    [2, { fixed32: command }],
    [3, { fixed32: codec }],
  ]);
  return Buffer.concat([Uint8Array.of(CODEC.headerAndCommand), lengthPrefixed(header), payload]);
}

export type Partition = PartitionTable['partitions'][number];

const BATCH = 2_000n;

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
    batches.push(left >= BATCH ? full : full.slice(0, Number(left)));
  return batches;
}

/** `round` is a time in milliseconds, which keeps the probes of different rounds and recoveries apart. */
export function probeId(round: bigint, sender: Partition, receiver: Partition): string {
  return formatInvocationId(receiver.from, (round << 32n) | BigInt(sender.id));
}
