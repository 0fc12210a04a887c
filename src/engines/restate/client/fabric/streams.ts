import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from 'node:http2';
import { connect as connectSocket } from 'node:net';
import { unescape as decodePercents } from 'node:querystring';
import { type Client, status } from '@grpc/grpc-js';
import { socketPath } from '../../../../config/restateAddresses.ts';
import { sumBy } from '../../../../core/compare.ts';
import { MESSAGE_BYTES } from '../client.ts';
import type { Endpoint } from '../dialer.ts';
import { UncompressedReplies } from '../uncompressedReplies.ts';

/** The bidirectional gRPC stream that carries a fabric connection. */
export interface MessageStream {
  /** Sends the pieces as one message. */
  send(pieces: readonly Uint8Array[]): void;
  /** The bytes that have passed in either direction, if the stream has a connection of its own. */
  countBytes?(): number;
  close(): void;
}

export interface StreamListener extends MessageListener {
  /** May be called more than once. The first error is the cause. */
  fail(error: Error): void;
}

const PATH = '/restate.core_node_svc.CoreNodeSvc/CreateConnection';
const CLOSED = 'the node closed the connection';
/** The largest record arrives in one round trip. Nothing is queued here, so the window costs no memory. */
const WINDOW_BYTES = 64 * 1024 * 1024;
/** With HTTP/2's default, every 16 KiB would cost a callback. */
const FRAME_BYTES = 1024 * 1024;
/** Node counts unsent requests towards this limit, and rejects headers beyond it. Callers limit the requests. */
const SESSION_MB = 1024;
const HTTP_STATUSES: Readonly<Record<string, status>> = {
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  404: status.UNIMPLEMENTED,
};

/** Opens the stream on a channel of grpc-js. */
export function openChannelStream(client: Client, listener: StreamListener): MessageStream {
  const unchanged = (bytes: Buffer): Buffer => bytes;
  const stream = client.makeBidiStreamRequest(PATH, unchanged, unchanged, new UncompressedReplies());
  stream.on('data', (message: Buffer) => {
    try {
      if (listener.accepts(message, message.length)) listener.receive(message);
    } catch (error) {
      listener.fail(error as Error);
      stream.cancel();
    }
  });
  stream.on('error', (error) => listener.fail(error));
  stream.on('end', () => listener.fail(new Error(CLOSED)));
  return {
    send: (pieces) => void stream.write(Buffer.concat(pieces)),
    close: () => stream.end().cancel(),
  };
}

/**
 * Opens the stream on an HTTP/2 connection of its own. This is for large messages: grpc-js holds each one
 * twice, retains one copy until the next message, and cannot discard a message before all of it has arrived.
 */
export function openDirectStream(endpoint: Endpoint, listener: StreamListener): MessageStream {
  const session = openSession(endpoint);
  const stream = session.request({
    ':method': 'POST',
    ':path': PATH,
    ...(endpoint.tls?.servername !== undefined && { ':authority': endpoint.tls.servername }),
    'content-type': 'application/grpc',
    'grpc-accept-encoding': 'identity',
    te: 'trailers',
  });
  const fail = (error: Error): void => {
    listener.fail(error);
    session.destroy();
  };
  const checkStatus = (headers: IncomingHttpHeaders): void => {
    const failure = readFailure(headers);
    if (failure !== undefined) fail(failure);
  };
  const reader = new MessageReader(listener);
  session.on('error', fail);
  stream.on('error', fail).on('response', checkStatus).on('trailers', checkStatus);
  for (const event of ['end', 'close']) stream.on(event, () => fail(new Error(CLOSED)));
  stream.on('data', (piece: Buffer) => {
    try {
      reader.write(piece);
    } catch (error) {
      fail(error as Error);
    }
  });
  return {
    send(pieces) {
      const prefix = Buffer.alloc(PREFIX_BYTES);
      prefix.writeUInt32BE(
        sumBy(pieces, ({ length }) => length),
        1,
      );
      stream.cork();
      for (const piece of [prefix, ...pieces]) stream.write(piece);
      stream.uncork();
    },
    countBytes: () => (session.socket?.bytesRead ?? 0) + (session.socket?.bytesWritten ?? 0),
    close: () => session.destroy(),
  };
}

function openSession({ dialled, tls }: Endpoint): ClientHttp2Session {
  const path = socketPath(dialled);
  const session = connect(path === undefined ? dialled : 'http://localhost', {
    ...tls,
    ...(path !== undefined && { createConnection: () => connectSocket(path) }),
    maxSessionMemory: SESSION_MB,
    settings: { initialWindowSize: WINDOW_BYTES, maxFrameSize: FRAME_BYTES },
  });
  return session.once('connect', () => session.destroyed || session.setLocalWindowSize(WINDOW_BYTES));
}

/** Returns the failure that headers or trailers report, in the form that grpc-js gives it. */
function readFailure(headers: IncomingHttpHeaders): Error | undefined {
  const http = String(headers[':status'] ?? 200);
  const implied = http === '200' ? status.OK : (HTTP_STATUSES[http] ?? status.UNAVAILABLE);
  const code = Number(headers['grpc-status'] ?? implied);
  if (code === status.OK) return undefined;
  const details = decodePercents(
    String(headers['grpc-message'] ?? `HTTP status ${http}, gRPC status ${code}`),
  );
  return Object.assign(new Error(details), { code, details });
}

interface MessageListener {
  /** Decides from the first bytes of a long message whether the rest is received or discarded. */
  accepts(start: Buffer, size: number): boolean;
  receive(message: Buffer): void;
}

/** Each message follows a byte that says whether it is compressed, and its length in four bytes. */
const PREFIX_BYTES = 5;
const START_BYTES = 1024;

/** Splits the bytes of a gRPC stream into messages. It copies them as they arrive and retains no piece. */
export class MessageReader {
  readonly #listener: MessageListener;
  readonly #prefix = Buffer.alloc(PREFIX_BYTES);
  /** The prefix, the start of a message, or the whole message. It is absent while one is discarded. */
  #target: Buffer | undefined = this.#prefix;
  #filled = 0;
  #size = 0;

  constructor(listener: MessageListener) {
    this.#listener = listener;
  }

  /** Throws `RangeError` if the bytes are not uncompressed gRPC messages. */
  write(piece: Buffer): void {
    for (let at = 0; ; this.#advance()) {
      const missing = (this.#target?.length ?? this.#size) - this.#filled;
      const count = Math.min(missing, piece.length - at);
      this.#target?.set(piece.subarray(at, at + count), this.#filled);
      this.#filled += count;
      at += count;
      if (count < missing) return;
    }
  }

  #advance(): void {
    const full = this.#target;
    if (full === this.#prefix) {
      this.#size = full.readUInt32BE(1);
      if (full[0] !== 0) throw new RangeError('the reply is not an uncompressed gRPC message');
      if (this.#size > MESSAGE_BYTES)
        throw new RangeError(`a reply of ${this.#size} bytes is too large (the limit is ${MESSAGE_BYTES})`);
      this.#target = Buffer.allocUnsafe(Math.min(this.#size, START_BYTES));
      this.#filled = 0;
    } else if (full !== undefined && full.length < this.#size) {
      this.#target = this.#listener.accepts(full, this.#size)
        ? Buffer.allocUnsafeSlow(this.#size)
        : undefined;
      this.#target?.set(full);
    } else {
      this.#target = this.#prefix;
      this.#filled = 0;
      if (full !== undefined) this.#listener.receive(full);
    }
  }
}
