import { z } from 'zod';
import {
  chainLineSchema,
  compareAndSetReplySchema,
  decodeJson,
  failureReplySchema,
  logListReplySchema,
  metaStoreHealthSchema,
  registerReplySchema,
} from '../../core/codec/chain.ts';
import { toJsonWithChain } from '../../core/codec/chainJson.ts';
import { toJson } from '../../core/codec/common.ts';
import {
  DrError,
  messageOf,
  PORT_FAILURES,
  PortError,
  UnexpectedReply,
  UnknownVersion,
} from '../../core/errors.ts';
import type { LogId } from '../../core/ids.ts';
import { INPUT_LIMITS } from '../../core/limits.ts';
import type { Chain, ChainIdentity } from '../../core/native/chain.ts';
import type { RegisterLimit } from '../../core/native/registerSize.ts';
import { readReplyText } from '../../system/input.ts';
import { describeBareStatus, isBackendDown } from '../../system/network.ts';
import { type BatchedCall, batchCalls } from '../http/batchedCalls.ts';
import {
  type Call,
  Connection,
  type ConnectionOptions,
  type Reply,
  splitLines,
  toFailure,
} from '../http/connection.ts';
import { isTooOld, NEWEST_METASTORE_ROUTE, oldMetaStoreServer, VersionCheck } from '../http/versionCheck.ts';
import type { CompareAndSetOutcome, MetaStore, MetaStoreHealth } from '../metaStore.ts';
import { ShortHistories } from './shortHistories.ts';

interface HttpMetaStoreOptions extends Pick<ConnectionOptions, 'url' | 'credentials'> {
  readonly requestTimeoutMs?: number;
  /** Refuse a server of an unsupported release. */
  readonly checksVersion?: boolean;
}

/** The server accepts requests of 256 MiB, and a request has a few fields besides the chain. */
const REGISTER_LIMIT: RegisterLimit = { of: 'http', bytes: 255 * 1024 * 1024 };

/**
 * The client of `serve metastore`. It never retries, and reports only what is known about the outcome of a
 * call.
 */
export class HttpMetaStore implements MetaStore {
  readonly description;
  readonly #url: string;
  readonly #connection: Connection;
  readonly #version: VersionCheck | undefined;
  readonly #gets = this.#batched('get', { changes: false });
  readonly #writes = this.#batched('compare-and-set', { changes: true });
  readonly #proofs = this.#batched('prove-writable', { changes: false });
  readonly #histories = new ShortHistories((call) => this.#send(call));

