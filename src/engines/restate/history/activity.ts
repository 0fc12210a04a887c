import { isInvocationId } from '../../../core/restate/application/invocationId.ts';
import type { Activity, Edit } from '../../../core/restate/objects/objectCalls.ts';
import { toObjectId } from '../../../core/restate/objects/objectState.ts';
import type { Value } from '../../../core/restate/values.ts';
import { ByteReader, Message, readMap, toText } from '../format/bilrost.ts';
import { CODEC, COMMAND } from '../format/envelope.ts';
import { decodeValue, type Fields, listOf, recordIn } from '../format/flexbuffers.ts';

/**
 * The commands that concern an object, by their numbers in a header. An envelope in FlexBuffers has their
 * names.
 */
const COMMAND_NAMES: Readonly<Record<number, string>> = {
  4: 'PatchState',
  [COMMAND.terminate]: 'TerminateInvocation',
  [COMMAND.invoke]: 'Invoke',
  12: 'ResumeInvocation',
  13: 'RestartAsNewInvocation',
  [COMMAND.invokerEffect]: 'InvokerEffect',
  15: 'Timer',
  25: 'PauseInvocation',
};
/** The highest number whose command is known. */
const LAST_COMMAND = 25;

/** The other commands that name an invocation. None of them changes its deployment or writes its state. */
const HARMLESS_COMMANDS = new Set(['PurgeInvocation', 'PurgeJournal', 'ProxyThrough', 'NotifySignal']);
const HARMLESS_EFFECTS = new Set(['JournalEvent', 'Suspended', 'SuspendedV2', 'SuspendedV3', 'Yield']);

/**
 * Decodes what a record says about an object. Returns `undefined` for a record about something else, and
 * `unreadable` for one that is damaged or in an unknown format.
 */
export function decodeActivity(body: Uint8Array): Activity | 'unreadable' | undefined {
  try {
    if (body[0] === CODEC.headerAndCommand) return decodeAfterHeader(body);
    const [[name, command] = []] = Object.entries(recordIn(decodeFields(body).command));
    if (name === 'PauseInvocation') return decodePause(requireBytes(command));
    return name === undefined ? 'unreadable' : decodeCommand(name, recordIn(command));
  } catch (error) {
    if (error instanceof RangeError) return 'unreadable';
    throw error;
  }
}

function decodeAfterHeader(body: Uint8Array): Activity | undefined {
  const reader = new ByteReader(body.subarray(1));
  const header = new Message(reader.lengthPrefixed());
  const [number, codec] = [Number(header.number(2)), Number(header.number(3))];
  const isNew = number > LAST_COMMAND && codec === CODEC.flexbuffers;
  const name = isNew ? `command ${number}` : COMMAND_NAMES[number];
  if (name === undefined) return undefined;
  const payload = reader.take(reader.remaining);
  if (name === 'PauseInvocation') return decodePause(payload);
  if (name === 'PatchState' && codec === CODEC.bilrost)
    return decodeBilrostEdit(new Message(payload).message(0));
  return decodeCommand(name, decodeFields(Buffer.concat([Uint8Array.of(codec), payload])));
}

function decodeFields(bytes: Uint8Array): Fields {
  const decoded = bytes[0] === CODEC.flexbuffers ? decodeValue(bytes) : undefined;
  if (decoded?.ok !== true) throw new RangeError('the command is in an unknown format');
  return recordIn(decoded.value);
}

function decodeCommand(name: string, command: Fields): Activity | undefined {
  const invocation = (): string => requireText(command.invocation_id);
  switch (name) {
    case 'Invoke':
      return decodeCall(invocation(), command);
    case 'InvokerEffect':
      return decodeEffect(invocation(), command.kind);
    case 'PatchState':
      return decodeEdit(command);
    case 'TerminateInvocation':
      return { kind: command.flavor === 'Kill' ? 'kill' : 'cancel', invocation: invocation() };
    case 'RestartAsNewInvocation': {
      const { new_invocation_id: id, patch_deployment_id: deployment } = command;
      const restart = { kind: 'restart', invocation: requireText(id), original: invocation() } as const;
      return typeof deployment === 'string' ? { ...restart, deployment } : restart;
    }
    case 'ResumeInvocation':
      return decodeResume(invocation(), command);
    case 'Timer': {
      const { NeoInvoke: id } = recordIn(command.value);
      return isInvocationId(id) ? { kind: 'due', invocation: id } : undefined;
    }
    default:
      if (HARMLESS_COMMANDS.has(name) || !isInvocationId(command.invocation_id)) return undefined;
      return { kind: 'opaque', invocation: invocation() };
  }
}

function decodePause(command: Uint8Array): Activity {
  const invocation = toText(new Message(command).bytes(1));
  if (isInvocationId(invocation)) return { kind: 'pause', invocation };
  throw new RangeError('a pause names no invocation');
}

