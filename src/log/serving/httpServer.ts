import { chmod, lstat, rm } from 'node:fs/promises';
import { type IncomingMessage, STATUS_CODES } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket, Server as TlsServer } from 'node:tls';
import { errorCodes, type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from 'fastify';
import { toJson } from '../../core/codec/common.ts';
import { parseRequestJson } from '../../core/codec/json.ts';
import { DrError, type PortFailure } from '../../core/errors.ts';
import { OverLimit } from '../../core/limits.ts';
import { isLoopback } from '../../system/network.ts';
import type { Clock } from '../../system/ports.ts';
import { rest } from '../../system/retry.ts';
import { type Access, Audit, type Role } from './access.ts';
import { type CallReply, IDLE_TIMEOUT_MS, ServedStream, StreamAwareRequest } from './callStream.ts';

/** All values are in PEM format. */
export interface ServerTls {
  readonly cert: string;
  readonly key: string;
  /** The authority that signs client certificates. Without it, the server does not request one. */
  readonly ca?: string;
}

/** A server's address, and the clients that it accepts. */
export interface Serving {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  /** Listen on this unix socket instead. */
  readonly socket?: string;
  /**
   * Called for every connection, and returns the same object until a file changes. Any address other than
   * loopback requires both `tls` and `access`.
   */
  readonly tls?: () => ServerTls;
  readonly access?: Access;
  /** Receives the lines of the audit log. */
  readonly audit?: (line: string) => void;
  /** Called for every failure that is not the client's fault. Clients are not told the details. */
  readonly report?: (failure: unknown) => void;
  readonly clock: Clock;
}

/** The settings that differ between the LogServer and the MetaStore server. */
interface Kind {
  /** For messages and the audit: `LogServer s1`. */
  readonly name: string;
  /** The damage that an unauthenticated client could do, for the `E_NEEDS_TLS` message. */
  readonly harm: string;
  readonly bodyLimit: number;
  readonly failureReply: (error: unknown) => CallReply;
}

/** A route without a role is open to every client that can reach the server. */
interface GuardedRoute {
  readonly url?: string | undefined;
  readonly role?: Role | undefined;
}

/** Runs one call of the stream that `opening` requested. It reports a failure as a reply, and never throws. */
type StreamHandler = (opening: IncomingMessage, path: string, body: Buffer) => Promise<CallReply>;

export interface HttpServer {
  readonly routes: FastifyInstance;
  readonly audit: Audit;
  /** Encodes an error as the error handler does, and reports it if it is the server's fault. */
  readonly toFailureReply: Kind['failureReply'];
  /** Returns the client's name for logs, or throws `BadRequest` if the client may not use the route. */
  authorize(request: IncomingMessage, route: GuardedRoute): string;
  /** Lets a client with any role open a call stream. The handler must authorize each call. */
  acceptStreams(handle: StreamHandler): void;
  /** Starts listening, and returns the server's address. */
  listen(): Promise<string>;
  /** Finishes the requests in progress. A client that never completes its request is disconnected. */
  close(): Promise<void>;
}

const STOP_TIMEOUT_MS = 10_000;

/**
 * Sets up an HTTP server without routes. Throws `E_NEEDS_TLS` rather than listen on an exposed address
 * without credentials.
 */
export function newHttpServer(serving: Serving, kind: Kind): HttpServer {
  assertSafe(serving, kind);
  const toFailureReply: Kind['failureReply'] = (error) => {
    const reply = kind.failureReply(error);
    if (reply.status >= 500) serving.report?.(error);
    return reply;
  };
  const server = newFastify(serving, { ...kind, failureReply: toFailureReply });
  const audit = new Audit(kind.name, serving.clock, serving.audit ?? (() => {}));
  const authorize = newGuard(serving, audit);
  server.decorateRequest('who', 'local');
  server.addHook('onRequest', async (request) => {
    request.who = authorize(request.raw, request.routeOptions.config);
  });
  const streams = new Set<ServedStream>();
  let isClosing = false;
  return {
    routes: server,
    audit,
    toFailureReply,
    authorize,
    acceptStreams(handle) {
      server.server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
        socket.on('error', () => socket.destroy());
        try {
          authorize(request, { role: 'monitor' });
        } catch (error) {
          return refuseUpgrade(socket, toFailureReply(error));
        }
        if (head.length > 0) socket.unshift(head);
        const stream = new ServedStream(socket, (path, body) => handle(request, path, body));
        streams.add(stream);
        socket.on('close', () => streams.delete(stream));
        if (isClosing) stream.finish();
      });
    },
    listen: () => listen(server, serving, kind),
    async close() {
      isClosing = true;
      for (const stream of streams) stream.finish();
      const closed = new AbortController();
      const closing = server.close().then(() => closed.abort());
      await rest(serving.clock, STOP_TIMEOUT_MS, closed.signal);
      server.server.closeAllConnections();
      for (const stream of streams) stream.destroy();
      await closing;
    },
  };
}

