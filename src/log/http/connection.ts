import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { Agent, buildConnector, type Dispatcher } from 'undici';
import { omitUndefined } from '../../core/compare.ts';
import { DrError, isFailure, PortError } from '../../core/errors.ts';
import { INPUT_LIMITS, tooLarge } from '../../core/limits.ts';
import { processBudget, TASK_BYTES } from '../../system/budget.ts';
import {
  errorCodes,
  explainClosedConnection,
  isClosedConnection,
  isOverheard,
  NOT_SENT,
  parseSocketPath,
  tlsFailure,
} from '../../system/network.ts';

/** How a client authenticates itself and verifies the server. `ca`, `cert` and `key` are in PEM format. */
export interface Credentials {
  readonly token?: string;
  /** The authority that signed the server's certificate. */
  readonly ca?: string;
  /** The client's own certificate, and its key. */
  readonly cert?: string;
  readonly key?: string;
}

export interface ConnectionOptions {
  /** `http`, `https`, or `unix:/path/of/a.sock`. */
  readonly url: string;
  /** The timeout for connecting and for receiving the response headers. */
  readonly requestTimeoutMs: number;
  /** Called on every use. It must return the same object until the credentials change. */
  readonly credentials?: () => Credentials;
  /** The maximum number of concurrent connections. By default, each open stream gets its own. */
  readonly connections?: number;
}

/** One request, with the details that are needed to classify its failure. */
export interface Call {
  /** Names the server and the operation in error messages, for example `s3 seal`. */
  readonly subject: string;
  readonly path: string;
  readonly body?: string | Uint8Array;
  readonly contentType?: string;
  /** Further request headers. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The body may take longer than the timeout to arrive, so the call waits while the server shows signs of life. */
  readonly isUpload?: boolean;
  /** Whether the request changes state. If so, a lost response leaves the outcome unknown. */
  readonly changes?: boolean;
  /** Overrides the default timeout for this server. */
  readonly timeoutMs?: number;
  /** Multiplies the default timeout, for a request that carries many calls. */
  readonly timeoutFactor?: number;
  /** Whether a server with call streams accepts the call on one. */
  readonly isStreamable?: boolean;
  /** Overrides the limit on the size of the response. */
  readonly replyBytes?: number;
}

export interface Reply {
  readonly status: number;
  readonly body: Buffer;
}

/** Starts looking for signs of life, each of which restarts a call's timeout. Returns a function that stops it. */
export type Watch = (restart: () => void) => () => void;

const NONE: Credentials = {};

/** Below the server's own limit, so that a connection is never used while the server closes it. */
export const KEEP_ALIVE_MS = 30_000;

/** Keep-alive connections to one server. Each new connection uses the current credentials. */
export class Connection {
  readonly #origin: string;
  readonly #isOverheard: boolean;
  readonly credentials: () => Credentials;
  readonly #agent: Agent;
  readonly #timeoutMs: number;
  #hasAnswered = false;

  constructor(options: ConnectionOptions) {
    const { url, requestTimeoutMs, credentials = () => NONE, connections } = options;
    this.#origin = toOrigin(url);
    this.#isOverheard = isOverheard(this.#origin);
    this.credentials = credentials;
    this.#timeoutMs = requestTimeoutMs;
    this.#agent = new Agent({
      connect: createConnector({ timeout: requestTimeoutMs, socketPath: parseSocketPath(url) }, credentials),
      headersTimeout: requestTimeoutMs,
      bodyTimeout: requestTimeoutMs,
      ...(connections !== undefined && { connections }),
      keepAliveTimeout: KEEP_ALIVE_MS,
      keepAliveMaxTimeout: 60_000,
    });
  }

  /** Sends a request whose response is read as a stream. */
  request(call: Call) {
    return this.#agent
      .request(this.#requestOptions(call))
      .catch((error: Error) => Promise.reject(this.#explainHangUp(call, error)));
  }

  /** Switches a connection to another protocol. The caller must close the socket. */
  async upgrade(path: string, protocol: string): Promise<Socket> {
    const { socket } = await this.#agent.upgrade({
      ...this.#requestOptions({ subject: protocol, path }),
      protocol,
    });
    return socket as Socket;
  }

  /**
   * Returns the complete response, unless no part of it arrives for `withinMs`. It avoids a stream and an
   * `AbortSignal` per request, which would cost more than a small call itself.
   */
  ask(call: Call, withinMs?: number, watch?: Watch): Promise<Reply> {
    let timer: NodeJS.Timeout | undefined;
    const stopWatching = watch?.(() => timer?.refresh());
    const read = processBudget.beginRead();
    return new Promise<Reply>((resolve, reject) => {
      const chunks: Buffer[] = [];
      const limit = call.replyBytes ?? INPUT_LIMITS.replyBytes;
      let bytes = 0;
      let declaredBytes = 0;
      let mayPause = false;
      let status = 0;
      let sending: Dispatcher.DispatchController | undefined;
      let late: Error | undefined;
      // If there is no connection yet, wait for the connect to fail: only that error proves that nothing was
      // sent.
      const giveUp = () => {
        late = new DOMException(`no answer within ${withinMs} ms`, 'TimeoutError');
        sending?.abort(late);
      };
      if (withinMs !== undefined) timer = setTimeout(giveUp, withinMs).unref();
      this.#agent.dispatch(this.#requestOptions(call), {
        onRequestStart(controller) {
          sending = controller;
          if (late !== undefined) controller.abort(late);
        },
        onResponseStart: (_, statusCode, headers) => {
          declaredBytes = Number(headers['content-length']) || 0;
          mayPause = staysOpen(headers);
          this.#hasAnswered = true;
          status = statusCode;
        },
        onResponseData: (controller, chunk) => {
          timer?.refresh();
          bytes += chunk.length;
          const size = Math.max(bytes, declaredBytes);
          if (size > limit) return controller.abort(tooLarge(limit, 'The reply'));
          chunks.push(chunk);
          // The task that reads entries has counted them.
          if (!mayPause || size <= Math.min(declaredBytes, TASK_BYTES)) return;
          const pause = read.reserve(size, () => timer?.refresh());
          if (pause === undefined) return;
          controller.pause();
          void pause.then(() => controller.resume());
        },
        onResponseEnd: () => resolve({ status, body: Buffer.concat(chunks) }),
        onResponseError: (_, error) => reject(this.#explainHangUp(call, error)),
      });
    }).finally(() => {
      read.end();
      stopWatching?.();
      clearTimeout(timer);
    });
  }

  /**
   * A TLS server closes the connection without a reply when it receives plain HTTP. So does a server that
   * crashes.
   */
  #explainHangUp({ changes }: Call, error: Error): Error {
    if (this.#origin.startsWith('https:') && !changes && isClosedConnection(error))
      return explainClosedConnection(this.credentials().cert) ?? error;
    const isPlainHangUp = this.#origin.startsWith('http:') && errorCodes(error).includes('UND_ERR_SOCKET');
    if (!isPlainHangUp || this.#hasAnswered) return error;
    const message = `${error.message} (if the server uses TLS, its address must start with https://)`;
    return new Error(message, { cause: error });
  }

  #requestOptions(call: Call) {
    const { path, body, timeoutMs, timeoutFactor, contentType = 'application/json' } = call;
    const { token } = this.credentials();
    if (token !== undefined && this.#isOverheard) throw overheard(this.#origin);
    const headers = {
      ...call.headers,
      ...(body === undefined ? {} : { 'content-type': contentType }),
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    };
    const extendedMs = timeoutFactor === undefined ? undefined : timeoutFactor * this.#timeoutMs;
    const headersTimeout = call.isUpload ? 0 : (timeoutMs ?? extendedMs);
    return {
      origin: this.#origin,
      path,
      method: body === undefined ? 'GET' : 'POST',
      headers,
      ...omitUndefined({ body, headersTimeout, bodyTimeout: extendedMs }),
    };
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }
}

