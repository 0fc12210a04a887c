import { Agent } from 'undici';
import { z } from 'zod';
import { decodeJson, tryDecodeJson } from '../../../core/codec/chain.ts';
import { omitUndefined } from '../../../core/compare.ts';
import { currentValue, type Renewable } from '../../../system/files.ts';
import { readReplyText } from '../../../system/input.ts';
import { systemClock } from '../../../system/machine.ts';
import { parseSocketPath } from '../../../system/network.ts';
import { retry } from '../../../system/retry.ts';
import { type Credentials, createConnector, toOrigin } from '../../http/connection.ts';
import { type Identity, nameClusters, toIdentity } from './clusterNames.ts';
import { EtcdError, noAnswer, noRoom, refusal } from './failures.ts';
import { SplitGuard } from './split.ts';
import { UnparsedReply } from './unparsedReply.ts';

export interface GatewayOptions {
  /** A `unix:` address, which only a private etcd has, must be the only endpoint. */
  readonly endpoints: readonly string[];
  /** The configured members. They identify an endpoint that does not answer. */
  readonly members?: readonly { readonly clientUrl: string; readonly peerUrl: string }[];
  readonly requestTimeoutMs: number;
  /** Once this is aborted, long listings fail. */
  readonly interrupt?: AbortSignal | undefined;
  /** All values are in PEM format. */
  readonly tls?: Renewable<Omit<Credentials, 'token'>>;
  readonly user?: Renewable<{ readonly name: string; readonly password: string }>;
  /** etcd's `--max-request-bytes`, if it differs from the default. */
  readonly maxRequestBytes?: number;
}

/** One kind of request: its path, and the schemas of the request and the response. */
export interface Call<Request, Reply> {
  readonly path: string;
  readonly request: z.ZodType<Request>;
  readonly reply: z.ZodType<Reply>;
}

/** The pause between two rounds of attempts while the members have no leader. */
const ELECTION_PAUSE_MS = 100;

/**
 * A client for etcd's JSON gateway at several endpoints. It throws `EtcdError`, and fails over only if that
 * is safe.
 */
export class EtcdGateway {
  readonly interrupt: AbortSignal | undefined;
  readonly #options: GatewayOptions;
  readonly #agent: Agent;
  readonly #splitGuard: SplitGuard;
  /** Each member's database size, taken from the split guard's status requests. */
  readonly #dbSizes = new Map<string, bigint>();
  readonly #quotas = new Map<string, bigint>();
  /** The index of the endpoint to try first, normally the one that answered last. */
  #preferred = 0;
  /** All members accept the same token, whichever of them issued it. */
  #token: { readonly issuer: string; readonly value: Promise<{ token: string }> } | undefined;

