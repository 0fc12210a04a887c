import { z } from 'zod';
import { isUnsupportedCall, upgradeDamageLists } from '../../compat/formats/logServer.ts';
import type { Descriptors } from '../../core/codec/descriptor.ts';
import { compiled, SameText } from '../../core/codec/remembered.ts';
import { isPortError, messageOf, NotOffered, PortError } from '../../core/errors.ts';
import { Semaphore } from '../../system/concurrency.ts';
import type { Answer, InventoryItem } from '../LogServer.ts';
import { decodeInventory, INVENTORY_TYPE } from '../wire/frames.ts';
import { errorBodySchema, inventoryItemSchema, refusedSchema } from '../wire/logServer.ts';
import {
  type Call,
  Connection,
  type ConnectionOptions,
  type Reply,
  splitLines,
  toFailure,
} from './connection.ts';

export interface TransportOptions
  extends Pick<ConnectionOptions, 'url' | 'requestTimeoutMs' | 'credentials'> {
  /** Path of a question that changes nothing: given, a silent server costs one time-out in all. */
  readonly probePath?: string;
}

/** Calls at a time that the server answers itself, and those that wait for others behind it: an append for each loglet. */
const CONNECTIONS = { own: 32, behind: 512 };

/** Requests to one server over kept-alive connections. Nothing is retried here: the caller knows what may be. */
export class Transport {
  readonly #timeoutMs: number;
  readonly #connection: Connection;
  readonly #behind: Connection;
  readonly #silence: Silence | undefined;
  /** A call's time begins when it can be sent: a thousand logs that move at once would take a busy server for a silent one. */
  readonly #turns = { own: new Semaphore(CONNECTIONS.own), behind: new Semaphore(CONNECTIONS.behind) };

  constructor({ probePath: path, ...options }: TransportOptions) {
    if (path !== undefined)
      this.#silence = new Silence(() => this.#connection.ask({ subject: 'probe', path }, this.#timeoutMs));
    this.#timeoutMs = options.requestTimeoutMs;
    this.#connection = new Connection({ ...options, connections: CONNECTIONS.own });
    this.#behind = new Connection({ ...options, connections: CONNECTIONS.behind });
  }

  /** An answer with status 200, or 409, which is a refusal; throws for every other. */
  ask(call: Call): Promise<Reply> {
    return call.timeoutMs === undefined
      ? this.#turns.own.take(() => this.#ask(call, this.#connection))
      : this.#turns.behind.take(() => this.#ask(call, this.#behind));
  }

  async #ask(call: Call, connection: Connection): Promise<Reply> {
    if (this.#silence?.lasts) throw unsent(call);
    const answersBefore = this.#silence?.answers;
    try {
      const reply = await connection.ask(call, call.timeoutMs ?? this.#timeoutMs);
      this.#silence?.answered();
      if (reply.status !== 200 && reply.status !== 409)
        throw refused(call, reply.status, reply.body.toString());
      return reply;
    } catch (error) {
      // A longer wait is one for others, behind the server: it says nothing about the server itself.
      if (call.timeoutMs === undefined) this.#silence?.heard(error, answersBefore);
      throw toFailure(call, error);
    }
  }

  /** A streamed answer, chunk by chunk, once its head is there. */
  async stream(
    call: Call,
  ): Promise<{ readonly contentType: string; readonly chunks: AsyncIterable<Uint8Array> }> {
    if (this.#silence?.lasts) throw unsent(call);
    try {
      const { statusCode, headers, body } = await this.#connection.request(call);
      if (statusCode !== 200) throw refused(call, statusCode, await body.text());
      return { contentType: String(headers['content-type'] ?? ''), chunks: this.#chunks(call, body) };
    } catch (error) {
      throw this.#failed(call, error);
    }
  }

  async *#chunks(call: Call, body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    try {
      yield* body;
    } catch (error) {
      throw this.#failed(call, error);
    }
  }

  #failed(call: Call, error: unknown): Error {
    this.#silence?.heard(error);
    return toFailure(call, error);
  }

