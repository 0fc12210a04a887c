import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { FastifyReply, FastifyRequest, RouteHandlerMethod } from 'fastify';
import type { Registry } from 'prom-client';
import { z } from 'zod';
import { toJson, UNTIL_FIRST_PROBLEM } from '../../../core/codec/common.ts';
import { compiled } from '../../../core/codec/remembered.ts';
import { DrError, isPortError, PortError } from '../../../core/errors.ts';
import type { LogletId } from '../../../core/ids.ts';
import { INPUT_LIMITS, LIMITS } from '../../../core/limits.ts';
import type { Descriptor } from '../../../core/native/descriptor.ts';
import { decompress } from '../../../system/compression.ts';
import type { Answer, SealedLoglet, StripePart } from '../../logServer.ts';
import type { Outcome } from '../../serving/access.ts';
import { sendBatch } from '../../serving/batch.ts';
import type { CallReply } from '../../serving/callStream.ts';
import { BadRequest, type HttpServer, STATUS, sendJson } from '../../serving/httpServer.ts';
import { batchRequestSchema, CALLS_PER_BATCH } from '../../wire/batch.ts';
import {
  decodeFrame,
  decodeRepair,
  encodeFrame,
  encodeInventoryItem,
  encodeInventoryLoglet,
  FRAME_BYTES_LIMIT,
  FRAME_TYPE,
  type Frame,
  INVENTORY_TYPE,
} from '../../wire/frames.ts';
import { inventoryRequestSchema, PAGED_INVENTORY_TYPE } from '../../wire/inventory/format.ts';
import {
  appendQuerySchema,
  BATCH_CALLS,
  generationQuerySchema,
  inventoryQuerySchema,
  JSON_CALLS,
  type JsonBody,
  type JsonCall,
  logletParamsSchema,
  quarantineQuerySchema,
  readQuerySchema,
  stripeQuerySchema,
} from '../../wire/logServer.ts';
import { listQuarantine } from '../inventory.ts';
import type { LogServerNode } from '../node.ts';
import { ENDPOINTS, type Endpoint, openApiDocument } from './openapi.ts';
import { pagedInventory } from './pagedInventory.ts';
import { RepairOrder } from './repairOrder.ts';

/** Registers every endpoint, with the URL and the role from its description. */
export function addRoutes(server: HttpServer, node: LogServerNode, metrics: Registry): void {
  for (const call of Object.keys(JSON_CALLS) as JsonCall[]) addJsonRoute(server, node, call);
  server.routes.addContentTypeParser(
    FRAME_TYPE,
    { parseAs: 'buffer', bodyLimit: FRAME_BYTES_LIMIT },
    (_, body, done) => done(null, body),
  );
  const on = (call: keyof typeof ENDPOINTS, handler: RouteHandlerMethod) => {
    const { url, role, body }: Endpoint = ENDPOINTS[call];
    const method = body === undefined ? 'GET' : 'POST';
    server.routes.route({ method, url, config: { role }, bodyLimit: FRAME_BYTES_LIMIT, handler });
  };
  for (const call of ['store', 'append'] as const)
    on(call, async (request, reply) => {
      const { status, body } = await ENTRY_CALLS[call](node, request);
      return sendJson(reply.code(status), body);
    });
  const repairs = new RepairOrder();
  on('repair', async ({ params, query, body, headers }, reply) => {
    const logletId = logletIn(params);
    const { generation: number, recoveryId } = parse(generationQuerySchema, 'query', query);
    const { entries } = parseFrame(await expand(body, headers['content-encoding']), decodeRepair);
    const repair = () => node.repair({ number, recoveryId }, logletId, entries, { isVerified: true });
    return sendAnswer(reply.headers(ACCEPTS_BROTLI), await repairs.run(logletId, headers.prefer, repair));
  });
  on('read', async ({ params, query }, reply) => {
    const logletId = logletIn(params);
    const { uncommitted, givenUp, ...range } = parse(readQuerySchema, 'query', query);
    const asked = { uncommitted: uncommitted === 'true', givenUp: givenUp === 'true' };
    const answer = await node.read({ logletId, ...range, ...asked });
    if (!answer.ok) return sendAnswer(reply, answer);
    const { entries, knownCommitted } = answer.value;
    const frame = encodeFrame({ mark: knownCommitted, entries });
    return reply.type(FRAME_TYPE).send(frame);
  });
  on('acknowledgedTail', async ({ params, query }, reply) => {
    const { stripe } = parse(stripeQuerySchema, 'query', query);
    return sendAnswer(reply, await node.acknowledgedTail(logletIn(params), stripe));
  });
  on('status', async (_, reply) => sendJson(reply.headers(ACCEPTS_BROTLI), await node.status()));
  on('inventory', async ({ query: given, headers }, reply) => {
    const query = parse(inventoryQuerySchema, 'query', given);
    if (headers.accept !== INVENTORY_TYPE) return sendLines(reply, node.inventory(query));
    const records = chunked(node.storedInventory(query), (one) =>
      'item' in one ? encodeInventoryItem(one) : encodeInventoryLoglet(one),
    );
    return reply.type(INVENTORY_TYPE).send(Readable.from(records, { objectMode: false }));
  });
  on('pagedInventory', async ({ body }, reply) => {
    const records = pagedInventory(node, parse(inventoryRequestSchema, 'body', body));
    return reply.type(PAGED_INVENTORY_TYPE).send(Readable.from(records, { objectMode: false }));
  });
  on('quarantine', async ({ query }, reply) =>
    sendLines(reply, listQuarantine(node, parse(quarantineQuerySchema, 'query', query))),
  );
  on('health', async (_, reply) => {
    if (node.failure !== undefined) return sendJson(reply.code(503), { health: 'failed' });
    // A full disk still returns 200: the server can serve reads and seals, and a restart would not help.
    const { room } = await node.status();
    return sendJson(reply, { health: 'ok', ...(room !== undefined && { room }) });
  });
  on('metrics', async (_, reply) => reply.type(metrics.contentType).send(await metrics.metrics()));
  let document: object | undefined;
  on('openapi', async (_, reply) => {
    document ??= openApiDocument();
    return sendJson(reply, document);
  });
}