  constructor(options: GatewayOptions) {
    this.#options = options;
    this.interrupt = options.interrupt;
    const { endpoints, requestTimeoutMs, tls = {} } = options;
    // A failed connect proves that nothing was sent, so it must be reported before the request times out.
    const via = { timeout: Math.ceil(requestTimeoutMs / 2), socketPath: parseSocketPath(endpoints[0] ?? '') };
    this.#agent = new Agent({
      connect: createConnector(via, () => currentValue(tls)),
      headersTimeout: requestTimeoutMs,
      bodyTimeout: requestTimeoutMs,
    });
    const identities = new Map<string, Identity>();
    this.#splitGuard = new SplitGuard(endpoints, async (endpoint) => {
      this.#dbSizes.delete(endpoint);
      identities.delete(endpoint);
      const status = await this.status(endpoint);
      if ('dbSize' in status) this.#dbSizes.set(endpoint, status.dbSize);
      identities.set(endpoint, toIdentity(status));
      const names = await nameClusters(new Map(identities), (other) => this.ask(other, MEMBERS, {}));
      return names.get(endpoint) ?? status.header.cluster_id;
    });
  }

  /**
   * In recent 3.5 releases, only root may read the status. Any other user gets just the header, from an empty
   * transaction, which the member answers locally.
   */
  async status(endpoint: string): Promise<Status | Pick<Status, 'header'>> {
    try {
      return await this.ask(endpoint, STATUS, {});
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason !== 'denied') throw error;
      return await this.ask(endpoint, IDENTITY, { compare: [], success: [], failure: [] });
    }
  }

  /**
   * Reads are safe to repeat, so this tries the members until one answers. If they report that there is no
   * leader, an election is in progress, and the read is retried for up to one request timeout.
   */
  async read<Request, Reply>(call: Call<Request, Reply>, request: NoInfer<Request>): Promise<Reply> {
    const ask = (): Promise<Reply> =>
      this.#failOver(
        (endpoint) => this.ask(endpoint, call, request),
        () => true,
      );
    const isElecting = (error: unknown): boolean => error instanceof EtcdError && error.reason === 'noLeader';
    try {
      return await ask();
    } catch (error) {
      if (!isElecting(error)) throw error;
    }
    // The timeout starts at the first such response: etcd holds a read during an election, and rejects it
    // once there is a new leader.
    const schedule = { forMs: this.#options.requestTimeoutMs, everyMs: ELECTION_PAUSE_MS };
    return await retry(systemClock, schedule, ask, isElecting);
  }

  /** Sends a write. It fails over to another member only if the previous one certainly did nothing. */
  async change<Request, Reply>(call: Call<Request, Reply>, request: NoInfer<Request>): Promise<Reply> {
    await this.#splitGuard.assertOneCluster();
    return await this.#failOver(
      (endpoint) => this.ask(endpoint, call, request),
      (error) => error.effect === 'notDone',
    );
  }

  /**
   * Throws if any configured member lacks room for `sizeBytes`. The member that receives a write checks only
   * its own quota. Another member that is full then raises the alarm, and the next write fails.
   */
  async assertRoomFor(sizeBytes: number): Promise<void> {
    await this.#splitGuard.assertOneCluster();
    const checks = [...this.#dbSizes].map(async ([endpoint, dbSize]) => {
      const fits = (quota: bigint | undefined): boolean =>
        quota !== undefined && (quota === 0n || dbSize + BigInt(sizeBytes) < quota);
      if (fits(this.#quotas.get(endpoint))) return;
      // Read the quota again before refusing, because the operator may have raised it.
      this.#quotas.set(endpoint, await this.readQuota(endpoint));
      if (!fits(this.#quotas.get(endpoint))) throw noRoom(endpoint);
    });
    await Promise.all(checks);
  }

  /**
   * A member's database quota in bytes, or 0 if it is unknown. Before etcd 3.6, only its metrics contain it.
   */
  async readQuota(endpoint: string): Promise<bigint> {
    const { text: metrics } = await this.get(endpoint, '/metrics').catch(() => ({ text: '' }));
    const bytes = Number(/^etcd_server_quota_backend_bytes (\S+)$/m.exec(metrics)?.[1]);
    return Number.isSafeInteger(bytes) && bytes > 0 ? BigInt(bytes) : 0n;
  }

  /** Requests a page outside the v3 API, without a login. */
  async get(endpoint: string, path: string): Promise<{ status: number; text: string }> {
    const signal = AbortSignal.timeout(this.#options.requestTimeoutMs);
    try {
      const response = await this.#agent.request({ origin: toOrigin(endpoint), path, method: 'GET', signal });
      return { status: response.statusCode, text: await readReplyText(response.body) };
    } catch (error) {
      throw noAnswer(endpoint, error);
    }
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }

  async #failOver<T>(
    attempt: (endpoint: string) => Promise<T>,
    mayGoOn: (error: EtcdError) => boolean,
  ): Promise<T> {
    const { endpoints } = this.#options;
    const first = this.#preferred;
    let failure: EtcdError | undefined;
    for (let place = first; place < first + endpoints.length; place += 1) {
      try {
        const answer = await attempt(this.#endpointAt(place));
        this.#preferred = place % endpoints.length;
        return answer;
      } catch (error) {
        if (!(error instanceof EtcdError) || isAboutTheRequest(error)) throw error;
        // The next call starts at another endpoint, however this call ends.
        this.#preferred = (place + 1) % endpoints.length;
        if (!mayGoOn(error)) throw error;
        if (failure === undefined || failure.reason === 'learner' || isSpecific(error)) failure = error;
        // Ask the remaining endpoints concurrently, because each could cost another timeout. None can be
        // skipped: etcd may have members that are not configured.
        if (error.effect === 'lost')
          return await this.#askRemaining(attempt, {
            from: place + 1,
            to: first + endpoints.length,
            failure,
          });
      }
    }
    throw failure ?? new EtcdError('notDone', 'unreachable', 'no endpoint is configured');
  }

  /** Asks the endpoints at the positions `from` to `to` (exclusive) concurrently. It is used only for reads. */
  async #askRemaining<T>(
    attempt: (endpoint: string) => Promise<T>,
    { from, to, failure }: { readonly from: number; readonly to: number; readonly failure: EtcdError },
  ): Promise<T> {
    const attempts = Array.from({ length: to - from }, async (_, offset) => ({
      place: from + offset,
      answer: await attempt(this.#endpointAt(from + offset)),
    }));
    try {
      const { place, answer } = await Promise.any(attempts);
      this.#preferred = place % this.#options.endpoints.length;
      return answer;
    } catch (error) {
      const errors: unknown[] = error instanceof AggregateError ? error.errors : [error];
      const aboutRequest = errors.find((one) => !(one instanceof EtcdError) || isAboutTheRequest(one));
      throw aboutRequest ?? errors.find(isSpecific) ?? failure;
    }
  }

  #endpointAt(index: number): string {
    const { endpoints } = this.#options;
    return endpoints[index % endpoints.length] ?? '';
  }

  /** Sends a request to one specific member, without failover. */
  async ask<Request, Reply>(
    endpoint: string,
    call: Call<Request, Reply>,
    request: NoInfer<Request>,
    { isAnonymous = false } = {},
  ): Promise<Reply> {
    const body = JSON.stringify(call.request.parse(request));
    const token = isAnonymous ? undefined : await this.#currentToken(endpoint);
    try {
      return await this.#post(endpoint, call, body, token);
    } catch (error) {
      if (token === undefined || !(error instanceof EtcdError)) throw error;
      // A token contains a Raft index. A restored cluster does not refuse an old token, but waits for its index.
      if (error.reason === 'tokenExpired' || error.effect === 'lost') this.#token = undefined;
      // etcd refused the request that carried an expired token, so that request is safe to send again.
      if (error.reason !== 'tokenExpired') throw error;
      return await this.#post(endpoint, call, body, await this.#currentToken(endpoint));
    }
  }

  async #currentToken(endpoint: string): Promise<string | undefined> {
    const { user } = this.#options;
    if (user === undefined) return undefined;
    // etcd revokes the tokens of a user whose password changes, so the next login uses the new password.
    const login = () => JSON.stringify(AUTHENTICATE.request.parse(currentValue(user)));
    this.#token ??= { issuer: endpoint, value: this.#post(endpoint, AUTHENTICATE, login()) };
    const token = this.#token;
    try {
      return (await token.value).token;
    } catch (error) {
      if (this.#token === token) this.#token = undefined;
      if (!(error instanceof EtcdError)) throw error;
      // A learner or a dead member issues no token. That says nothing about the member that this request is
      // for.
      if (token.issuer !== endpoint && !isSpecific(error)) return await this.#currentToken(endpoint);
      // Whatever happened to the authentication, the request that needed the token was not sent.
      throw new EtcdError('notDone', error.reason, error.message, error);
    }
  }

  async #post<Reply>(endpoint: string, { path, reply }: Call<unknown, Reply>, body: string, token?: string) {
    try {
      const response = await this.#agent.request({
        origin: toOrigin(endpoint),
        path,
        method: 'POST',
        headers: { 'content-type': 'application/json', ...omitUndefined({ authorization: token }) },
        body,
        signal: AbortSignal.timeout(this.#options.requestTimeoutMs),
      });
      const text = await readReplyText(response.body);
      if (response.statusCode !== 200) {
        const message =
          tryDecodeJson(failureReply, text)?.message ??
          `HTTP ${response.statusCode} ${text.slice(0, 200)}`.trim();
        throw refusal(response.statusCode, `${endpoint}: ${message}`);
      }
      const decoded = decodeJson(reply, text);
      if (decoded.ok) return decoded.value;
      throw new UnparsedReply(endpoint, path, decoded.problem);
    } catch (error) {
      throw error instanceof EtcdError
        ? error
        : noAnswer(endpoint, error, currentValue(this.#options.tls)?.cert);
    }
  }
}

