import { chmod, lstat, rm } from 'node:fs/promises';
import { type AddressInfo, connect } from 'node:net';
import type { TLSSocket, Server as TlsServer } from 'node:tls';
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from 'fastify';
import { toJson } from '../../core/codec/common.ts';
import { DrError, type PortFailure } from '../../core/errors.ts';
import { isLoopback } from '../../system/network.ts';
import type { Clock } from '../../system/ports.ts';
import { type Access, Audit, type Role } from './access.ts';

/** PEM texts. */
export interface ServerTls {
  readonly cert: string;
  readonly key: string;
  /** The authority of clients' certificates; without it none is asked for. */
  readonly ca?: string;
}

/** Where a server listens, and to whom. */
export interface Serving {
  readonly host: string;
  /** 0 for a free one. */
  readonly port: number;
  /** Listen on this unix socket instead. */
  readonly socket?: string;
  /** Asked at every connection; the same object until a file changes. Needed, with `access`, for every address but loopback. */
  readonly tls?: () => ServerTls;
  readonly access?: Access;
  /** Takes the lines that say who changed what. */
  readonly audit?: (line: string) => void;
  /** Told of every failure that is not the caller's fault; clients are not told the details. */
  readonly report?: (failure: unknown) => void;
  readonly clock: Clock;
}

/** What differs between our servers. */
interface Kind {
  /** For messages and the audit: `LogServer s1`. */
  readonly name: string;
  /** What whoever reaches it could do. */
  readonly harm: string;
  readonly bodyLimit: number;
  readonly failureReply: (error: unknown) => { readonly status: number; readonly body: object };
}

export interface HttpServer {
  readonly routes: FastifyInstance;
  readonly audit: Audit;
  /** Answers with the address. */
  listen(): Promise<string>;
  /** Answers what has begun. A client that never ends its request is cut off. */
  close(): Promise<void>;
}

const STOP_TIMEOUT_MS = 10_000;

/** Everything about serving HTTP that is not a route. Throws `E_NEEDS_TLS` rather than listen in the open without credentials. */
export function newHttpServer(serving: Serving, kind: Kind): HttpServer {
  assertSafe(serving, kind);
  const server = newFastify(serving, kind);
  const audit = new Audit(kind.name, serving.clock, serving.audit ?? (() => {}));
  guardRequests(server, serving, audit);
  return {
    routes: server,
    audit,
    listen: () => listen(server, serving, kind),
    async close() {
      const closed = new AbortController();
      const closing = server.close().then(() => closed.abort());
      await serving.clock.sleep(STOP_TIMEOUT_MS, closed.signal).catch(() => undefined);
      server.server.closeAllConnections();
      await closing;
    },
  };
}

function assertSafe({ host, socket, tls, access }: Serving, { name, harm }: Kind): void {
  if (socket !== undefined || isLoopback(host) || (tls !== undefined && access !== undefined)) return;
  throw new DrError('E_NEEDS_TLS', {
    message: `The ${name} did not listen on ${host}: whoever reaches it there could ${harm}. Nothing was opened.`,
  });
}

function newFastify({ tls, report }: Serving, { bodyLimit, failureReply }: Kind): FastifyInstance {
  const fail = (error: unknown, reply: FastifyReply) => {
    const { status, body } = failureReply(error);
    if (status >= 500) report?.(error);
    return reply.code(status).send(body);
  };
  const common = {
    bodyLimit,
    requestTimeout: 60_000,
    keepAliveTimeout: 75_000,
    forceCloseConnections: 'idle',
    routerOptions: { maxParamLength: 256 },
    // Of an address that cannot be decoded: it comes to no route and to no other handler.
    frameworkErrors: (error: Error, _: unknown, reply: FastifyReply) => void fail(error, reply),
  } as const;
  const http = { maxHeaderSize: 16 * 1024, headersTimeout: 30_000 };
  const server = tls === undefined ? fastify({ ...common, http }) : overTls(tls, { ...common, https: http });
  server.setErrorHandler((error, _, reply) => fail(error, reply));
  server.setNotFoundHandler(() => {
    throw new BadRequest('There is no such call.', { status: 404, code: 'NOT_FOUND' });
  });
  server.removeContentTypeParser(['text/plain', 'application/json']);
  server.addContentTypeParser('application/json', { parseAs: 'string' }, async (_: unknown, body: unknown) =>
    parsedJson(String(body)),
  );
  return server;
}

