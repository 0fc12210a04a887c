import type { Socket } from 'node:net';
import {
  encodeCall,
  MessageReader,
  PING,
  STREAM_PATH,
  STREAM_PROTOCOL,
  STREAMED_BODY_BYTES,
} from '../wire/callStream.ts';
import { type Call, type Connection, type Credentials, KEEP_ALIVE_MS, type Reply } from './connection.ts';

/** A client that appends only once would open a stream for nothing. */
const REQUESTS_BEFORE_OPENING = 2;
/** A proxy may never forward the upgrade, so a failed attempt is repeated only after this long. */
const REOPEN_MS = 60_000;

/**
 * Keeps a call stream to one server while there are calls for it. The stream opens in the background, and
 * calls use their routes until it has answered a ping. A proxy without streams therefore never
 * delays a call, and never makes its outcome unknown.
 */
export class StreamKeeper {
  readonly #connection: Connection;
  readonly #timeoutMs: number;
  /** Includes a stream that is being tested, and retired streams that still wait for replies. */
  readonly #sockets = new Set<Socket>();
  #current: { readonly stream: CallStream; readonly credentials: Credentials } | undefined;
  #requests = 0;
  #isOpening = false;
  #nextOpeningAt = 0;

  constructor(connection: Connection, timeoutMs: number) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
  }

  /** Sends the call on the stream if possible, and otherwise as a request on `fallback`. */
  ask(call: Call, withinMs: number, fallback: Connection): Promise<Reply> {
    const { path, body, isStreamable } = call;
    if (isStreamable !== true || !(body instanceof Uint8Array) || body.length > STREAMED_BODY_BYTES)
      return fallback.ask(call, withinMs);
    return this.#usable()?.ask(path, body, withinMs) ?? this.#request(call, withinMs, fallback);
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #usable(): CallStream | undefined {
    if (this.#current === undefined) return undefined;
    const { stream, credentials } = this.#current;
    // The server checks each call against the credentials with which the stream was opened.
    if (credentials !== this.#connection.credentials()) stream.retire();
    if (!stream.isUsable) this.#current = undefined;
    return this.#current?.stream;
  }

  async #request(call: Call, withinMs: number, connection: Connection): Promise<Reply> {
    const reply = await connection.ask(call, withinMs);
    if (reply.status !== 200 || this.#isOpening || this.#current !== undefined) return reply;
    this.#requests += 1;
    if (this.#requests >= REQUESTS_BEFORE_OPENING && performance.now() >= this.#nextOpeningAt)
      void this.#open();
    return reply;
  }

  async #open(): Promise<void> {
    this.#isOpening = true;
    this.#requests = 0;
    try {
      const credentials = this.#connection.credentials();
      const socket = await this.#connection.upgrade(STREAM_PATH, STREAM_PROTOCOL);
      this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)));
      const stream = new CallStream(socket);
      await stream.ask(PING.path, new Uint8Array(), this.#timeoutMs);
      this.#current = { stream, credentials };
    } catch {
      // If the cause affects the routes too, the next call reports it.
      this.#nextOpeningAt = performance.now() + REOPEN_MS;
    } finally {
      this.#isOpening = false;
    }
  }
}

interface OpenCall {
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: Error) => void;
  readonly timer: NodeJS.Timeout;
}

/** The client's end of one stream. Replies may arrive in any order, and no call is ever sent twice. */
class CallStream {
  readonly #socket: Socket;
  readonly #reader = new MessageReader();
  readonly #waiting = new Map<number, OpenCall>();
  readonly #idle: NodeJS.Timeout;
  #lastId = 0;
  #isRetired = false;

  constructor(socket: Socket) {
    // An idle stream must not keep the process alive. During a call, the call's timer does that.
    this.#socket = socket.unref();
    this.#idle = setTimeout(() => this.retire(), KEEP_ALIVE_MS).unref();
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('error', (error) => this.#fail(error.message));
    for (const event of ['end', 'close']) socket.on(event, () => this.#fail('the connection was closed'));
  }

  get isUsable(): boolean {
    return !this.#isRetired && this.#socket.writable;
  }

  ask(path: string, body: Uint8Array, withinMs: number): Promise<Reply> {
    const id = (this.#lastId + 1) >>> 0;
    this.#lastId = id;
    return new Promise((resolve, reject) => {
      this.#socket.write(encodeCall(id, path, body));
      const giveUp = (): void => {
        // The connection may be dead without either end knowing, so later calls need a new one.
        this.retire();
        this.#take(id)?.reject(new DOMException(`no answer within ${withinMs} ms`, 'TimeoutError'));
      };
      this.#waiting.set(id, { resolve, reject, timer: setTimeout(giveUp, withinMs) });
      this.#idle.refresh();
    });
  }

  /** Accepts no more calls, and closes the stream once the calls in flight have ended. */
  retire(): void {
    this.#isRetired = true;
    if (this.#waiting.size === 0) this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    try {
      for (const { id, field: status, body } of this.#reader.push(chunk)) {
        // The server closes the stream of a client that it no longer knows, and every stream when it stops.
        if (status === 401 || status === 503) this.retire();
        this.#take(id)?.resolve({ status, body });
      }
    } catch (error) {
      this.#fail((error as Error).message);
    }
  }

  #take(id: number): OpenCall | undefined {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    clearTimeout(waiting?.timer);
    if (this.#isRetired) this.retire();
    return waiting;
  }

  /**
   * The socket's error code is dropped on purpose. A code such as EHOSTUNREACH would be taken for a failed
   * connect, although these calls were sent.
   */
  #fail(message: string): void {
    clearTimeout(this.#idle);
    this.retire();
    for (const id of this.#waiting.keys()) this.#take(id)?.reject(new Error(message));
  }
}
