import { z } from 'zod';
import { tryDecodeJson } from '../../core/codec/chain.ts';
import { UNTIL_FIRST_PROBLEM } from '../../core/codec/common.ts';
import { parseJson } from '../../core/codec/json.ts';
import { compiled, SameText } from '../../core/codec/remembered.ts';
import { messageOf, PortError, UnexpectedReply } from '../../core/errors.ts';
import { shareSockets } from '../../system/budget.ts';
import { Semaphore } from '../../system/concurrency.ts';
import { readReplyText } from '../../system/input.ts';
import { describeBareStatus, isBackendDown } from '../../system/network.ts';
import type { Answer } from '../logServer.ts';
import { errorBodySchema, refusedSchema } from '../wire/logServer.ts';
import { StreamKeeper } from './callStream.ts';
import { type Call, Connection, type ConnectionOptions, type Reply, toFailure } from './connection.ts';
import type { VersionCheck } from './versionCheck.ts';

export interface TransportOptions
  extends Pick<ConnectionOptions, 'url' | 'requestTimeoutMs' | 'credentials'> {
  /** The path of a read-only request that shows whether the server is alive. */
  readonly probePath: string;
  /**
   * After one timeout, fail fast until the server responds again. This suits commands that make many calls in
   * sequence.
   */
  readonly waitOnce?: boolean;
  readonly versionCheck?: VersionCheck | undefined;
  /** The limit on concurrent calls that the server answers by itself. */
  readonly connections?: number;
}

/** The limit on calls in which the server waits for other servers, which means one append per loglet. */
const CONNECTIONS_BEHIND = 512;

/** A server gives up on a request that it has not received within this time. */
const LONGEST_UPLOAD_MS = 60_000;
const PROBES_PER_TIMEOUT = 4;

/**
 * Sends requests to one server over keep-alive connections. It never retries, because only the caller knows
 * which retries are safe.
 */
export class Transport {
  readonly #timeoutMs: number;
  readonly #connection: Connection;
  readonly #behind: Connection;
  readonly #streams: StreamKeeper;
  readonly #silence: Silence | undefined;
  readonly #probePath: string;
  readonly #version: VersionCheck | undefined;
  #probing: Promise<unknown> | undefined;
  /**
   * A call's timeout starts only when it can be sent. Otherwise, when a thousand logs reconfigure at once, a
   * busy server would look unreachable.
   */
  readonly #turns: { readonly own: Semaphore; readonly behind: Semaphore };

  constructor({
    probePath,
    waitOnce,
    versionCheck,
    connections = shareSockets(1),
    ...options
  }: TransportOptions) {
    this.#turns = { own: new Semaphore(connections), behind: new Semaphore(CONNECTIONS_BEHIND) };
    if (waitOnce === true) this.#silence = new Silence(() => this.#probe());
    this.#probePath = probePath;
    this.#version = versionCheck;
    this.#timeoutMs = options.requestTimeoutMs;
    this.#connection = new Connection({ ...options, connections });
    this.#behind = new Connection({ ...options, connections: CONNECTIONS_BEHIND });
    this.#streams = new StreamKeeper(this.#behind, this.#timeoutMs);
  }

  /** Returns a response with status 200 or 409 (a refusal). Throws for any other status. */
  ask(call: Call): Promise<Reply> {
    return call.timeoutMs === undefined
      ? this.#turns.own.take(() => this.#ask(call, this.#connection))
      : this.#turns.behind.take(() => this.#ask(call, this.#behind));
  }