/** Certificates that were renewed count from the next connection on. */
function overTls(tls: () => ServerTls, options: { readonly https: object }): FastifyInstance {
  let used = tls();
  // Who shows no certificate, or a strange one, may still have a token.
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

/** What is asked of every call before anything is done for it. */
function guardRequests(server: FastifyInstance, { host, socket, access }: Serving, audit: Audit): void {
  const isLocal = socket === undefined && isLoopback(host);
  server.decorateRequest('who', 'local');
  server.addHook('onRequest', async (request) => {
    // A page in a browser of this machine can send requests here under a name of its own, and would read the answers.
    if (isLocal && !isLoopback(nameIn(request.headers.host))) {
      const message = 'This server answers to loopback addresses only.';
      throw new BadRequest(message, { status: 421, code: 'E_DENIED' });
    }
    const { role } = request.routeOptions.config as { role?: Role };
    if (access === undefined || role === undefined) return;
    const { authorization } = request.headers;
    const found = access.check({ authorization, certificate: clientCommonName(request) }, role);
    request.who = found.verdict === 'unknown' ? 'unknown' : found.who;
    if (found.verdict === 'granted') return;
    if (role === 'operate') audit.denied(request);
    if (found.verdict === 'weak')
      throw new BadRequest(`This needs the role ${role}.`, { status: 403, code: 'E_DENIED' });
    const message = 'A token is needed, or a certificate that this server knows.';
    throw new BadRequest(message, { status: 401, code: 'E_DENIED' });
  });
}

const commonNames = new WeakMap<object, string | undefined>();

/** The common name of a client's certificate, if an authority of ours signed it. */
function clientCommonName({ raw }: FastifyRequest): string | undefined {
  const socket = raw.socket as TLSSocket;
  if (socket.authorized !== true) return undefined;
  if (!commonNames.has(socket)) {
    // Several common names are a list: such a certificate is nobody's.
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
      message: `The ${name} cannot listen on ${socket ?? `${host}:${port}`}: ${cause.message}. What it keeps is unchanged.`,
      hint: 'Give another address, or stop what listens there.',
      cause,
    });
  }
}

/** A server that was killed leaves its socket behind, and nobody answers there. */
async function removeStale(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined);
  if (found?.isSocket() !== true) return;
  const isAnswered = await new Promise<boolean>((resolve) => {
    const attempt = connect(path, () => resolve(true));
    attempt.on('error', () => resolve(false)).on('connect', () => attempt.destroy());
  });
  if (!isAnswered) await rm(path, { force: true });
}

/** A request that is not served. It changed nothing. */
export class BadRequest extends Error {
  readonly statusCode: number;
  readonly code: string;

  constructor(message: string, { status = 400, code = 'BAD_REQUEST' } = {}) {
    super(message);
    this.statusCode = status;
    this.code = code;
  }
}

export function sendJson(reply: FastifyReply, value: unknown): FastifyReply {
  return reply.type('application/json').send(toJson(value));
}

/** How a port's failure crosses the wire. */
export const STATUS: Readonly<Record<PortFailure, number>> = {
  denied: 403,
  notFound: 404,
  conflict: 409,
  corrupt: 500,
  unavailable: 503,
  outcomeUnknown: 504,
};

/** No document of ours is deeper, or has shorter values. Others cost a multiple of their size to read, and mean nothing. */
const DEEPEST = 32;
const SHORTEST_BYTES = 3;
/** A short document may be anything. */
const SHORT_BYTES = 4_096;

/** The body of a request as JSON, or a refusal before it costs more than its size. */
function parsedJson(text: string): unknown {
  const { values, depth } = measureJson(text);
  if (depth > DEEPEST) throw new BadRequest(`The request is nested more than ${DEEPEST} times.`);
  if (text.length > SHORT_BYTES && values * SHORTEST_BYTES > text.length)
    throw new BadRequest(
      `The request has ${values} values in ${text.length} bytes: no document of this server has.`,
    );
  try {
    return JSON.parse(text);
  } catch {
    throw new BadRequest('The request is not JSON.');
  }
}

/** Lists, objects and what stands between commas; counted no further than it may be deep. */
function measureJson(text: string): { readonly values: number; readonly depth: number } {
  let values = 0;
  let depth = 0;
  let isInString = false;
  for (let index = 0; index < text.length && depth <= DEEPEST; index += 1) {
    const character = text.charCodeAt(index);
    if (isInString) {
      if (character === BACKSLASH) index += 1;
      else if (character === QUOTE) isInString = false;
    } else if (character === QUOTE) isInString = true;
    else if (character === COMMA) values += 1;
    else if (character === OPEN_LIST || character === OPEN_OBJECT) {
      values += 1;
      depth += 1;
    } else if (character === CLOSE_LIST || character === CLOSE_OBJECT) depth -= 1;
  }
  return { values, depth };
}

const [QUOTE, COMMA, BACKSLASH, OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [
  0x22, 0x2c, 0x5c, 0x5b, 0x5d, 0x7b, 0x7d,
];
