import { z } from 'zod';
import type { Span } from '../../core/archive.ts';
import { crc32c, toJson } from '../../core/codec/common.ts';
import { Descriptors } from '../../core/codec/descriptor.ts';
import { serverStatusSchema } from '../../core/codec/shapes.ts';
import { chunked } from '../../core/compare.ts';
import type { ClusterId, LogId, LogletId, Position, ServerId, StoreId } from '../../core/ids.ts';
import { LIMITS } from '../../core/limits.ts';
import type { Entry } from '../../core/native/chain.ts';
import type { Descriptor } from '../../core/native/descriptor.ts';
import { type Generation, sameGeneration } from '../../core/native/generation.ts';
import type { CloseRecord, LogletState, LogTrim, ServerStatus } from '../../core/native/logletState.ts';
import type {
  Answer,
  AppendOutcome,
  InventoryItem,
  InventoryQuery,
  LogletRange,
  LogServer,
  PausedLoglet,
  ProbedPeer,
  SealedLoglet,
  StoredEntries,
  StripePart,
  Tails,
} from '../logServer.ts';
import { STREAMED_BODY_BYTES } from '../wire/callStream.ts';
import { decodeRead, encodeFrame, FRAME_TYPE } from '../wire/frames.ts';
import {
  appendOutcomeSchema,
  BATCH_CALLS,
  type JsonCall,
  type JsonReply,
  LOGLETS_PER_CALL,
  localTailSchema,
  tailSchema,
} from '../wire/logServer.ts';
import { type BatchedCall, batchCalls } from './batchedCalls.ts';
import { Batcher } from './batches.ts';
import type { Call } from './connection.ts';
import { Inventories } from './inventories.ts';
import { logletPath } from './logletPath.ts';
import { Repairs } from './repairs.ts';
import { replySchema } from './sharedReplies.ts';
import {
  answerAlike,
  assertAnswered,
  broken,
  decode,
  decodeAnswer,
  Transport,
  type TransportOptions,
} from './transport.ts';
import { assertSupportedLogServer, VersionCheck } from './versionCheck.ts';

interface HttpLogServerOptions
  extends Pick<TransportOptions, 'url' | 'credentials' | 'waitOnce' | 'connections'> {
  readonly serverId: ServerId;
  readonly requestTimeoutMs?: number;
  readonly appendTimeoutMs?: number;
  /** A shared cache, so that a descriptor that several servers report is held in memory only once. */
  readonly descriptors?: Descriptors;
  /**
   * Refuse a server of an unsupported release. A LogServer does not check its peers, because it must be able to
   * report that an old peer is still running.
   */
  readonly checksVersion?: boolean;
}

const softwareSchema = z.object({ software: serverStatusSchema.shape.software });

const LOGLETS_REMEMBERED = 256;
const READS: ReadonlySet<JsonCall> = new Set<JsonCall>(['states', 'digest', 'reachPeers']);