/** A client of 0.8.0 compresses the body of a repair only after it has seen this response header (RFC 7694). */
const ACCEPTS_BROTLI = { 'accept-encoding': 'br' };
const USUAL_COMPRESSION_RATIO = 4;

async function expand(body: unknown, encoding: string | undefined): Promise<unknown> {
  if (encoding !== 'br' || !Buffer.isBuffer(body)) return body;
  const expectedBytes = Math.min(USUAL_COMPRESSION_RATIO * body.length, FRAME_BYTES_LIMIT);
  return await decompress(body, FRAME_BYTES_LIMIT, expectedBytes).catch(() => {
    throw new BadRequest(`The body is not a Brotli stream of at most ${FRAME_BYTES_LIMIT} bytes.`);
  });
}

type EntryRequest = Pick<FastifyRequest, 'params' | 'query' | 'body'>;

/** The calls on the path of an append. They arrive as requests or on call streams. */
export const ENTRY_CALLS = {
  async store(node: LogServerNode, { params, query, body }: EntryRequest): Promise<CallReply> {
    const logletId = logletIn(params);
    const { mark, entries } = parseFrame(body);
    const stripe = parse(stripeQuerySchema, 'query', query);
    return toCallReply(
      await node.store({ logletId, entries, knownCommitted: mark, isVerified: true, ...stripe }),
    );
  },
  async append(node: LogServerNode, { params, query, body }: EntryRequest): Promise<CallReply> {
    const logletId = logletIn(params);
    const { entries } = parseFrame(body);
    const part = partIn(query);
    if (entries.length === 0 && part === undefined)
      throw new BadRequest('The body is invalid: it holds no entry.');
    const payloads = entries.map(({ payload }) => payload);
    return { status: 200, body: await node.append(logletId, payloads, part) };
  },
};

function logletIn(params: unknown): LogletId {
  return parse(logletParamsSchema, 'path', params).logletId;
}

function partIn(query: unknown): StripePart | undefined {
  const { stripe, from, count } = parse(appendQuerySchema, 'query', query);
  if (stripe === undefined) return undefined;
  if (from === undefined || count === undefined)
    throw new BadRequest('The query is invalid: `stripe` needs `from` and `count`.');
  return { stripe, from, count };
}

/**
 * Decodes a frame. One that was damaged in transit gets a 400: nothing was done, and the sender must send it
 * again.
 */