/** With vqueues, the record has the operator's request. Otherwise, the leader has resolved it to an id. */
function decodeResume(invocation: string, command: Fields): Activity {
  const request = command.update_deployment_id ?? 'KeepPinned';
  const deployment = command.update_pinned_deployment_id ?? recordIn(recordIn(request).PinTo).id;
  if (typeof deployment === 'string') return { kind: 'resume', invocation, deployment };
  if (request === 'KeepPinned') return { kind: 'resume', invocation };
  if (request === 'PinToLatest') return { kind: 'resume', invocation, latest: new Map() };
  return { kind: 'opaque', invocation };
}

function decodeCall(invocation: string, command: Fields): Activity | undefined {
  const [[type, target] = []] = Object.entries(recordIn(command.invocation_target));
  const { name, key, handler, scope } = recordIn(target);
  // A plain service has no key and no state.
  if (key === undefined) return undefined;
  const { argument, execution_time: runAt } = command;
  return {
    kind: 'call',
    invocation,
    service: requireText(name),
    object: toObjectId(requireText(key), scope),
    handler: requireText(handler),
    argument: requireBytes(argument),
    ...(typeof runAt === 'bigint' && { runAt: Number(runAt) }),
    ...(type === 'Workflow' && { isWorkflow: true }),
  };
}

function decodeEffect(invocation: string, effect: Value | undefined): Activity | undefined {
  if (effect === 'End') return { kind: 'end', invocation };
  const { Failed, Paused, PinnedDeployment, JournalEntryV2, JournalEntryV2RawEntry } = recordIn(effect);
  if (Failed !== undefined) return { kind: 'fail', invocation };
  if (PinnedDeployment !== undefined)
    return { kind: 'start', invocation, deployment: requireText(recordIn(PinnedDeployment).deployment_id) };
  if (Paused !== undefined) return { kind: 'pause', invocation };
  if (Object.keys(recordIn(effect)).some((name) => HARMLESS_EFFECTS.has(name))) return undefined;
  const entry = recordIn(JournalEntryV2RawEntry).raw_entry ?? recordIn(recordIn(JournalEntryV2).entry).inner;
  // This includes the journal entries of service protocols before version 4.
  if (entry === undefined) return { kind: 'opaque', invocation };
  const { ty: type, serialized_content: content } = recordIn(recordIn(entry).Command);
  if (type === 'ClearAllState') return { kind: 'clear all', invocation };
  if (type !== 'SetState' && type !== 'ClearState') return undefined;
  // The content is a message of the service protocol. Field 1 is the name, and field 3 wraps the value.
  const message = requireBytes(content);
  const name = toText(readProtobufField(message, 1));
  if (type === 'ClearState') return { kind: 'clear', invocation, name };
  return { kind: 'set', invocation, name, value: readProtobufField(readProtobufField(message, 3), 1) };
}

function decodeEdit({ service_id: id, version, state }: Fields): Edit {
  const { service_name: service, key, scope, partition_key: partitionKey } = recordIn(id);
  if (typeof partitionKey !== 'bigint') throw new RangeError('an edit has no partition key');
  const entries = listOf(state).map(listOf);
  return {
    kind: 'edit',
    service: requireText(service),
    object: toObjectId(requireText(key), scope),
    partitionKey,
    ...(typeof version === 'string' && { version }),
    state: new Map(entries.map(([name, value]) => [toText(requireBytes(name)), requireBytes(value)])),
  };
}

function decodeBilrostEdit(edit: Message): Edit {
  if (!edit.has(1)) throw new RangeError('an edit names no object');
  const id = edit.message(1);
  const state = new Map(readMap(edit.bytes(3)).map(([name, value]) => [toText(name), value]));
  return {
    kind: 'edit',
    service: toText(id.bytes(1)),
    object: toObjectId(toText(id.bytes(2)), id.has(4) && toText(id.bytes(4))),
    partitionKey: id.number(3),
    ...(edit.has(2) && { version: toText(edit.bytes(2)) }),
    state,
  };
}

const LENGTH_DELIMITED = 2;

/**
 * Reads one field of a protobuf message in which all fields are length-delimited. An absent field is empty.
 */
function readProtobufField(message: Uint8Array, wanted: number): Uint8Array {
  const reader = new ByteReader(message);
  // Bilrost's varints differ from protobuf's, so the reader's own method cannot be used.
  const readVarint = (): number => {
    const byte = reader.take(1).readUInt8();
    return byte < 128 ? byte : byte - 128 + 128 * readVarint();
  };
  while (reader.remaining > 0) {
    const key = readVarint();
    if (key % 8 !== LENGTH_DELIMITED) throw new RangeError('a field has an unexpected type');
    const value = reader.take(readVarint());
    if (key >> 3 === wanted) return value;
  }
  return new Uint8Array();
}

function requireText(value: Value | undefined): string {
  if (typeof value === 'string') return value;
  throw new RangeError('a field is not a string');
}

function requireBytes(value: Value | undefined): Uint8Array {
  if (value instanceof Uint8Array) return value;
  throw new RangeError('a field is not a byte string');
}