/** The client of `serve logserver`. */
export class HttpLogServer implements LogServer {
  readonly serverId: ServerId;
  readonly #transport: Transport;
  readonly #inventories: Inventories;
  readonly #appendTimeoutMs: number;
  readonly #repairs: Repairs;
  readonly #statuses = new Batcher<null, ServerStatus>({
    send: async (askers) => {
      const call = this.#reading('status', '/v1/status');
      const status = decode(call, serverStatusSchema, await this.#transport.ask(call));
      return askers.map(() => status);
    },
    weigh: () => 0,
    lingers: true,
  });
  readonly #seals = new Batcher<SealRequest, SealedLoglet[]>({
    send: (sealings) => this.#sealAll(sealings),
    weigh: ({ logletIds }) => logletIds.length / LOGLETS_PER_CALL,
    alike: (a, b) => sameGeneration(a.generation, b.generation),
    lingers: true,
  });
  readonly #states = new Batcher<readonly LogletId[], SealedLoglet[]>({
    send: async (asked) => parted(asked, await this.#readStates(asked.flat())),
    weigh: (logletIds) => logletIds.length / LOGLETS_PER_CALL,
    lingers: true,
  });
  readonly #batches: ReadonlyMap<JsonCall, BatchedCall>;
  /** One batcher per loglet, because each loglet has its own sequencer. */
  readonly #appends = new Map<LogletId, Batcher<readonly Uint8Array[], AppendOutcome>>();

  constructor(options: HttpLogServerOptions) {
    const { serverId, requestTimeoutMs = 5_000, appendTimeoutMs, descriptors } = options;
    this.serverId = serverId;
    this.#appendTimeoutMs = appendTimeoutMs ?? Math.max(15_000, requestTimeoutMs);
    const versionCheck = options.checksVersion ? checkSoftware(serverId) : undefined;
    this.#transport = new Transport({ ...options, requestTimeoutMs, probePath: '/v1/status', versionCheck });
    this.#repairs = new Repairs(serverId, this.#transport, requestTimeoutMs);
    this.#inventories = new Inventories(serverId, this.#transport, descriptors ?? new Descriptors());
    const send = (call: Call) => this.#transport.ask(call);
    this.#batches = new Map(
      BATCH_CALLS.map((name) => {
        const batch = { subject: `${serverId} ${name}`, path: `/v1/batch/${name}`, changes: true };
        return [name, batchCalls({ batch, send, broken })];
      }),
    );
  }

  status(): Promise<ServerStatus> {
    return this.#statuses.ask(null);
  }

  async reachPeers(serverIds: readonly ServerId[]): ReturnType<LogServer['reachPeers']> {
    const answer = await this.#json('reachPeers', { serverIds });
    return answer.ok ? answer.value.peers : [];
  }

  async probePeers(serverIds: readonly ServerId[]): Promise<readonly ProbedPeer[]> {
    // The server waits for its peers as long as it would for an append.
    const call = {
      ...this.#reading('probePeers', '/v1/probePeers'),
      body: toJson({ serverIds }),
      timeoutMs: this.#appendTimeoutMs,
    };
    return decode(call, replySchema('probePeers'), await this.#transport.ask(call)).peers;
  }

  async tails(logletIds: readonly LogletId[], since?: string): Promise<Tails> {
    const replies: Tails[] = [];
    for (const some of chunked(logletIds, LOGLETS_PER_CALL)) {
      const call = { ...this.#reading('tails', '/v1/tails'), body: toJson({ logletIds: some, since }) };
      replies.push(decode(call, replySchema('tails'), await this.#transport.ask(call)));
    }
    return { cursor: replies[0]?.cursor ?? '', loglets: replies.flatMap(({ loglets }) => loglets) };
  }

  adopt(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#json('adopt', { generation });
  }

  admit(generation: Generation, storeId: StoreId, clusterId?: ClusterId): Promise<Answer<ServerStatus>> {
    return this.#json('admit', { generation, storeId, ...(clusterId && { clusterId }) });
  }

  pledge(generation: Generation): Promise<Answer<ServerStatus>> {
    return this.#json('pledge', { generation });
  }

  retire(generation: Generation, storeId: StoreId, pledged?: number): Promise<Answer<ServerStatus>> {
    return this.#json('retire', { generation, storeId, ...(pledged !== undefined && { pledged }) });
  }

  inventory(query: InventoryQuery = {}): AsyncIterable<InventoryItem> {
    return this.#inventories.read(query);
  }

  provision(
    generation: Generation,
    descriptor: Descriptor,
    lost?: readonly Span[],
  ): Promise<Answer<LogletState>> {
    return this.#json('provision', { generation, descriptor, ...(lost && { lost: [...lost] }) });
  }

  provisionCopy(...[generation, copy]: Parameters<LogServer['provisionCopy']>): Promise<Answer<LogletState>> {
    return this.#json('provisionCopy', { generation, ...copy });
  }

  activate(generation: Generation, logletId: LogletId, chainVersion: number): Promise<Answer<LogletState>> {
    return this.#json('activate', { generation, logletId, chainVersion });
  }

  seal(generation: Generation, logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return this.#seals.ask({ generation, logletIds });
  }

  close(generation: Generation, logletId: LogletId, close: CloseRecord): Promise<Answer<LogletState>> {
    return this.#json('close', { generation, logletId, close });
  }

  repair(...request: Parameters<LogServer['repair']>): Promise<Answer<LogletState>> {
    return this.#repairs.send(...request);
  }

  measureRepair(entries: readonly Entry[]): Promise<number> {
    return this.#repairs.measure(entries);
  }

  async sendPadding(bytes: number): Promise<void> {
    const body = toJson({ logletIds: [] }).padEnd(bytes);
    await this.#transport.ask({ ...this.#reading('states', '/v1/states'), body, isUpload: true });
  }

  trim(generation: Generation, logId: LogId, trimPoint: Position): Promise<Answer<LogTrim>> {
    return this.#json('trim', { generation, logId, trimPoint });
  }

  drop(generation: Generation, logletId: LogletId): Promise<Answer<null>> {
    return this.#json('drop', { generation, logletId });
  }

  states(logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return this.#states.ask(logletIds);
  }

  async store(request: Parameters<LogServer['store']>[0]): ReturnType<LogServer['store']> {
    const { logletId, entries, knownCommitted: mark, stripe } = request;
    const call = this.#framed('store', logletId, encodeFrame({ mark, entries }), { stripe });
    return decodeAnswer(call, localTailSchema, await this.#transport.ask(call));
  }

  async readMany(ranges: readonly LogletRange[]): Promise<StoredEntries[]> {
    const body = toJson({ ranges: ranges.slice(0, LOGLETS_PER_CALL) });
    const call = { ...this.#reading('readMany', '/v1/readMany'), body };
    return decode(call, replySchema('readMany'), await this.#transport.ask(call))
      .frames.map((text) => decodeRead(Buffer.from(text, 'base64')))
      .map(({ mark, entries }) => ({ entries, knownCommitted: mark }));
  }

  async read(request: Parameters<LogServer['read']>[0]): ReturnType<LogServer['read']> {
    const { logletId, from, to, maxBytes, uncommitted = false, givenUp, stripe } = request;
    const query = { from, to, maxBytes, uncommitted, givenUp: givenUp || undefined, stripe };
    const call = this.#reading('read', logletPath(logletId, 'entries', query));
    const reply = await this.#transport.ask(call);
    if (reply.status === 409) return decodeAnswer(call, z.never(), reply);
    const { mark, entries } = decodeRead(reply.body);
    const strange = entries.some((entry, at) => entry.position !== from + BigInt(at) || entry.position >= to);
    if (strange)
      throw broken(call, `it contains entries that do not match the requested range [${from}, ${to})`);
    return { ok: true, value: { entries, knownCommitted: mark } };
  }

  digest(request: Parameters<LogServer['digest']>[0]): ReturnType<LogServer['digest']> {
    return this.#json('digest', request);
  }

  /** Queued appends to the same loglet share one request and its outcome. */
  append(logletId: LogletId, payloads: readonly Uint8Array[], part?: StripePart): Promise<AppendOutcome> {
    if (part !== undefined) return this.#append(logletId, payloads, part);
    let appends = this.#appends.get(logletId);
    if (appends === undefined) {
      appends = new Batcher({ send: (batch) => this.#appendAll(logletId, batch), weigh });
      this.#appends.set(logletId, appends);
      // Bound the map, because loglets come and go. An evicted batcher still completes its pending appends.
      const [oldest = logletId] = this.#appends.keys();
      if (this.#appends.size > LOGLETS_REMEMBERED) this.#appends.delete(oldest);
    }
    return appends.ask(payloads);
  }

  async #appendAll(logletId: LogletId, batch: readonly (readonly Uint8Array[])[]): Promise<AppendOutcome[]> {
    const outcome = await this.#append(logletId, batch.flat());
    if (outcome.outcome === 'rejected') return batch.map(() => outcome);
    let { from } = outcome;
    return batch.map((payloads) => {
      const own = { ...outcome, from };
      from += BigInt(payloads.length);
      return own;
    });
  }

  async #append(
    logletId: LogletId,
    payloads: readonly Uint8Array[],
    part?: StripePart,
  ): Promise<AppendOutcome> {
    const entries = payloads.map((payload, at) => ({ position: BigInt(at), payload, crc: crc32c(payload) }));
    const framed = this.#framed('append', logletId, encodeFrame({ mark: 0n, entries }), part);
    // Wait longer than the sequencer waits for a quorum, because its response is more informative than a
    // timeout here.
    const call = { ...framed, timeoutMs: this.#appendTimeoutMs };
    return decode(call, appendOutcomeSchema, await this.#transport.ask(call));
  }

  reserve(logletId: LogletId, count: number): Promise<Answer<{ readonly from: Position }>> {
    return this.#json('reserve', { logletId, count });
  }

  async acknowledgedTail(logletId: LogletId, stripe?: number): Promise<Answer<{ readonly tail: Position }>> {
    const call = this.#reading('acknowledged tail', logletPath(logletId, 'acknowledged-tail', { stripe }));
    return decodeAnswer(call, tailSchema, await this.#transport.ask(call));
  }

  pause(pauseId: string, logletIds: readonly LogletId[], forMs: number): Promise<PausedLoglet[]> {
    return this.#many(logletIds, (some) => this.#json('pause', { pauseId, logletIds: some, forMs }));
  }

  resume(pauseId: string, logletIds: readonly LogletId[]): Promise<PausedLoglet[]> {
    return this.#many(logletIds, (some) => this.#json('resume', { pauseId, logletIds: some }));
  }

  async disconnect(): Promise<void> {
    await this.#transport.close();
  }

  async #sealAll(sealings: readonly SealRequest[]): Promise<SealedLoglet[][]> {
    const asked = sealings.map(({ logletIds }) => logletIds);
    const generation = sealings[0]?.generation;
    const sealed = await this.#many(asked.flat(), (some) =>
      this.#json('seal', { generation, logletIds: some }),
    );
    return parted(asked, sealed);
  }

  #readStates(logletIds: readonly LogletId[]): Promise<SealedLoglet[]> {
    return this.#many(logletIds, (some) => this.#json('states', { logletIds: some }));
  }

  async #json<Name extends JsonCall>(name: Name, body: object): Promise<Answer<JsonReply<Name>>> {
    const subject = `${this.serverId} ${name}`;
    const call = { subject, path: `/v1/${name}`, body: toJson(body), changes: !READS.has(name) };
    const reply = await (this.#batches.get(name)?.({ call, json: call.body }) ?? this.#transport.ask(call));
    return answerAlike(call, replySchema(name), assertAnswered(call, reply));
  }

  /** Asks about any number of loglets, in requests of at most `LOGLETS_PER_CALL` each. */
  async #many<Value>(
    logletIds: readonly LogletId[],
    ask: (some: LogletId[]) => Promise<Answer<{ loglets: PerLoglet<Value>[] }>>,
  ): Promise<PerLoglet<Value>[]> {
    const answered: PerLoglet<Value>[] = [];
    for (const some of chunked(logletIds, LOGLETS_PER_CALL)) {
      const answer = await ask(some);
      if (answer.ok) answered.push(...answer.value.loglets);
      else answered.push(...some.map((logletId) => ({ logletId, answer })));
    }
    return answered;
  }

  #reading(what: string, path: string): Call {
    return { subject: `${this.serverId} ${what}`, path };
  }

  #framed(what: 'append' | 'store', logletId: LogletId, frame: Buffer, query: object = {}): Call {
    return {
      subject: `${this.serverId} ${what}`,
      path: logletPath(logletId, what, query),
      body: frame,
      contentType: FRAME_TYPE,
      changes: true,
      isStreamable: true,
      isUpload: what === 'append' && frame.length > STREAMED_BODY_BYTES,
    };
  }
}

function checkSoftware(serverId: ServerId): VersionCheck {
  return new VersionCheck('/v1/status', (probe, reply) => {
    const { software } = decode(probe, softwareSchema, assertAnswered(probe, reply));
    assertSupportedLogServer(serverId, software);
  });
}

/** A server's answer for one loglet, in a call that covers many. */
interface PerLoglet<Value> {
  readonly logletId: LogletId;
  readonly answer: Answer<Value>;
}

interface SealRequest {
  readonly generation: Generation;
  readonly logletIds: readonly LogletId[];
}

/** Splits the answers of a batch among its callers. The answers are in the order of the request. */
function parted<T>(asked: readonly (readonly LogletId[])[], answers: readonly T[]): T[][] {
  let next = 0;
  return asked.map(({ length }) => {
    next += length;
    return answers.slice(next - length, next);
  });
}

/** An append that will be refused as too large is sent alone, so that it does not make other appends fail. */
function weigh(payloads: readonly Uint8Array[]): number {
  if (payloads.some((payload) => payload.length > LIMITS.entryBytes)) return Number.POSITIVE_INFINITY;
  const bytes = payloads.reduce((sum, payload) => sum + payload.length, 0);
  return Math.max(bytes / LIMITS.batchBytes, payloads.length / LIMITS.batchEntries);
}
