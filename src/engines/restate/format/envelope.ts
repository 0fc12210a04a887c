import { omitUndefined } from '../../../core/compare.ts';
import { isInvocationId, parseResourceId } from '../../../core/restate/application/invocationId.ts';
import type {
  NamedInvocation,
  Proposal,
  RecordContent,
  RecordEvidence,
  RecordFacts,
  StoredRecord,
} from '../../../core/restate/logs/records.ts';
import { RULES, SCHEMA, type Value } from '../../../core/restate/values.ts';
import { ByteReader, Message } from './bilrost.ts';
import { findMember, findRoot, isMap, type LazyValue, readMember, toPath } from './flexbufferReader.ts';
import { recordIn, unframeFlexbuffer } from './flexbuffers.ts';
import { COMPRESSED_BILROST } from './schemaRegister.ts';
import { toCompressedSchemaRegister, toRulesRegister, toSchemaRegister } from './services.ts';

/**
 * The first byte of a record names its format. Restate 1.7 writes the whole envelope as FlexBuffers. Restate
 * 1.8 writes a bilrost header, followed by the command in the codec that the header names; 1.7 can read that
 * too.
 */
export const CODEC = { flexbuffers: 2, bilrost: 6, headerAndCommand: 7 } as const;

/** The numbers of commands in a header. */
export const COMMAND = {
  announceLeader: 1,
  versionBarrier: 2,
  patchState: 4,
  terminate: 5,
  invoke: 8,
  truncateOutbox: 9,
  proxyThrough: 10,
  attach: 11,
  invokerEffect: 14,
  upsertSchema: 20,
  upsertRules: 21,
  schedulerDecisions: 22,
} as const;

const IN_ENVELOPE = { command: toPath('command'), dedup: toPath('header', 'dest', 'Processor', 'dedup') };
const IN_DEDUP = {
  sender: toPath('producer_id', 'Partition'),
  sequenceNumber: toPath('sequence_number', 'Sn'),
};
const IN_PROPOSAL = {
  epoch: toPath('sequence_number', 'Esn', 'leader_epoch'),
  sequenceNumber: toPath('sequence_number', 'Esn', 'sequence_number'),
};
const IN_COMMAND = {
  calls: [toPath('Invoke'), toPath('ProxyThrough')],
  effect: toPath('InvokerEffect'),
  sentUpTo: toPath('TruncateOutbox'),
  schema: toPath('UpsertSchema'),
  rules: toPath('UpsertRuleBook'),
};
const IN_EFFECT = { kind: toPath('kind'), invocation: toPath('invocation_id') };
const IN_KIND = { deployment: toPath('PinnedDeployment', 'deployment_id'), failure: toPath('Failed') };

/** Returns `undefined` for a record that is damaged or in an unknown format. */
export function decodeRecord(body: Uint8Array): RecordContent | undefined {
  return readEnvelope(body, ({ facts, isCall, readCommand }) => ({
    ...facts,
    ...(isCall() && { isCall: true }),
    invocations: findInvocations(readCommand()),
  }));
}

/**
 * Like `decodeRecord`, but many times faster, because it reads only the fields that decide a cut. Chunks
 * store the results, so a change to them needs a new version in `factIndex.ts`.
 */
export function decodeFacts(body: Uint8Array): RecordFacts | undefined {
  return readEnvelope(body, ({ facts }) => facts);
}

/** Returns the whole command of a record that makes a call, and `undefined` for any other record. */
export function decodeCall(body: Uint8Array): Value | undefined {
  return readEnvelope(body, ({ isCall, readCommand }) => (isCall() ? readCommand() : undefined));
}

const NAMED_COMMANDS = (
  [
    ['Invoke', COMMAND.invoke],
    ['InvokerEffect', COMMAND.invokerEffect],
    ['PatchState', COMMAND.patchState],
    ['VersionBarrier', COMMAND.versionBarrier],
    ['VQSchedulerDecisions', COMMAND.schedulerDecisions],
  ] as const
).map(([name, number]) => ({ name, number, path: toPath('command', name) }));

