import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { compareAndSetRequestSchema, type failureReplySchema } from '../../core/codec/chain.ts';
import { toJsonWithChain } from '../../core/codec/chainJson.ts';
import { firstProblem, logIdSchema, toJson, UNTIL_FIRST_PROBLEM } from '../../core/codec/common.ts';
import { parseJson } from '../../core/codec/json.ts';
import { compiled } from '../../core/codec/remembered.ts';
import { chainIdentitySchema } from '../../core/codec/shapes.ts';
import { DrError, PortError, UnknownVersion } from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { INPUT_LIMITS } from '../../core/limits.ts';
import { type Chain, type ChainIdentity, chainProblems, identityOf } from '../../core/native/chain.ts';
import type { CompareAndSetOutcome, MetaStore } from '../metaStore.ts';
import type { Outcome } from '../serving/access.ts';
import { sendBatch } from '../serving/batch.ts';
import {
  BadRequest,
  type HttpServer,
  newHttpServer,
  type Serving,
  STATUS,
  sendJson,
} from '../serving/httpServer.ts';
import { batchRequestSchema } from '../wire/batch.ts';
import { encodeShortHistory, SHORT_HISTORIES_PATH } from './shortHistories.ts';

interface MetaStoreServerOptions extends Serving {
  /** The MetaStore to serve. The caller owns it, so `stop` does not close it. */
  readonly store: MetaStore;
}

export interface MetaStoreServer {
  readonly url: string;
  /** Finishes the requests in progress, and resolves once all connections are closed. */
  stop(): Promise<void>;
}

const JOINED_CHARS = 128 * 1024;

/**
 * Serves a MetaStore over HTTP. Throws `E_NEEDS_TLS` rather than listen on an exposed address without
 * credentials.
 */
export async function startMetaStoreServer(options: MetaStoreServerOptions): Promise<MetaStoreServer> {
  const server = newHttpServer(options, {
    name: 'MetaStore',
    harm: 'rewrite every chain',
    bodyLimit: INPUT_LIMITS.metaStoreRequestBytes,
    failureReply,
  });
  addRoutes(server, options.store);
  return { url: await server.listen(), stop: () => server.close() };
}

/** More concurrent writes would only queue for the disk, and would delay the calls of other clients. */
const CALLS_AT_A_TIME = 8;

const restoreRequestSchema = z.strictObject({
  expected: z.string().nullable(),
  text: z.string().max(65_536),
});
const batchItemSchema = z.strictObject({ logId: logIdSchema, body: z.unknown().optional() });

/** A call that concerns one register. It returns the body of the response. */
type RegisterCall = (request: FastifyRequest, logId: LogId, body: unknown) => Promise<object | null>;

function addRoutes(http: HttpServer, store: MetaStore): void {
  const { routes: server, audit } = http;
  const reads = { config: { role: 'monitor' } };
  const changes = { config: { role: 'operate' } };
  server.get('/v1/health', reads, async (_, reply) => sendJson(reply, await store.health()));
  server.get('/v1/logs', reads, async (request, reply) => {
    const marks = await store.marks();
    const isAsked = 'marks' in (request.query as object);
    return sendJson(reply, { logs: [...marks.keys()], ...(isAsked && { marks: [...marks.values()] }) });
  });
  const get: RegisterCall = async (_, logId) => ({ chain: (await store.get(logId)) ?? null });
  const compareAndSet: RegisterCall = async (request, logId, body) => {
    const { expected, chain } = parsed(compareAndSetRequestSchema, body);
    assertWellFormed(logId, chain);
    const what = { logId, expected, written: { ...identityOf(chain), trimPoint: chain.trimPoint } };
    const run = () => store.compareAndSet(logId, expected ?? undefined, chain);
    const outcome = await audit.record(request, { call: 'compare-and-set', what }, { run, toOutcome });
    return outcome.outcome === 'conflict' ? { ...outcome, current: outcome.current ?? null } : outcome;
  };
  const proveWritable: RegisterCall = async (_, logId) => {
    await store.proveWritable(logId);
    return {};
  };
  const shortHistory: RegisterCall = (_, logId, after) =>
    encodeShortHistory(store.history(logId, parsed(chainIdentitySchema, after)));
  const single = (call: RegisterCall) => async (request: FastifyRequest, reply: FastifyReply) =>
    sendJson(reply, await call(request, parseLogId(request), request.body));
  const batch = (call: RegisterCall) => async (request: FastifyRequest, reply: FastifyReply) => {
    const run = async (given: unknown) => {
      const { logId, body } = parsed(batchItemSchema, given);
      return { status: 200, body: await call(request, logId, body) };
    };
    const { calls } = parsed(batchRequestSchema, request.body);
    return sendBatch(http, reply, { calls, atATime: CALLS_AT_A_TIME, run });
  };
  server.get('/v1/logs/:logId', reads, single(get));
  server.post('/v1/logs/:logId/compare-and-set', changes, single(compareAndSet));
  server.post('/v1/logs/:logId/prove-writable', changes, single(proveWritable));
  server.post('/v1/batch/get', reads, batch(get));
  server.post('/v1/batch/compare-and-set', changes, batch(compareAndSet));
  server.post('/v1/batch/prove-writable', changes, batch(proveWritable));
  server.post(SHORT_HISTORIES_PATH, reads, batch(shortHistory));
  server.get('/v1/restore', reads, async (_, reply) =>
    sendJson(reply, { text: (await store.getRestore()) ?? null }),
  );
  server.post('/v1/restore/compare-and-set', changes, async (request, reply) => {
    const { expected, text } = parsed(restoreRequestSchema, request.body);
    const isWritten = await audit.record(
      request,
      { call: 'set-restore', what: { text } },
      {
        run: () => store.compareAndSetRestore(expected ?? undefined, text),
        toOutcome: (isDone) => ({ outcome: isDone ? 'done' : 'refused' }),
      },
    );
    return sendJson(reply, { isWritten });
  });

  server.get('/v1/logs/:logId/history', reads, async (request, reply) => {
    const lines = chainLines(store.history(parseLogId(request), parseAfter(request)));
    return reply.type('application/x-ndjson').send(await joinIfShort(lines));
  });
}

