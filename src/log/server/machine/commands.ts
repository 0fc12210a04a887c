import type { Frozen } from '../../../core/codec/common.ts';
import { isPortError, PortError } from '../../../core/errors.ts';
import type { LogletId, Position } from '../../../core/ids.ts';
import type { Entry } from '../../../core/native/chain.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import {
  compareGenerations,
  FIRST_GENERATION,
  type Generation,
  MOST_AHEAD,
} from '../../../core/native/generation.ts';
import type { LogletState, LogTrim } from '../../../core/native/logletState.ts';
import type { Answer, LogServer, Refusal, SealedLoglet } from '../../logServer.ts';
import type { JsonBody, JsonCall } from '../../wire/logServer.ts';
import {
  type CheckedRecord,
  type LogletRecord,
  PartialCopyError,
  type ServerRecord,
  type View,
  type Write,
} from '../store.ts';

/** Every command that may write, by name; `protocol.md` §1, §3 and §5 say what each must check. */
export type Commands = { [Call in Extract<JsonCall, keyof Replies>]: Frozen<JsonBody<Call>> } & {
  repair: {
    readonly generation: Generation;
    readonly logletId: LogletId;
    readonly entries: readonly Entry[];
    /** This process has just verified the checksum of every entry. */
    readonly isVerified?: boolean;
  };
  store: Parameters<LogServer['store']>[0] & {
    /** This process has just verified the checksum of every entry. */
    readonly isVerified?: boolean;
  };
  /** Records that a read found an entry that failed its checksum. */
  noteCorrupt: { readonly logletId: LogletId; readonly position: Position };
};

export interface Replies {
  adopt: Answer<ServerRecord>;
  admit: Answer<ServerRecord>;
  pledge: Answer<ServerRecord>;
  retire: Answer<ServerRecord>;
  provision: Answer<LogletState>;
  provisionCopy: Answer<LogletState>;
  activate: Answer<LogletState>;
  seal: SealedLoglet[];
  close: Answer<LogletState>;
  repair: Answer<LogletState>;
  trim: Answer<LogTrim>;
  drop: Answer<null>;
  store: Answer<{ readonly localTail: Position }>;
  noteCorrupt: Answer<null>;
}

export type CommandKind = keyof Commands;

/** The result of a command. The reply may be sent only once the writes are durable. */
export interface Step<Reply> {
  readonly reply: Reply;
  readonly writes: readonly Write[];
}

export function done<T>(value: T, writes: readonly Write[] = []): Step<Answer<T>> {
  return { reply: { ok: true, value }, writes };
}

/**
 * Builds a refusal. Its writes can still adopt a greater generation, because the caller was entitled to
 * present it.
 */
export function refuse(
  refusal: Refusal,
  writes: readonly Write[] = [],
): Step<{ readonly ok: false; readonly refusal: Refusal }> {
  return { reply: { ok: false, refusal }, writes };
}

/** Whether a control call is admitted, and the writes that adopt its generation if that is greater. */
type Admission =
  | { readonly refusal: Refusal }
  | { readonly refusal?: never; readonly server: ServerRecord; readonly writes: readonly Write[] };

/**
 * Every control call passes this check first (`protocol.md` §5, the fence). The order matters. A retired
 * store refuses every caller. A store without a generation has lost its fence, so it obeys no caller. A
 * smaller generation belongs to a control plane that a recovery has superseded.
 */
export function enterControl(view: View, generation: Generation): Admission {
  const server = view.server();
  if (server.retired) return { refusal: { code: 'retired' } };
  if (server.generation === undefined) return { refusal: { code: 'noGeneration', storeId: server.storeId } };
  const order = compareGenerations(generation, server.generation);
  if (order < 0) return { refusal: { code: 'staleGeneration', held: server.generation } };
  if (order === 0) return { server, writes: [] };
  const tooFar = refusalOfJump(generation, server.generation);
  if (tooFar !== undefined) return { refusal: tooFar };
  const record = { ...server, generation };
  return { server: record, writes: [{ write: 'server', record }] };
}

/**
 * Refuses a generation that is too far ahead. A store without a generation compares with the first
 * generation.
 */
export function refusalOfJump({ number }: Generation, held = FIRST_GENERATION): Refusal | undefined {
  const most = held.number + MOST_AHEAD;
  return number > most ? { code: 'generationTooFar', most } : undefined;
}

/** Admits a data-plane call only if the server is not retired and has a generation. */
export function enterData(view: View): Refusal | undefined {
  const server = view.server();
  if (server.retired) return { code: 'retired' };
  if (server.generation === undefined) return { code: 'noGeneration', storeId: server.storeId };
  return undefined;
}

export function stateOf(view: View, record: CheckedRecord): LogletState {
  return { descriptor: assertExists(record, view.descriptor(record.logletId)), ...toBareState(record) };
}

/** The loglet state in a record, without the descriptor. */
export function toBareState(record: CheckedRecord): Omit<LogletState, 'descriptor'> {
  const { logletId: _, logId: __, copy: ___, start: ____, ...state } = record;
  return state;
}

export function assertExists<T>(record: LogletRecord, descriptor: T | undefined): T {
  if (descriptor === undefined)
    throw new PortError('corrupt', {
      subject: `loglet ${record.logletId}`,
      message: 'its descriptor is missing from the store; this copy is not used',
    });
  return descriptor;
}

/**
 * Computes one loglet's answer in a call about many. A record that fails its checksum causes a refusal for
 * that loglet only, so that it does not prevent the others from being sealed.
 */
export function answerFor(logletId: LogletId, answer: () => Answer<LogletState>): SealedLoglet {
  try {
    return { logletId, answer: answer() };
  } catch (error) {
    if (!isPortError(error, 'corrupt')) throw error;
    // A partial copy is intact below its tail.
    const position = error instanceof PartialCopyError ? error.record.localTail : 0n;
    return { logletId, answer: { ok: false, refusal: { code: 'corrupt', position } } };
  }
}

export function notProvisioned(logletId: LogletId): Refusal {
  return { code: 'notProvisioned', logletId };
}

export function putLoglet(record: LogletRecord): Write {
  return { write: 'loglet', record };
}

/**
 * Creates a copy under a new copy number. It also increments `pledged`, because a loglet now relies on this
 * store.
 */
export function createCopy(
  server: ServerRecord,
  descriptor: Descriptor,
  own: Omit<LogletRecord, 'logletId' | 'logId' | 'copy' | 'start'>,
): Step<Answer<LogletState>> {
  const { logletId, logId, start } = descriptor;
  const { nextCopy: copy, pledged } = server;
  return done({ ...own, descriptor }, [
    { write: 'server', record: { ...server, nextCopy: copy + 1, pledged: pledged + 1 } },
    { write: 'descriptor', descriptor },
    putLoglet({ ...own, logletId, logId, copy, start }),
  ]);
}

/** The write that discards the entries of a copy that is no longer needed. */
export function discarded({ copy, firstHeld, localTail }: LogletRecord): Write[] {
  return localTail > firstHeld ? [{ write: 'discard', copy, from: firstHeld, to: localTail }] : [];
}