  async close(): Promise<void> {
    await Promise.all([this.#connection.close(), this.#behind.close()]);
  }
}

/** A time-out that nothing was heard in. Any other failure comes at once, and is cheap to meet again. */
const TIMED_OUT = [
  'TimeoutError',
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_BODY_TIMEOUT',
];

/**
 * A server that answers nothing costs one time-out in all: after it, calls fail at once, unsent, until a question in
 * the background is answered. To wait for it again in every step of a recovery would make a minute of seconds.
 */
class Silence {
  readonly #ask: () => Promise<unknown>;
  #lasts = false;
  #asking = false;
  #answers = 0;

  /** `ask` is any question that changes nothing. */
  constructor(ask: () => Promise<unknown>) {
    this.#ask = ask;
  }

  /** Whether the next call would only wait. */
  get lasts(): boolean {
    if (this.#lasts && !this.#asking) this.#probe();
    return this.#lasts;
  }

  /** How many calls it has answered. */
  get answers(): number {
    return this.#answers;
  }

  answered(): void {
    this.#answers += 1;
  }

  /** Takes note of how a call failed. A server that answered others meanwhile is busy, not silent. */
  heard(error: unknown, answersBefore = this.#answers): void {
    const isTimeOut = namesOf(error).some((name) => TIMED_OUT.includes(name));
    if (isTimeOut && answersBefore === this.#answers) this.#lasts = true;
  }

  #probe(): void {
    this.#asking = true;
    this.#ask()
      .then(() => {
        this.#lasts = false;
      })
      .catch(() => undefined)
      .finally(() => {
        this.#asking = false;
      });
  }
}

function namesOf(error: unknown): string[] {
  if (!(error instanceof Error)) return [];
  return [error.name, ...('code' in error ? [String(error.code)] : []), ...namesOf(error.cause)];
}

/** It was not even sent: the server let a whole time-out pass a moment ago. */
function unsent({ subject }: Call): PortError {
  return new PortError('unavailable', {
    subject,
    message: 'the server has not answered for a whole time-out',
  });
}

/** What the server said instead of an answer. */
function refused(call: Call, status: number, text: string): PortError {
  const reason = explanation(text);
  const { subject } = call;
  const message = reason?.message ?? `answered ${status} without an explanation: that is no LogServer`;
  if (status === 401 || status === 403) return new PortError('denied', { subject, message });
  if (reason?.code === 'corrupt') return new PortError('corrupt', { subject, message });
  if (reason !== undefined && isUnsupportedCall(status, reason))
    return new NotOffered({
      subject,
      message: 'the LogServer runs an older version that does not support this request',
    });
  // 503: it answered before it began. Every other failure may have come after.
  const nothingDone = status === 503 || (status >= 400 && status < 500);
  if (nothingDone || call.changes !== true)
    return new PortError('unavailable', { subject, message, isTransient: status >= 500 });
  return new PortError('outcomeUnknown', { subject, message });
}

/** The answer came and cannot be read: of a change it is not known what became. */
export function broken(call: Call, problem: string): PortError {
  const failure = call.changes === true ? 'outcomeUnknown' : 'corrupt';
  return new PortError(failure, { subject: call.subject, message: `the answer cannot be read: ${problem}` });
}

function explanation(text: string): { code: string; message: string } | undefined {
  try {
    return errorBodySchema.parse(JSON.parse(text)).error;
  } catch {
    return undefined;
  }
}

export function decodeAnswer<T>(call: Call, schema: z.ZodType<T>, reply: Reply): Answer<T> {
  if (reply.status !== 409) return { ok: true, value: decode(call, schema, reply) };
  return { ok: false, ...decode(call, refusedSchema, reply) };
}

const answers = new SameText<Answer<unknown>>();

/** The same, where the stores of a nodeset answer alike: what one of them said is not decoded again for the next. */
export function answerAlike<T>(call: Call, schema: z.ZodType<T>, reply: Reply): Answer<T> {
  const text = `${call.path} ${reply.status} ${reply.body}`;
  return answers.take(text, () => decodeAnswer(call, schema, reply)) as Answer<T>;
}

export function decode<T>(call: Call, schema: z.ZodType<T>, reply: Reply): T {
  return decodeText(call, schema, reply.body.toString());
}

function decodeText<T>(call: Call, schema: z.ZodType<T>, text: string): T {
  try {
    return compiled(schema).parse(JSON.parse(upgradeDamageLists(text)));
  } catch (error) {
    throw broken(call, describeError(error));
  }
}

function describeError(error: unknown): string {
  if (error instanceof z.ZodError)
    return `the server may run a newer version of vlog-dr. ${z.prettifyError(error)}`;
  return messageOf(error);
}

/** A whole inventory, or a failure: one that is not whole proves nothing about what is absent. */
export async function* readInventory(
  call: Call,
  transport: Transport,
  descriptors: Descriptors,
): AsyncIterable<InventoryItem> {
  let loglets = 0;
  let last: InventoryItem['item'] | undefined;
  for await (const item of readItems(call, transport, descriptors)) {
    if (last === undefined && item.item !== 'server') throw broken(call, 'it does not open with the server');
    if (last === 'end') throw broken(call, 'it goes on after its end');
    if (item.item === 'loglet' || item.item === 'damaged') loglets += 1;
    if (item.item === 'end' && item.loglets !== loglets) throw broken(call, 'it was cut short');
    last = item.item;
    yield item;
  }
  if (last !== 'end') throw broken(call, 'it was cut short');
}

/** Room for a loglet with the largest descriptor. */
const LINE_CHARS = 16 * 1024 * 1024;

/** From older servers as lines of JSON. */
async function* readItems(
  call: Call,
  transport: Transport,
  descriptors: Descriptors,
): AsyncIterable<InventoryItem> {
  const { contentType, chunks } = await transport.stream(call);
  try {
    if (contentType === INVENTORY_TYPE) yield* decodeInventory(chunks, descriptors);
    else
      for await (const line of splitLines(chunks, LINE_CHARS))
        yield decodeText(call, inventoryItemSchema, line);
  } catch (error) {
    throw isPortError(error) && !isPortError(error, 'corrupt') ? error : broken(call, describeError(error));
  }
}