/** Recognizes the commands that show how Restate runs calls and edits, without decoding them. */
export function readCommandName(body: Uint8Array): (typeof NAMED_COMMANDS)[number]['name'] | undefined {
  return readEnvelope(body, () => {
    if (body[0] === CODEC.flexbuffers) {
      const envelope = findRoot(unframeFlexbuffer(body, 1));
      return NAMED_COMMANDS.find(({ path }) => findMember(envelope, path) !== undefined)?.name;
    }
    const command = Number(new Message(new ByteReader(body.subarray(1)).lengthPrefixed()).number(2));
    return NAMED_COMMANDS.find(({ number }) => number === command)?.name;
  });
}

/** The variant of a header's deduplication field that marks a proposal. */
const FROM_LEADER = 1;

/** Returns `undefined` for a record from another source, and for a damaged one. */
export function decodeProposal(body: Uint8Array): Proposal | undefined {
  return readEnvelope(body, () => {
    if (body[0] === CODEC.headerAndCommand) {
      const dedup = new Message(new ByteReader(body.subarray(1)).lengthPrefixed()).message(1);
      const from = dedup.has(FROM_LEADER) ? dedup.message(FROM_LEADER) : undefined;
      return from && { epoch: from.number(0), sequenceNumber: from.number(1) };
    }
    const dedup = findMember(findRoot(unframeFlexbuffer(body, 1)), IN_ENVELOPE.dedup);
    const epoch = readMember(dedup, IN_PROPOSAL.epoch);
    const sequenceNumber = readMember(dedup, IN_PROPOSAL.sequenceNumber);
    return typeof epoch === 'bigint' && typeof sequenceNumber === 'bigint'
      ? { epoch, sequenceNumber }
      : undefined;
  });
}

/** Returns `undefined` for a record that is damaged or in an unknown format. */
export function decodeEvidence({
  offset,
  body,
}: Pick<StoredRecord, 'offset' | 'body'>): RecordEvidence | undefined {
  return readEnvelope(body, ({ readCommand, readBytes }) => {
    const name = readCommandName(body);
    const common = { offset, schedules: [], ...omitUndefined({ proposal: decodeProposal(body) }) };
    if (name === 'VersionBarrier') return { ...common, changesFeatures: true as const };
    if (name === 'VQSchedulerDecisions') return { ...common, schedules: decodeRuns(readBytes()) };
    if (name !== 'Invoke') return common;
    const id = recordIn(readCommand()).invocation_id;
    if (!isInvocationId(id)) throw new RangeError('the call has no id');
    return { ...common, submits: Buffer.from(parseResourceId(id)).reverse().toString('hex') };
  });
}

/** The tags on the way from the scheduler's decisions to the key of each queue entry that it runs. */
const IN_DECISIONS = { queues: 1, actions: 1, run: 1, key: 1 } as const;
const IN_ENTRY_KEY = { lsn: 3, id: 4, bytesOfId: 2 } as const;

/** The scheduler identifies a call by the 16 bytes that follow the partition key in its id. */
function decodeRuns(decisions: Uint8Array): RecordEvidence['schedules'] {
  return new Message(decisions)
    .messages(IN_DECISIONS.queues)
    .flatMap((queue) => queue.messages(IN_DECISIONS.actions))
    .filter((action) => action.has(IN_DECISIONS.run))
    .map((action) => action.message(IN_DECISIONS.run).message(IN_DECISIONS.key))
    .map((key) => ({
      call: Buffer.from(key.message(IN_ENTRY_KEY.id).bytes(IN_ENTRY_KEY.bytesOfId)).toString('hex'),
      lsn: key.number(IN_ENTRY_KEY.lsn),
    }));
}

interface Envelope {
  readonly facts: RecordFacts;
  readonly isCall: () => boolean;
  readonly readCommand: () => Value | undefined;
  /** Returns a command that is encoded in bilrost. */
  readonly readBytes: () => Uint8Array;
}