function toOutcome({ outcome }: CompareAndSetOutcome): Outcome {
  return { outcome: outcome === 'conflict' ? 'refused' : 'done' };
}

const paramsSchema = z.object({ logId: logIdSchema });

export function parseLogId(request: FastifyRequest): LogId {
  return parsed(paramsSchema, request.params).logId;
}

const historyQuerySchema = z.object({ after: z.string().max(4_096).optional() });

/** Parses `?after=<identity as JSON>`. Without it, the history starts at the oldest value. */
export function parseAfter(request: FastifyRequest): ChainIdentity | undefined {
  const { after } = parsed(historyQuerySchema, request.query);
  if (after === undefined) return undefined;
  try {
    return parsed(chainIdentitySchema, parseJson(after));
  } catch {
    throw new BadRequest('`after` is not the identity of a chain.');
  }
}

function parsed<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = compiled(schema).safeParse(value, UNTIL_FIRST_PROBLEM);
  if (result.success) return result.data;
  throw new BadRequest(firstProblem(result.error, 'The request'));
}

function assertWellFormed(logId: LogId, chain: Chain): void {
  const problems = chainProblems(chain);
  if (chain.logId !== logId) problems.unshift(`It is the chain of log ${chain.logId}.`);
  if (problems.length > 0) throw new BadRequest(`chain: ${problems.join(' ')}`);
}

/**
 * Encodes chains as JSON lines. The last line is either an end marker or the error that interrupted the
 * stream.
 */
async function* chainLines(chains: AsyncIterable<Chain>): AsyncGenerator<string> {
  try {
    for await (const chain of chains) yield `${toJsonWithChain({ chain })}\n`;
    yield `${toJson({ end: true })}\n`;
  } catch (error) {
    yield `${toJson(failureReply(error).body.error)}\n`;
  }
}

/** A follower asks for a few values at a time, and a stream would cost more than they do. */
async function joinIfShort(lines: AsyncGenerator<string>): Promise<Buffer | Readable> {
  let text = '';
  while (text.length < JOINED_CHARS) {
    const line = await lines.next();
    if (line.done === true) return Buffer.from(text);
    text += line.value;
  }
  const stream = Readable.from(lines);
  stream.unshift(text);
  return stream;
}

/**
 * Encodes an error as a response. The message of an unexpected error is withheld, because it could contain
 * anything.
 */
export function failureReply(error: unknown) {
  if (error instanceof UnknownVersion)
    return reply(503, { failure: error.failure, message: error.message, code: 'E_UNKNOWN_VERSION' });
  if (error instanceof PortError)
    return reply(STATUS[error.failure], { failure: error.failure, message: error.message });
  if (error instanceof DrError)
    return reply(409, { failure: 'conflict', message: error.message, code: error.code });
  const status = error instanceof Error && 'statusCode' in error ? Number(error.statusCode) : 500;
  if (status >= 400 && status < 500 && error instanceof Error)
    return reply(status, { failure: 'denied', message: error.message });
  return reply(500, {
    failure: 'unavailable',
    message: 'The MetaStore server failed. See its log for the cause.',
  });
}

function reply(status: number, error: z.infer<typeof failureReplySchema>['error']) {
  return { status, body: { error } };
}