/** Whether the server keeps the connection after this reply. undici crashes if any other ends while it is paused. */
function staysOpen(headers: IncomingHttpHeaders): boolean {
  const connection = String(headers.connection).toLowerCase();
  if (connection.includes('close')) return false;
  return (
    headers['transfer-encoding'] === 'chunked' || (connection === 'keep-alive' && 'content-length' in headers)
  );
}

/**
 * Refuses to send a token without TLS. The check is here because every address passes through this class,
 * whether it comes from a flag, the configuration or a repository.
 */
function overheard(url: string): DrError {
  return new DrError('E_CONFIG', {
    message:
      `Refusing to send a token to ${url} without TLS, because others on the network could read it. ` +
      'Nothing was sent.',
    hint: 'Use the https address of that server.',
  });
}

/** A request through a unix socket still needs an HTTP origin. */
export function toOrigin(url: string): string {
  return parseSocketPath(url) === undefined ? url.replace(/\/+$/, '') : 'http://localhost';
}

/** Creates a connector that picks up renewed certificates on the next connection. */
export function createConnector(
  { timeout, socketPath }: { readonly timeout: number; readonly socketPath?: string | undefined },
  credentials: () => Credentials,
): buildConnector.connector {
  let made: { readonly of: Credentials; readonly connector: buildConnector.connector } | undefined;
  return (options, callback) => {
    const now = credentials();
    if (made?.of !== now) {
      const { token: _, ...tls } = now;
      const connector = buildConnector({ timeout, ...tls, ...(socketPath && { socketPath }) });
      made = { of: now, connector };
    }
    made.connector(options, callback);
  };
}

/**
 * Classifies a failed request for the caller. Only a failed connect guarantees that the request had no
 * effect.
 */
export function toFailure(call: Call, error: unknown): PortError | DrError {
  if (isFailure(error)) return error;
  const { subject } = call;
  const message = error instanceof Error ? error.message || error.name : String(error);
  const tls = tlsFailure(errorCodes(error));
  if (tls !== undefined)
    return new PortError('denied', { subject, message: `${message} (${tls})`, cause: error });
  const wasSent = !errorCodes(error).some((code) => NOT_SENT.includes(code));
  const failure = wasSent && call.changes === true ? 'outcomeUnknown' : 'unavailable';
  return new PortError(failure, { subject, message, cause: error });
}

/** Splits a stream into lines. A final line without a newline was truncated, so it is dropped. */
export async function* splitLines(
  chunks: AsyncIterable<Uint8Array>,
  longest: number = INPUT_LIMITS.replyBytes,
): AsyncIterable<string> {
  const decoder = new TextDecoder();
  let parts: string[] = [];
  let length = 0;
  for await (const bytes of chunks) {
    const [head = '', ...rest] = decoder.decode(bytes, { stream: true }).split('\n');
    parts.push(head);
    length += head.length;
    if (length > longest) throw tooLarge(longest, 'A line of the reply');
    if (rest.length === 0) continue;
    yield parts.join('');
    yield* rest.slice(0, -1);
    parts = rest.slice(-1);
    length = parts[0]?.length ?? 0;
  }
}