function readEnvelope<T>(body: Uint8Array, read: (envelope: Envelope) => T): T | undefined {
  try {
    if (body[0] === CODEC.flexbuffers) return read(openFlexbufferEnvelope(body));
    return body[0] === CODEC.headerAndCommand ? read(openHeaderEnvelope(body)) : undefined;
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

function openFlexbufferEnvelope(body: Uint8Array): Envelope {
  const envelope = findRoot(unframeFlexbuffer(body, 1));
  const command = findMember(envelope, IN_ENVELOPE.command);
  if (command === undefined) throw new RangeError('the record has no command');
  // A leader proposes effects only to its own partition, so none is a message.
  const effect = findMember(command, IN_COMMAND.effect);
  const dedup = effect === undefined ? findMember(envelope, IN_ENVELOPE.dedup) : undefined;
  const sender = readMember(dedup, IN_DEDUP.sender);
  const sequenceNumber = sender === undefined ? undefined : readMember(dedup, IN_DEDUP.sequenceNumber);
  const isMessage = typeof sender === 'bigint' && typeof sequenceNumber === 'bigint';
  const facts = effect === undefined ? decodeNamedCommand(command) : decodeEffect(effect);
  const readCommand = (): Value | undefined => Object.values(recordIn(readMember(command)))[0];
  return {
    facts: isMessage ? { message: { sender: Number(sender), sequenceNumber }, ...facts } : facts,
    isCall: () => IN_COMMAND.calls.some((path) => findMember(command, path) !== undefined),
    readCommand,
    readBytes: () => {
      const bytes = readCommand();
      if (bytes instanceof Uint8Array) return bytes;
      throw new RangeError('the command is in an unknown format');
    },
  };
}

function decodeNamedCommand(command: LazyValue): RecordFacts {
  const sentUpTo = readMember(command, IN_COMMAND.sentUpTo);
  if (typeof sentUpTo === 'bigint') return { sentUpTo };
  const schema = readMember(command, IN_COMMAND.schema);
  if (schema !== undefined) return { register: { key: SCHEMA, value: toSchemaRegister(schema) } };
  const rules = readMember(command, IN_COMMAND.rules);
  return rules === undefined ? {} : decodeRules(recordIn(rules).command);
}

/** The variant of a header's deduplication field that marks a message from a partition. */
const FROM_PARTITION = 2;

function openHeaderEnvelope(body: Uint8Array): Envelope {
  const reader = new ByteReader(body.subarray(1));
  const header = new Message(reader.lengthPrefixed());
  const payload = reader.take(reader.remaining);
  const [dedup, command, codec] = [header.message(1), Number(header.number(2)), Number(header.number(3))];
  const from = dedup.has(FROM_PARTITION) ? dedup.message(FROM_PARTITION) : undefined;
  const message = from && { sender: Number(from.number(0)), sequenceNumber: from.number(1) };
  const facts = decodeNumberedCommand(command, codec, payload);
  return {
    facts: message ? { message, ...facts } : facts,
    isCall: () => command === COMMAND.invoke || command === COMMAND.proxyThrough,
    readCommand: () => readMember(openPayload(codec, payload)),
    readBytes: () => payload,
  };
}

function openPayload(codec: number, payload: Uint8Array): LazyValue | undefined {
  return codec === CODEC.flexbuffers ? findRoot(unframeFlexbuffer(payload, 0)) : undefined;
}

function decodeNumberedCommand(command: number, codec: number, payload: Uint8Array): RecordFacts {
  switch (command) {
    case COMMAND.invokerEffect:
      return decodeEffect(openPayload(codec, payload));
    case COMMAND.truncateOutbox:
      return codec === CODEC.bilrost ? { sentUpTo: new Message(payload).number(1) } : {};
    case COMMAND.upsertRules:
      return decodeRules(codec === CODEC.bilrost ? payload : undefined);
    case COMMAND.upsertSchema: {
      const value =
        codec === COMPRESSED_BILROST
          ? toCompressedSchemaRegister(payload)
          : toSchemaRegister(readMember(openPayload(codec, payload)));
      return { register: { key: SCHEMA, value } };
    }
    default:
      return {};
  }
}

function decodeRules(command: Value | undefined): RecordFacts {
  if (!(command instanceof Uint8Array)) throw new RangeError('the rules are in an unknown format');
  return { register: { key: RULES, value: toRulesRegister(command) } };
}

function decodeEffect(effect: LazyValue | undefined): RecordFacts {
  const kind = findMember(effect, IN_EFFECT.kind);
  const deployment = readMember(kind, IN_KIND.deployment);
  const hasEnded = isMap(kind) ? findMember(kind, IN_KIND.failure) !== undefined : readMember(kind) === 'End';
  if (typeof deployment !== 'string' && !hasEnded) return {};
  const invocation = readMember(effect, IN_EFFECT.invocation);
  if (typeof invocation !== 'string') return {};
  return typeof deployment === 'string' ? { pin: { invocation, deployment } } : { ended: invocation };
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