function refuseUpgrade(socket: Duplex, { status, body }: CallReply): void {
  const json = toJson(body);
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    'connection: close',
    'content-type: application/json',
    `content-length: ${Buffer.byteLength(json)}`,
  ];
  socket.end([...head, '', json].join('\r\n'), () => socket.destroy());
}

function assertSafe({ host, socket, tls, access }: Serving, { name, harm }: Kind): void {
  if (socket !== undefined || isLoopback(host) || (tls !== undefined && access !== undefined)) return;
  throw new DrError('E_NEEDS_TLS', {
    message:
      `The ${name} refuses to listen on ${host}, because anyone who can reach it there could ${harm}. ` +
      'Nothing was opened.',
  });
}

function newFastify({ tls }: Serving, { bodyLimit, failureReply }: Kind): FastifyInstance {
  const fail = (error: unknown, reply: FastifyReply) => {
    const { status, body } = failureReply(error);
    return reply.code(status).send(body);
  };
  const common = {
    bodyLimit,
    requestTimeout: 60_000,
    keepAliveTimeout: IDLE_TIMEOUT_MS,
    forceCloseConnections: 'idle',
    routerOptions: { maxParamLength: 256 },
    // Handles a URL that cannot be decoded, which reaches no route and no other handler.
    frameworkErrors: (error: Error, _: unknown, reply: FastifyReply) => void fail(error, reply),
  } as const;
  const http = { maxHeaderSize: 16 * 1024, headersTimeout: 30_000, IncomingMessage: StreamAwareRequest };
  const server = tls === undefined ? fastify({ ...common, http }) : overTls(tls, { ...common, https: http });
  server.setErrorHandler((error, request, reply) => fail(nameLimit(error, request), reply));
  server.setNotFoundHandler(() => {
    throw noSuchRoute();
  });
  server.removeContentTypeParser(['text/plain', 'application/json']);
  server.addContentTypeParser('application/json', { parseAs: 'string' }, async (_: unknown, body: unknown) =>
    parseBody(String(body)),
  );
  return server;
}

/** Creates a TLS server that picks up renewed certificates on the next connection. */
function overTls(tls: () => ServerTls, options: { readonly https: object }): FastifyInstance {
  let used = tls();
  // A client with no certificate, or an untrusted one, may still have a token.
  const clients = { requestCert: used.ca !== undefined, rejectUnauthorized: false };
  const made = fastify({ ...options, https: { ...options.https, ...used, ...clients } });
  const server = made.server as unknown as TlsServer;
  server.prependListener('connection', () => {
    const now = tls();
    if (now !== used) server.setSecureContext(now);
    used = now;
  });
  return made as unknown as FastifyInstance;
}

/** Builds the checks that every request and every call on a stream must pass before it is handled. */
function newGuard({ host, socket, access }: Serving, audit: Audit): HttpServer['authorize'] {
  const isLocal = socket === undefined && isLoopback(host);
  return (request, { url, role }) => {
    // DNS rebinding: a web page in a local browser could send requests here under its own host name and read
    // the responses.
    if (isLocal && !isLoopback(nameIn(request.headers.host))) {
      const message = 'This server accepts requests only for loopback addresses.';
      throw new BadRequest(message, { status: 421, code: 'E_DENIED' });
    }
    if (access === undefined || role === undefined) return 'local';
    const { authorization } = request.headers;
    const found = access.check({ authorization, certificate: clientCommonName(request) }, role);
    const who = found.verdict === 'unknown' ? 'unknown' : found.who;
    if (found.verdict === 'granted') return who;
    if (role === 'operate') audit.denied({ who, socket: request.socket }, url);
    if (found.verdict === 'weak')
      throw new BadRequest(`This request requires the role ${role}.`, { status: 403, code: 'E_DENIED' });
    const message = 'A token or a certificate that this server accepts is required.';
    throw new BadRequest(message, { status: 401, code: 'E_DENIED' });
  };
}