/** Whether a failure says more about the cluster than that one member does not serve clients. */
function isSpecific(error: unknown): boolean {
  return error instanceof EtcdError && error.reason !== 'unreachable' && error.reason !== 'learner';
}

/** Whether the error concerns the request itself, so that any other member would return it too. */
function isAboutTheRequest({ reason }: EtcdError): boolean {
  return reason === 'compacted' || reason === 'tooLarge' || reason === 'full';
}

/**
 * The schemas of etcd's JSON gateway (3.4 and later) follow. etcd silently ignores unknown fields and reads
 * an absent number as zero, so a misspelt `mod_revision` in a comparison means "must not exist" and can
 * succeed. Every request is therefore validated strictly before it is sent.
 */
const base64 = z.string().refine(isBase64, 'base64');
const int64 = z.string().regex(/^(0|[1-9][0-9]{0,18})$/, 'a whole number as text');

/** For a long register, a round trip is faster than a regular expression. */
function isBase64(text: string): boolean {
  return text !== '' && Buffer.from(text, 'base64').toString('base64') === text;
}

export const rangeRequest = z.strictObject({
  key: base64,
  range_end: base64.exactOptional(),
  revision: int64.exactOptional(),
  limit: int64.exactOptional(),
  keys_only: z.boolean().exactOptional(),
});