function parseFrame(body: unknown, decode: typeof decodeFrame = decodeFrame): Frame {
  if (!Buffer.isBuffer(body)) throw new BadRequest(`The body must have the type ${FRAME_TYPE}.`);
  try {
    return decode(body);
  } catch (error) {
    if (isPortError(error, 'corrupt')) throw new BadRequest(error.message);
    throw error;
  }
}

const AUDITED_PAUSES = 8;

type Calls = { [Call in JsonCall]: (node: LogServerNode, body: JsonBody<Call>) => Promise<Answer<unknown>> };

const CALLS: Calls = {
  adopt: (node, { generation }) => node.adopt(generation),
  admit: (node, { generation, storeId, clusterId }) => node.admit(generation, storeId, clusterId),
  pledge: (node, { generation }) => node.pledge(generation),
  retire: (node, { generation, storeId, pledged }) => node.retire(generation, storeId, pledged),
  provision: (node, { generation, descriptor, lost }) => node.provision(generation, descriptor, lost),
  provisionCopy: (node, { generation, ...copy }) => node.provisionCopy(generation, copy),
  activate: (node, { generation, logletId, chainVersion }) =>
    node.activate(generation, logletId, chainVersion),
  seal: async (node, { generation, logletIds }) => answered(await node.seal(generation, logletIds)),
  close: (node, { generation, logletId, close }) => node.close(generation, logletId, close),
  trim: (node, { generation, logId, trimPoint }) => node.trim(generation, logId, trimPoint),
  drop: (node, { generation, logletId }) => node.drop(generation, logletId),
  states: async (node, { logletIds }) => answered(await node.states(logletIds)),
  tails: async (node, { logletIds, since }) => ({ ok: true, value: await node.tails(logletIds, since) }),
  readMany: async (node, { ranges }) => {
    const frames = (await node.readMany(ranges)).map(({ entries, knownCommitted: mark }) =>
      encodeFrame({ mark, entries }).toString('base64'),
    );
    return { ok: true, value: { frames } };
  },
  reachPeers: async (node, { serverIds }) => ({
    ok: true,
    value: { peers: await node.reachPeers(serverIds) },
  }),
  probePeers: async (node, { serverIds }) => ({
    ok: true,
    value: { peers: await node.probePeers(serverIds) },
  }),
  digest: (node, request) => node.digest(request),
  reserve: (node, { logletId, count }) => node.reserve(logletId, count),
  pause: async (node, { pauseId, logletIds, forMs }) => answered(await node.pause(pauseId, logletIds, forMs)),
  resume: async (node, { pauseId, logletIds }) => answered(await node.resume(pauseId, logletIds)),
};

/**
 * Wraps per-loglet answers. The call as a whole succeeds, and each loglet carries its own refusal, if any.
 */
function answered(loglets: unknown): Answer<unknown> {
  return { ok: true, value: { loglets } };
}

/**
 * Registers `POST /v1/<call>` for a call whose request and response are both JSON, and its batch route if it
 * has one.
 */
function addJsonRoute<Call extends JsonCall>(server: HttpServer, node: LogServerNode, call: Call): void {
  const { routes, audit } = server;
  const { role } = JSON_CALLS[call];
  const schema = JSON_CALLS[call].body as unknown as z.ZodType<JsonBody<Call>>;
  const execute = async (request: FastifyRequest, given: unknown): Promise<Answer<unknown>> => {
    const body = parse(schema, 'body', given);
    const run = () => CALLS[call](node, body);
    if (role !== 'operate') return await run();
    return await audit.record(request, { call, what: subjectOf(body) }, { run, toOutcome });
  };
  routes.post(
    `/v1/${call}`,
    { config: { role }, bodyLimit: LIMITS.descriptorBytes * 2 },
    async (request, reply) => sendAnswer(reply, await execute(request, request.body)),
  );
  if (!BATCH_CALLS.some((name) => name === call)) return;
  routes.post(
    `/v1/batch/${call}`,
    { config: { role }, bodyLimit: INPUT_LIMITS.logServerBatchBytes },
    async (request, reply) => {
      const { calls } = parse(batchRequestSchema, 'body', request.body);
      const run = async (given: unknown) => toCallReply(await execute(request, given));
      // All calls start at once, so that they share one commit.
      return sendBatch(server, reply, { calls, atATime: CALLS_PER_BATCH, run });
    },
  );
}

