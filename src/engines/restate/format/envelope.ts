import { isInvocationId } from '../../../core/restate/invocationId.ts';
import type { NamedInvocation, RecordContent } from '../../../core/restate/records.ts';
import { RULES, SCHEMA, type Value } from '../../../core/restate/values.ts';
import { ByteReader, Message } from './bilrost.ts';
import { decodeValue, recordIn } from './flexbuffers.ts';
import {
  COMPRESSED_BILROST,
  toCompressedSchemaRegister,
  toRulesRegister,
  toSchemaRegister,
} from './services.ts';

/**
 * The first byte of a record names its format. Restate 1.7 writes the whole envelope as FlexBuffers. Restate
 * 1.8 writes a bilrost header, followed by the command in the codec that the header names; 1.7 can read that
 * too.
 */
export const CODEC = { flexbuffers: 2, bilrost: 6, headerAndCommand: 7 } as const;

/** The numbers of commands in a header. */
export const COMMAND = {
  announceLeader: 1,
  terminate: 5,
  invoke: 8,
  truncateOutbox: 9,
  proxyThrough: 10,
  attach: 11,
  invokerEffect: 14,
  upsertSchema: 20,
  upsertRules: 21,
} as const;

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
  const { UpsertSchema: schema, UpsertRuleBook: rules, InvokerEffect: effect } = recordIn(command);
  const isMessage = typeof sender === 'bigint' && typeof sequenceNumber === 'bigint';
  return {
    ...(isMessage && { message: { sender: Number(sender), sequenceNumber } }),
    ...(typeof sentUpTo === 'bigint' && { sentUpTo }),
    ...(schema !== undefined && { register: { key: SCHEMA, value: toSchemaRegister(schema) } }),
    ...(rules !== undefined && decodeRules(valueAt(rules, 'command'))),
    ...decodeEffect(effect),
    ...(['Invoke', 'ProxyThrough'].some((name) => name in recordIn(command)) && { isCall: true }),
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
  const value = decoded?.ok === true ? decoded.value : undefined;
  const decodeSchema = () =>
    codec === COMPRESSED_BILROST ? toCompressedSchemaRegister(payload) : toSchemaRegister(value);
  const isTruncation = command === COMMAND.truncateOutbox && codec === CODEC.bilrost;
  return {
    ...(from && { message: { sender: Number(from.number(0)), sequenceNumber: from.number(1) } }),
    ...(isTruncation && { sentUpTo: new Message(payload).number(1) }),
    ...(command === COMMAND.upsertSchema && { register: { key: SCHEMA, value: decodeSchema() } }),
    ...(command === COMMAND.upsertRules && decodeRules(codec === CODEC.bilrost ? payload : undefined)),
    ...(command === COMMAND.invokerEffect && decodeEffect(value)),
    ...((command === COMMAND.invoke || command === COMMAND.proxyThrough) && { isCall: true }),
    invocations: findInvocations(value),
  };
}

function decodeRules(command: Value | undefined): Pick<RecordContent, 'register'> {
  if (!(command instanceof Uint8Array)) throw new RangeError('the rules are in an unknown format');
  return { register: { key: RULES, value: toRulesRegister(command) } };
}

function decodeEffect(effect: Value | undefined): Pick<RecordContent, 'pin' | 'ended'> {
  const { invocation_id: invocation, kind } = recordIn(effect);
  if (typeof invocation !== 'string') return {};
  const deployment = valueAt(kind, 'PinnedDeployment', 'deployment_id');
  if (typeof deployment === 'string') return { pin: { invocation, deployment } };
  return kind === 'End' || valueAt(kind, 'Failed') !== undefined ? { ended: invocation } : {};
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