const compare = z.union([
  z.strictObject({ key: base64, target: z.literal('MOD'), result: z.literal('EQUAL'), mod_revision: int64 }),
  z.strictObject({ key: base64, target: z.literal('VALUE'), result: z.literal('EQUAL'), value: base64 }),
  z.strictObject({ key: base64, target: z.literal('VERSION'), result: z.literal('LESS'), version: int64 }),
]);
const put = z.strictObject({ key: base64, value: base64 });
const operation = z.union([
  z.strictObject({ request_range: rangeRequest }),
  z.strictObject({ request_put: put }),
  z.strictObject({ request_delete_range: z.strictObject({ key: base64 }) }),
]);
export const txnRequest = z.strictObject({
  compare: z.array(compare),
  success: z.array(operation),
  failure: z.array(operation),
});
export type Compare = z.infer<typeof compare>;
export type Operation = z.infer<typeof operation>;

export const emptyRequest = z.strictObject({});

/** etcd encodes 64-bit numbers as strings, and omits those that are zero. */
const number = int64.default('0').transform((text) => BigInt(text));
const text = z
  .string()
  .default('')
  .transform((encoded) => Buffer.from(encoded, 'base64').toString('utf8'));
const header = z.object({ revision: number });
const keyValue = z.object({ key: text, mod_revision: number, version: number, value: text });
export type KeyValue = z.infer<typeof keyValue>;

export const rangeReply = z.object({ header, kvs: z.array(keyValue).default([]) });
export const txnReply = z.object({
  header,
  succeeded: z.boolean().default(false),
  responses: z.array(z.object({ response_range: rangeReply.exactOptional() })).default([]),
});
export const AUTHENTICATE = {
  path: '/v3/auth/authenticate',
  request: z.strictObject({ name: z.string(), password: z.string() }),
  reply: z.object({ token: z.string().min(1) }),
};
export const statusReply = z.object({
  header: z.object({ cluster_id: z.string(), member_id: z.string(), revision: number }),
  version: z.string(),
  leader: z.string().default('0'),
  raftTerm: z.string().exactOptional(),
  isLearner: z.boolean().default(false),
  // The remaining fields only warn of a full database. A value that we cannot parse counts as unknown.
  /** Active alarms, such as `memberID:1 alarm:NOSPACE`. */
  errors: z.array(z.string()).catch([]),
  dbSize: number.catch(0n),
  /** Since 3.6. It is negative if the quota is disabled. */
  dbSizeQuota: number.catch(0n),
});
export type Status = z.infer<typeof statusReply>;
export const STATUS = { path: '/v3/maintenance/status', request: emptyRequest, reply: statusReply };
const IDENTITY = { path: '/v3/kv/txn', request: txnRequest, reply: statusReply.pick({ header: true }) };
const listedMember = z.object({
  ID: z.string(),
  name: z.string().default(''),
  clientURLs: z.array(z.string()).default([]),
  peerURLs: z.array(z.string()).default([]),
  isLearner: z.boolean().default(false),
});
export type ListedMember = z.infer<typeof listedMember>;

const memberListReply = z.object({ members: z.array(listedMember).default([]) });
export const MEMBERS = { path: '/v3/cluster/member/list', request: emptyRequest, reply: memberListReply };
/** etcd 3.4 sends `error`, `message` and `code`; 3.5 sends only the last two. */
const failureReply = z.object({ message: z.string() });

export const encodeText = (plain: string): string => Buffer.from(plain, 'utf8').toString('base64');

/** etcd's default limit of a request. */
export const MAX_REQUEST_BYTES = 1_572_864;