/** The subject of a change, for the audit log. A descriptor is reduced to its log id and loglet id. */
function subjectOf(body: object): object {
  // A follower pauses the busy logs every few seconds, and their ids would soon fill the audit log.
  if ('pauseId' in body) {
    const { logletIds, ...rest } = body as JsonBody<'resume'>;
    return { ...rest, logletIds: logletIds.slice(0, AUDITED_PAUSES), count: logletIds.length };
  }
  if (!('descriptor' in body)) return body;
  const { descriptor, ...rest } = body as { descriptor: Descriptor };
  return { ...rest, logId: descriptor.logId, logletId: descriptor.logletId };
}

function toOutcome(answer: Answer<unknown>): Outcome {
  if (!answer.ok) return { outcome: 'refused', refusal: answer.refusal };
  const { loglets = [] } = (answer.value ?? {}) as { loglets?: readonly SealedLoglet[] };
  const refused = loglets.flatMap((one) =>
    one.answer.ok ? [] : [{ logletId: one.logletId, refusal: one.answer.refusal }],
  );
  return refused.length === 0 ? { outcome: 'done' } : { outcome: 'refused', loglets: refused };
}

const CHUNK_BYTES = 64 * 1024;

/**
 * Streams a response of any length as JSON lines, at the pace of the reader, without holding it all in
 * memory.
 */
function sendLines(reply: FastifyReply, values: AsyncIterable<object>): FastifyReply {
  const lines = chunked(values, (value) => Buffer.from(`${toJson(value)}\n`));
  return reply.type('application/x-ndjson').send(Readable.from(lines, { objectMode: false }));
}

async function* chunked<T extends object>(
  values: AsyncIterable<T>,
  encode: (value: T) => Buffer,
): AsyncIterable<Buffer> {
  let parts: Buffer[] = [];
  let bytes = 0;
  for await (const value of values) {
    const part = encode(value);
    parts.push(part);
    bytes += part.length;
    // Send a heartbeat immediately, because it is useless while it waits in the buffer.
    if (bytes < CHUNK_BYTES && !isSignOfLife(value)) continue;
    yield Buffer.concat(parts);
    [parts, bytes] = [[], 0];
    // The store's reads are synchronous, so yield to the event loop to let other requests run.
    await setImmediate();
  }
  if (bytes > 0) yield Buffer.concat(parts);
}

function isSignOfLife(value: object): boolean {
  return 'item' in value && value.item === 'checking';
}

/**
 * Encodes an error as a response. The message of an unexpected error is withheld, because it could contain
 * anything.
 */
export function failureReply(error: unknown): CallReply {
  if (error instanceof PortError) return reply(STATUS[error.failure], error.failure, error.message);
  if (error instanceof DrError) return reply(409, error.code, error.message);
  const status = error instanceof Error && 'statusCode' in error ? Number(error.statusCode) : 500;
  if (status >= 400 && status < 500 && error instanceof Error) {
    const code = 'code' in error ? String(error.code) : 'BAD_REQUEST';
    return reply(status, code, error.message);
  }
  return reply(
    500,
    'E_UNEXPECTED',
    'The LogServer failed. Check whether the request took effect before you retry. ' +
      'The server log may show the cause.',
  );
}

function reply(status: number, code: string, message: string): CallReply {
  return { status, body: { error: { code, message } } };
}

/** Validates a part of a request, or throws a 400 that says what is wrong with it. */
function parse<T>(schema: z.ZodType<T>, what: string, given: unknown): T {
  const parsed = compiled(schema).safeParse(given, UNTIL_FIRST_PROBLEM);
  if (parsed.success) return parsed.data;
  throw new BadRequest(`The ${what} is invalid: ${z.prettifyError(parsed.error)}`);
}

/** A refusal is an answer rather than an error. It is sent as a 409 that describes the actual state. */
function toCallReply(answer: Answer<unknown>): CallReply {
  return answer.ok ? { status: 200, body: answer.value } : { status: 409, body: { refusal: answer.refusal } };
}

function sendAnswer(reply: FastifyReply, answer: Answer<unknown>): FastifyReply {
  const { status, body } = toCallReply(answer);
  return sendJson(reply.code(status), body);
}