const commonNames = new WeakMap<object, string | undefined>();

/** The common name of a client's certificate, if a trusted authority signed it. */
function clientCommonName(request: IncomingMessage): string | undefined {
  const socket = request.socket as TLSSocket;
  if (socket.authorized !== true) return undefined;
  if (!commonNames.has(socket)) {
    // Several common names arrive as an array. Such a certificate identifies no client.
    const name: unknown = socket.getPeerCertificate().subject?.CN;
    commonNames.set(socket, typeof name === 'string' ? name : undefined);
  }
  return commonNames.get(socket);
}

function nameIn(header = ''): string {
  const [, inBrackets, plain] = /^(?:\[(.*)\]|([^:]*))(?::\d+)?$/.exec(header) ?? [];
  return inBrackets ?? plain ?? '';
}

async function listen(server: FastifyInstance, serving: Serving, { name }: Kind): Promise<string> {
  const { host, port, socket, tls } = serving;
  const scheme = tls === undefined ? 'http' : 'https';
  try {
    if (socket !== undefined) {
      await removeStale(socket);
      await server.listen({ path: socket });
      await chmod(socket, 0o600);
      return `unix:${socket}`;
    }
    await server.listen({ host, port });
    const { port: chosen } = server.server.address() as AddressInfo;
    return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${chosen}`;
  } catch (cause) {
    if (!(cause instanceof Error) || !('syscall' in cause)) throw cause;
    throw new DrError('E_CONFIG', {
      message:
        `The ${name} cannot listen on ${socket ?? `${host}:${port}`}: ${cause.message}. ` +
        'Its data is unchanged.',
      hint: 'Choose another address, or stop the process that is listening there.',
      cause,
    });
  }
}

/** Removes a socket file that no server listens on, such as one left by a killed server. */
async function removeStale(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined);
  if (found?.isSocket() !== true) return;
  const isAnswered = await new Promise<boolean>((resolve) => {
    const attempt = connect(path, () => resolve(true));
    attempt.on('error', () => resolve(false)).on('connect', () => attempt.destroy());
  });
  if (!isAnswered) await rm(path, { force: true });
}

/** A request that was rejected without changing anything. */
export class BadRequest extends Error {
  readonly statusCode: number;
  readonly code: string;

  constructor(message: string, { status = 400, code = 'BAD_REQUEST' } = {}) {
    super(message);
    this.statusCode = status;
    this.code = code;
  }
}

export function noSuchRoute(): BadRequest {
  return new BadRequest('There is no such route.', { status: 404, code: 'NOT_FOUND' });
}

export function sendJson(reply: FastifyReply, value: unknown): FastifyReply {
  return reply.type('application/json').send(toJson(value));
}

/** The HTTP status for each kind of port failure. */
export const STATUS: Readonly<Record<PortFailure, number>> = {
  denied: 403,
  notFound: 404,
  conflict: 409,
  corrupt: 500,
  unavailable: 503,
  outcomeUnknown: 504,
};

/** The framework's error for a large body does not say what the limit is. */
function nameLimit(error: unknown, { routeOptions }: FastifyRequest): unknown {
  if (!(error instanceof errorCodes.FST_ERR_CTP_BODY_TOO_LARGE)) return error;
  error.message = `The request is larger than ${routeOptions.bodyLimit} bytes.`;
  return error;
}

function parseBody(text: string): unknown {
  try {
    return parseRequestJson(text);
  } catch (error) {
    throw new BadRequest(
      error instanceof OverLimit ? `The request was refused. ${error.message}` : 'The request is not JSON.',
    );
  }
}
