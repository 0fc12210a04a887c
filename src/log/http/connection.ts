import { Agent, buildConnector, type Dispatcher } from 'undici';
import { omitUndefined } from '../../core/compare.ts';
import { DrError, PortError } from '../../core/errors.ts';
import { errorCodes, isOverheard, NOT_SENT, parseSocketPath, tlsFailure } from '../../system/network.ts';

/** What a client shows to a server, and what it trusts the server by. The last three are PEM texts. */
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
  /** How long a connection and the head of an answer may take. */
  readonly requestTimeoutMs: number;
  /** Asked at every use. It answers the same object until something in it changes. */
  readonly credentials?: () => Credentials;
  /** At most so many at once; without it a connection for each stream that is open. */
  readonly connections?: number;
}

/** One request, as far as its failure depends on it. */
export interface Call {
  /** `s3 seal`: who was asked what. */
  readonly subject: string;
  readonly path: string;
  readonly body?: string | Uint8Array;
  readonly contentType?: string;
  /** The form of the answer that is wanted, where there are several. */
  readonly accept?: string;
  /** A lost answer leaves open whether it was done. */
  readonly changes?: boolean;
  /** Instead of the server's usual one. */
  readonly timeoutMs?: number;
}

export interface Reply {
  readonly status: number;
  readonly body: Buffer;
}

const NONE: Credentials = {};

/** Kept-alive connections to one server, made with the credentials of that moment. */
export class Connection {
  readonly #origin: string;
  readonly #isOverheard: boolean;
  readonly #credentials: () => Credentials;
  readonly #agent: Agent;

  constructor(options: ConnectionOptions) {
    const { url, requestTimeoutMs, credentials = () => NONE, connections } = options;
    this.#origin = parseSocketPath(url) === undefined ? url.replace(/\/+$/, '') : 'http://localhost';
    this.#isOverheard = isOverheard(this.#origin);
    this.#credentials = credentials;
    this.#agent = new Agent({
      connect: createConnector(options, credentials),
      headersTimeout: requestTimeoutMs,
      bodyTimeout: requestTimeoutMs,
      ...(connections !== undefined && { connections }),
      // Below the server's own limit, so that a connection is never used while the server closes it.
      keepAliveTimeout: 30_000,
      keepAliveMaxTimeout: 60_000,
    });
  }

  /** For an answer that is read as it comes. */
  request(call: Call) {
    return this.#agent.request(this.#requestOptions(call));
  }

  /** A whole answer, within so long if that is given. A stream and an `AbortSignal` for each would cost more than a small call. */
  ask(call: Call, withinMs?: number): Promise<Reply> {
    let timer: NodeJS.Timeout | undefined;
    return new Promise<Reply>((resolve, reject) => {
      const chunks: Buffer[] = [];
      let status = 0;
      let sending: Dispatcher.DispatchController | undefined;
      let late: Error | undefined;
      // While there is no connection, its own failure is waited for: only that says that nothing was sent.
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
        onResponseStart(_, statusCode) {
          status = statusCode;
        },
        onResponseData: (_, chunk) => void chunks.push(chunk),
        onResponseEnd: () => resolve({ status, body: Buffer.concat(chunks) }),
        onResponseError: (_, error) => reject(error),
      });
    }).finally(() => clearTimeout(timer));
  }

  #requestOptions({ path, body, timeoutMs, accept, contentType = 'application/json' }: Call) {
    const { token } = this.#credentials();
    if (token !== undefined && this.#isOverheard) throw overheard(this.#origin);
    const headers = {
      ...(accept === undefined ? {} : { accept }),
      ...(body === undefined ? {} : { 'content-type': contentType }),
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    };
    return {
      origin: this.#origin,
      path,
      method: body === undefined ? 'GET' : 'POST',
      headers,
      ...omitUndefined({ body, headersTimeout: timeoutMs }),
    };
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }
}

/** An address may come from a flag, a configuration or a repository: here all of them pass. */
function overheard(url: string): DrError {
  return new DrError('E_CONFIG', {
    message: `${url} is no address for a token: without TLS, others on the way can read it. Nothing was sent there.`,
    hint: 'Give the https address of that server.',
  });
}

/** Certificates that were renewed are used from the next connection on. */
function createConnector(
  { url, requestTimeoutMs: timeout }: ConnectionOptions,
  credentials: () => Credentials,
): buildConnector.connector {
  const socketPath = parseSocketPath(url);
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

/** What a failed request means for the caller. Only a connection that was never made is certainly nothing. */
export function toFailure(call: Call, error: unknown): PortError | DrError {
  if (error instanceof PortError || error instanceof DrError) return error;
  const { subject } = call;
  const message = error instanceof Error ? error.message || error.name : String(error);
  const tls = tlsFailure(errorCodes(error));
  if (tls !== undefined)
    return new PortError('denied', { subject, message: `${message} (${tls})`, cause: error });
  const wasSent = !errorCodes(error).some((code) => NOT_SENT.includes(code));
  const failure = wasSent && call.changes === true ? 'outcomeUnknown' : 'unavailable';
  return new PortError(failure, { subject, message, cause: error });
}

/** A line longer than the largest chain is an attack or a fault. */
const LONGEST_LINE = 512 * 1024 * 1024;

/** The lines of a stream. A last one without its end is not a line: it was cut. */
export async function* splitLines(
  chunks: AsyncIterable<Uint8Array>,
  longest = LONGEST_LINE,
): AsyncIterable<string> {
  const decoder = new TextDecoder();
  let parts: string[] = [];
  let length = 0;
  for await (const bytes of chunks) {
    const [head = '', ...rest] = decoder.decode(bytes, { stream: true }).split('\n');
    parts.push(head);
    length += head.length;
    if (length > longest) throw new Error(`a line of more than ${longest} characters`);
    if (rest.length === 0) continue;
    yield parts.join('');
    yield* rest.slice(0, -1);
    parts = rest.slice(-1);
    length = parts[0]?.length ?? 0;
  }
}