  async #ask(call: Call, connection: Connection): Promise<Reply> {
    if (this.#silence?.lasts) throw unsent(call);
    const answersBefore = this.#silence?.answers;
    try {
      await this.#checkVersion(call, connection);
      const withinMs = call.timeoutMs ?? (call.timeoutFactor ?? 1) * this.#timeoutMs;
      const reply = await (call.isUpload
        ? connection.ask(call, withinMs, (restart) => this.#watchUpload(restart))
        : this.#streams.ask(call, withinMs, connection));
      this.#silence?.answered();
      return assertAnswered(call, reply);
    } catch (error) {
      this.#version?.expire();
      // A call with its own timeout waits for other servers, so its failure says nothing about this server.
      if (call.timeoutMs === undefined) this.#silence?.heard(error, answersBefore);
      throw toFailure(call, error);
    }
  }

  /** The probe uses the call's pool, so that the call can reuse its connection. */
  #checkVersion(call: Call, connection: Connection): Promise<void> | undefined {
    return this.#version?.before(call, (probe) => connection.ask(probe, this.#timeoutMs));
  }

  /**
   * The progress of an upload cannot be seen here, because the kernel, a tunnel or a proxy takes megabytes at once.
   * The server's answers to probes therefore distinguish a slow link from a dead server.
   */
  #watchUpload(restart: () => void): () => void {
    const endsAt = performance.now() + LONGEST_UPLOAD_MS;
    let isOver = false;
    const onAnswer = (): void => {
      this.#silence?.answered();
      if (!isOver && performance.now() < endsAt) restart();
    };
    const probe = (): void => void this.#probe().then(onAnswer, () => undefined);
    const timer = setInterval(probe, this.#timeoutMs / PROBES_PER_TIMEOUT).unref();
    return () => {
      isOver = true;
      clearInterval(timer);
    };
  }

  /** Concurrent callers share one request. It must not queue behind the uploads. */
  #probe(): Promise<unknown> {
    this.#probing ??= this.#sendProbe().finally(() => {
      this.#probing = undefined;
    });
    return this.#probing;
  }

  async #sendProbe(): Promise<Reply> {
    return await this.#behind.ask({ subject: 'probe', path: this.#probePath }, this.#timeoutMs);
  }

  /** Resolves once the response headers have arrived, and streams the body in chunks. */
  async stream(call: Call): Promise<AsyncIterable<Uint8Array>> {
    if (this.#silence?.lasts) throw unsent(call);
    try {
      await this.#checkVersion(call, this.#connection);
      const { statusCode, body } = await this.#connection.request(call);
      if (statusCode !== 200) throw refused(call, statusCode, await readReplyText(body));
      return this.#chunks(call, body);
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
    this.#version?.expire();
    this.#silence?.heard(error);
    return toFailure(call, error);
  }

  async close(): Promise<void> {
    await Promise.all([this.#connection.close(), this.#behind.close()]);
    this.#streams.close();
  }
}

/**
 * The error names and codes that mean a timeout. Any other failure is immediate, so repeating the call costs
 * little time.
 */
const TIMED_OUT = [
  'TimeoutError',
  'UND_ERR_CONNECT_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_BODY_TIMEOUT',
];

/**
 * Limits the cost of an unresponsive server to one timeout. After that timeout, calls fail immediately
 * without being sent, until a background probe gets a response. Otherwise every step of a recovery would wait
 * again, and a recovery of seconds would take a minute.
 */
class Silence {
  readonly #ask: () => Promise<unknown>;
  #lasts = false;
  #asking = false;
  #answers = 0;

  /** `ask` sends the probe, which can be any read-only request. */
  constructor(ask: () => Promise<unknown>) {
    this.#ask = ask;
  }

  /** Whether the server is still considered unresponsive. If so, a probe is started unless one is running. */
  get lasts(): boolean {
    if (this.#lasts && !this.#asking) this.#probe();
    return this.#lasts;
  }

  /** The number of calls that the server has answered. */
  get answers(): number {
    return this.#answers;
  }

  answered(): void {
    this.#answers += 1;
  }

  /** Records a failed call. A server that answered other calls in the meantime is busy, not unresponsive. */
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

/** The error for a call that was not sent because the server recently timed out. */
function unsent({ subject }: Call): PortError {
  return new PortError('unavailable', {
    subject,
    message: 'the server has not answered any request within the timeout',
  });
}

/** Returns a response with status 200 or 409 (a refusal), and throws for any other. */
export function assertAnswered(call: Call, reply: Reply): Reply {
  if (reply.status === 200 || reply.status === 409) return reply;
  throw refused(call, reply.status, reply.body.toString());
}

/** Converts an error response into a `PortError`. */
function refused(call: Call, status: number, text: string): PortError {
  const reason = tryDecodeJson(errorBodySchema, text)?.error;
  const { subject } = call;
  const message = reason?.message ?? describeBareStatus(status, 'LogServer');
  if (status === 401 || status === 403) return new PortError('denied', { subject, message });
  if (reason?.code === 'corrupt') return new PortError('corrupt', { subject, message });
  // With 503 or 4xx, the server rejected the request before executing it. Any other failure may have come
  // later.
  const nothingDone = status === 503 || (status >= 400 && status < 500);
  const Failure = reason === undefined && isBackendDown(status) ? PortError : UnexpectedReply;
  if (nothingDone || call.changes !== true)
    return new Failure('unavailable', { subject, message, isTransient: status >= 500 });
  return new Failure('outcomeUnknown', { subject, message });
}

/** The error for a response that cannot be decoded. If the call changes state, its outcome is unknown. */
export function broken(call: Call, problem: string): PortError {
  const failure = call.changes === true ? 'outcomeUnknown' : 'corrupt';
  return new UnexpectedReply(failure, {
    subject: call.subject,
    message: `the answer cannot be read: ${problem}`,
  });
}

export function decodeAnswer<T>(call: Call, schema: z.ZodType<T>, reply: Reply): Answer<T> {
  if (reply.status !== 409) return { ok: true, value: decode(call, schema, reply) };
  return { ok: false, ...decode(call, refusedSchema, reply) };
}

const answers = new SameText<Answer<unknown>>();

/**
 * Like `decodeAnswer`, but decodes identical responses only once. The stores of a nodeset often answer
 * identically.
 */
export function answerAlike<T>(call: Call, schema: z.ZodType<T>, reply: Reply): Answer<T> {
  const text = `${call.path} ${reply.status} ${reply.body}`;
  return answers.take(text, () => decodeAnswer(call, schema, reply)) as Answer<T>;
}

/** Roughly the length of the state of one loglet. A response can hold a thousand. */
const CHARS_PER_USE = 2_048;

export function decode<T>(call: Call, schema: z.ZodType<T>, reply: Reply): T {
  const text = reply.body.toString();
  try {
    const uses = Math.ceil(text.length / CHARS_PER_USE);
    return compiled(schema, uses).parse(parseJson(text), UNTIL_FIRST_PROBLEM);
  } catch (error) {
    throw broken(call, describeError(error));
  }
}

export function describeError(error: unknown): string {
  if (error instanceof z.ZodError)
    return `the server may run a newer version of vlog-dr. ${z.prettifyError(error)}`;
  return messageOf(error);
}