  constructor({ requestTimeoutMs = 5_000, checksVersion, ...options }: HttpMetaStoreOptions) {
    this.#url = options.url.replace(/\/+$/, '');
    this.description = { kind: 'file', endpoints: [this.#url], registerLimit: REGISTER_LIMIT };
    this.#connection = new Connection({ ...options, requestTimeoutMs });
    if (checksVersion)
      this.#version = new VersionCheck(NEWEST_METASTORE_ROUTE, (probe, reply) =>
        assertSupported(this.#url, probe, reply),
      );
  }

  async get(logId: LogId): Promise<Chain | undefined> {
    const call = { subject: `get ${logId}`, path: pathOf(logId) };
    const reply = decodeReply(registerReplySchema, call, await this.#gets({ call, json: toJson({ logId }) }));
    return reply.chain ?? undefined;
  }

  async list(): Promise<LogId[]> {
    return (await this.#ask(logListReplySchema, { subject: 'list', path: '/v1/logs' })).logs;
  }

  async marks(): Promise<ReadonlyMap<LogId, string>> {
    const call = { subject: 'list', path: '/v1/logs?marks' };
    const { logs, marks } = await this.#ask(logListReplySchema, call);
    if (marks?.length !== logs.length) throw broken(call, 'it does not have one mark for each log');
    return new Map(logs.map((logId, index) => [logId, marks[index] as string]));
  }

  async compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome> {
    const body = toJsonWithChain({ expected: expected ?? null, chain });
    const path = `${pathOf(logId)}/compare-and-set`;
    const call = { subject: `compareAndSet ${logId}`, path, body, changes: true };
    const item = `{"logId":${toJson(logId)},"body":${body}}`;
    const reply = decodeReply(compareAndSetReplySchema, call, await this.#writes({ call, json: item }));
    return reply.outcome === 'conflict' ? { ...reply, current: reply.current ?? undefined } : reply;
  }

  async proveWritable(logId: LogId): Promise<void> {
    const call = { subject: `prove writable ${logId}`, path: `${pathOf(logId)}/prove-writable`, body: '{}' };
    successBody(call, await this.#proofs({ call, json: toJson({ logId }) }));
  }

  async *history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain> {
    const short = after && (await this.#histories.read(logId, after));
    if (short) return yield* short;
    const query = after === undefined ? '' : `?after=${encodeURIComponent(toJson(after))}`;
    yield* this.#chains({ subject: `history ${logId}`, path: `${pathOf(logId)}/history${query}` });
  }

  async getRestore(): Promise<string | undefined> {
    const call = { subject: 'get the restore', path: '/v1/restore' };
    return (await this.#ask(z.object({ text: z.string().nullable() }), call)).text ?? undefined;
  }

  async compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean> {
    const body = toJson({ expected: expected ?? null, text });
    const call = { subject: 'set the restore', path: '/v1/restore/compare-and-set', body, changes: true };
    return (await this.#ask(z.object({ isWritten: z.boolean() }), call)).isWritten;
  }

  async health(): Promise<MetaStoreHealth> {
    const member = { id: 'file', endpoint: this.#url };
    try {
      const { health, members } = await this.#ask(metaStoreHealthSchema, {
        subject: 'health',
        path: '/v1/health',
      });
      return { health, members: members.map((one) => ({ ...one, endpoint: this.#url })) };
    } catch (error) {
      if (isTooOld(error)) throw error;
      return { health: 'lost', members: [{ ...member, state: 'unreachable', detail: messageOf(error) }] };
    }
  }

  async close(): Promise<void> {
    await this.#connection.close();
  }

  async #ask<T>(schema: z.ZodType<T>, call: Call): Promise<T> {
    return decodeReply(schema, call, await this.#send(call));
  }

  async #send(call: Call): Promise<Reply> {
    try {
      await this.#checkVersion(call);
      const reply = await this.#connection.ask(call);
      if (reply.status !== 200) this.#version?.expire();
      return reply;
    } catch (error) {
      this.#version?.expire();
      throw toFailure(call, error);
    }
  }

  #checkVersion(call: Call): Promise<void> | undefined {
    return this.#version?.before(call, (probe) => this.#connection.ask(probe));
  }

  #batched(name: string, { changes }: { readonly changes: boolean }): BatchedCall {
    const batch = {
      subject: name,
      path: `/v1/batch/${name}`,
      changes,
      replyBytes: INPUT_LIMITS.batchReplyBytes,
    };
    const send = async (call: Call): Promise<Reply> => {
      const reply = await this.#send(call);
      if (call.path !== batch.path || reply.status === 200) return reply;
      throw refused(call, reply.status, reply.body.toString());
    };
    return batchCalls({ batch, send, broken });
  }

  /** Streams chains, and throws unless the server marks the stream as complete. */
  async *#chains(call: Call): AsyncIterable<Chain> {
    try {
      await this.#checkVersion(call);
      const response = await this.#connection.request(call);
      if (response.statusCode !== 200)
        throw refused(call, response.statusCode, await readReplyText(response.body));
      for await (const text of splitLines(response.body)) {
        const line = decodeJson(chainLineSchema, text);
        if (!line.ok) throw broken(call, line.problem);
        if ('end' in line.value) return;
        if ('failure' in line.value) throw refused(call, 200, toJson({ error: line.value }));
        yield line.value.chain;
      }
      throw new PortError('unavailable', { subject: call.subject, message: 'the answer was truncated' });
    } catch (error) {
      this.#version?.expire();
      throw toFailure(call, error);
    }
  }
}

/** Judges the reply to `NEWEST_METASTORE_ROUTE`. Only the server's own reply shows whether it has the route. */
function assertSupported(url: string, probe: Call, { status, body }: Reply): void {
  if (status === 200) return;
  const isOwnReply = decodeJson(failureReplySchema, body.toString()).ok;
  // Release 0.1.0 answers an unknown route in the words of its HTTP framework.
  const lacksRoute = status === 404 && (isOwnReply || body.includes(`Route GET:${probe.path} not found`));
  if (lacksRoute) throw oldMetaStoreServer(url);
  // A damaged restore record must not hide the registers.
  if (isOwnReply && status >= 500) return;
  throw refused(probe, status, body.toString());
}

function successBody(call: Call, { status, body }: Reply): string {
  if (status === 200) return body.toString();
  throw refused(call, status, body.toString());
}

function decodeReply<T>(schema: z.ZodType<T>, call: Call, reply: Reply): T {
  const decoded = decodeJson(schema, successBody(call, reply));
  if (decoded.ok) return decoded.value;
  throw broken(call, decoded.problem);
}

function pathOf(logId: LogId): string {
  return `/v1/logs/${encodeURIComponent(logId)}`;
}

/** Converts an error response into the error to throw. */
function refused(call: Call, status: number, text: string): PortError | DrError {
  const decoded = decodeJson(failureReplySchema, text);
  const subject = call.subject;
  if (!decoded.ok) {
    const message = describeBareStatus(status, 'MetaStore server');
    if (status === 401 || status === 403) return new PortError('denied', { subject, message });
    const Failure = isBackendDown(status) ? PortError : UnexpectedReply;
    return new Failure(call.changes === true ? 'outcomeUnknown' : 'unavailable', { subject, message });
  }
  const { failure, message, code } = decoded.value.error;
  if (code === 'E_WRONG_CLUSTER') return new DrError(code, { message });
  if (code === 'E_UNKNOWN_VERSION') return new UnknownVersion(subject);
  const known = PORT_FAILURES.find((one) => one === failure);
  if (known === 'unavailable' && status !== 500) return new UnexpectedReply(known, { subject, message });
  if (known !== undefined && status !== 500) return new PortError(known, { subject, message });
  // The server failed while it was executing the request, so how far it got is unknown.
  if (known === 'corrupt') return new PortError(known, { subject, message });
  return new UnexpectedReply(call.changes === true ? 'outcomeUnknown' : 'unavailable', { subject, message });
}

/**
 * The error for a response that cannot be decoded. A MetaStore reports damage explicitly, so such a response
 * must come from a different program at its address.
 */
function broken({ subject, changes }: Call, problem: string): PortError {
  const text = problem.replace(/\.$/, '');
  const message =
    `the answer cannot be read (${text}), so the server is not a MetaStore server, ` +
    'or runs a different version';
  if (changes === true) return new PortError('outcomeUnknown', { subject, message });
  return new UnexpectedReply('unavailable', { subject, message, isTransient: false });
}
