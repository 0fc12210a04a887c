import { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { toJson } from '../../core/codec/common.ts';
import {
  decodeCall,
  encodeReply,
  type Message,
  MessageReader,
  STREAM_PATH,
  STREAM_PROTOCOL,
} from '../wire/callStream.ts';

/** How long the server keeps a connection on which nothing is requested. */
export const IDLE_TIMEOUT_MS = 75_000;

/** Above either limit, the server stops reading from a stream until it has answered some calls. */
const IN_PROGRESS = { calls: 1_024, bytes: 64 * 1024 * 1024 };

/** The response to one call. */
export interface CallReply {
  readonly status: number;
  readonly body: unknown;
}

/** Runs one call. It reports a failure as a reply, and never throws. */
type Handler = (path: string, body: Buffer) => Promise<CallReply>;

const STOPPING: CallReply = {
  status: 503,
  body: { error: { code: 'unavailable', message: 'The server is closing the stream; nothing was done.' } },
};

/**
 * Once a server listens for upgrades, Node gives it every request that offers one. Some clients offer HTTP/2
 * with ordinary requests, and those must still reach their routes, so only a call stream counts as an upgrade.
 */
export class StreamAwareRequest extends IncomingMessage {
  /** This has no initialiser, because the constructor of the base class already calls the setter. */
  declare private offersUpgrade: boolean;

  get upgrade(): boolean {
    if (!this.offersUpgrade) return false;
    if (this.method === 'CONNECT') return true;
    return this.method === 'GET' && this.url === STREAM_PATH && this.headers.upgrade === STREAM_PROTOCOL;
  }

  set upgrade(offersUpgrade: boolean) {
    this.offersUpgrade = offersUpgrade;
  }
}

/** The server's end of one call stream. Calls start in order of arrival, and are answered as they finish. */
export class ServedStream {
  readonly #socket: Duplex;
  readonly #handle: Handler;
  readonly #reader = new MessageReader();
  readonly #idle: NodeJS.Timeout;
  #calls = 0;
  #bytes = 0;
  #isFinishing = false;

  /** Completes the upgrade. */
  constructor(socket: Duplex, handle: Handler) {
    this.#socket = socket;
    this.#handle = handle;
    // Only a reply restarts the timer, so it also disconnects a client that never completes its call.
    this.#idle = setTimeout(() => this.#calls === 0 && this.destroy(), IDLE_TIMEOUT_MS).unref();
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: ${STREAM_PROTOCOL}\r\n\r\n`,
    );
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('drain', () => this.#regulate());
    socket.on('end', () => this.finish());
    socket.on('close', () => clearTimeout(this.#idle));
  }

  /** Refuses further calls, and closes the stream once the calls in progress are answered. */
  finish(): void {
    this.#isFinishing = true;
    if (this.#calls === 0 && this.#socket.writable) this.#socket.end(() => this.destroy());
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    try {
      for (const message of this.#reader.push(chunk)) void this.#answer(message);
      this.#regulate();
    } catch {
      // The id of a malformed message is unknown, so it cannot be answered.
      this.destroy();
    }
  }

  async #answer(message: Message): Promise<void> {
    const { path, body } = decodeCall(message);
    this.#calls += 1;
    this.#bytes += message.body.length;
    const reply = this.#isFinishing ? STOPPING : await this.#handle(path, body);
    this.#calls -= 1;
    this.#bytes -= message.body.length;
    if (!this.#socket.writable) return;
    this.#socket.write(encodeReply(message.id, reply.status, toJson(reply.body)));
    this.#idle.refresh();
    this.#regulate();
    if (this.#isFinishing || reply.status === 401) this.finish();
  }

  #regulate(): void {
    const isBusy = this.#calls >= IN_PROGRESS.calls || this.#bytes >= IN_PROGRESS.bytes;
    if (isBusy || this.#socket.writableNeedDrain) this.#socket.pause();
    else if (this.#socket.isPaused()) this.#socket.resume();
  }
}
