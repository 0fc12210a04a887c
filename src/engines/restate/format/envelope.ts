import { isInvocationId } from '../../../core/restate/invocationId.ts';
import type { NamedInvocation, RecordContent } from '../../../core/restate/records.ts';
import type { Value } from '../../../core/restate/values.ts';
import { ByteReader, Message } from './bilrost.ts';
import { decodeValue, recordIn } from './flexbuffers.ts';

/**
 * The first byte of a record names its format. Restate 1.7 writes the whole envelope as FlexBuffers. Restate 1.8 writes a bilrost
 * header, followed by the command in the codec that the header names; 1.7 can read that too.
 */
export const CODEC = { flexbuffers: 2, bilrost: 6, headerAndCommand: 7 } as const;

/** The numbers of commands in a header. */
export const COMMAND = { terminate: 5, truncateOutbox: 9, proxyThrough: 10, attach: 11 } as const;

/** Returns `undefined` for a record that is damaged or in an unknown format. */
export function decodeRecord(body: Uint8Array): RecordContent | undefined {
  try {
    if (body[0] === CODEC.flexbuffers) return decodeFlexbufferEnvelope(body);
    return body[0] === CODEC.headerAndCommand ? decodeHeaderEnvelope(body) : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function decodeFlexbufferEnvelope(body: Uint8Array): RecordContent | undefined {
  const decoded = decodeValue(body);
  const envelope = decoded.ok ? decoded.value : undefined;
  const command = valueAt(envelope, 'command');
  if (command === undefined) return undefined;
  const dedup = valueAt(envelope, 'header', 'dest', 'Processor', 'dedup');
  const sender = valueAt(dedup, 'producer_id', 'Partition');
  const sequenceNumber = valueAt(dedup, 'sequence_number', 'Sn');
  const sentUpTo = valueAt(command, 'TruncateOutbox');
  const isMessage = typeof sender === 'bigint' && typeof sequenceNumber === 'bigint';
  return {
    ...(isMessage && { message: { sender: Number(sender), sequenceNumber } }),
    ...(typeof sentUpTo === 'bigint' && { sentUpTo }),
    invocations: findInvocations(Object.values(recordIn(command))[0]),
  };
}

/** The variant of a header's deduplication field that marks a message from a partition. */
const FROM_PARTITION = 2;

function decodeHeaderEnvelope(body: Uint8Array): RecordContent {
  const reader = new ByteReader(body.subarray(1));
  const header = new Message(reader.lengthPrefixed());
  const payload = reader.take(reader.remaining);
  const [dedup, command, codec] = [header.message(1), Number(header.number(2)), Number(header.number(3))];
  const from = dedup.has(FROM_PARTITION) ? dedup.message(FROM_PARTITION) : undefined;
  const decoded =
    codec === CODEC.flexbuffers ? decodeValue(Buffer.concat([Uint8Array.of(codec), payload])) : undefined;
  const isTruncation = command === COMMAND.truncateOutbox && codec === CODEC.bilrost;
  return {
    ...(from && { message: { sender: Number(from.number(0)), sequenceNumber: from.number(1) } }),
    ...(isTruncation && { sentUpTo: new Message(payload).number(1) }),
    invocations: decoded?.ok === true ? findInvocations(decoded.value) : [],
  };
}

/** Searches the whole command, so that each of the many kinds of command does not need its own reader. */
function findInvocations(value: Value | undefined): NamedInvocation[] {
  if (isInvocationId(value)) return [{ id: value }];
  // The source of a call is a pair of the caller's id and its target.
  if (Array.isArray(value))
    return isInvocationId(value[0])
      ? [{ id: value[0], ...decodeTarget(value[1]) }]
      : value.flatMap(findInvocations);
  // Headers and idempotency keys come from callers, and may hold any text.
  const {
    invocation_id: id,
    invocation_target: target,
    idempotency_key: idempotencyKey,
    headers: _,
    ...rest
  } = recordIn(value);
  const others = Object.values(rest).flatMap(findInvocations);
  if (!isInvocationId(id)) return others;
  return [
    { id, ...decodeTarget(target), ...(typeof idempotencyKey === 'string' && { idempotencyKey }) },
    ...others,
  ];
}

function decodeTarget(target: Value | undefined): Omit<NamedInvocation, 'id'> {
  const { name, key, handler } = recordIn(Object.values(recordIn(target))[0]);
  if (typeof name !== 'string' || typeof handler !== 'string') return {};
  return { service: name, ...(typeof key === 'string' && { key }), handler };
}

function valueAt(value: Value | undefined, ...path: readonly string[]): Value | undefined {
  return path.reduce((parent, key) => recordIn(parent)[key], value);
}
