import { Agent } from 'undici';
import { parseJson } from '../../../core/codec/json.ts';
import { messageOf } from '../../../core/errors.ts';
import { errorCode } from '../../../system/files.ts';
import { readReplyText } from '../../../system/input.ts';
import type { Clock } from '../../../system/ports.ts';
import { pollUntil } from '../../../system/retry.ts';

export interface HttpRequest {
  readonly path: string;
  /** POST by default. */
  readonly method?: 'GET' | 'PATCH';
  readonly body?: unknown;
  readonly idempotencyKey?: string;
}

/**
 * `refused`: no node accepted the request, so it had no effect. `failed`: Restate gave a final error, for
 * example because the invocation was killed. `unknown`: the request may or may not take effect.
 */
export type Reply =
  | { readonly outcome: 'acknowledged'; readonly value: unknown }
  | { readonly outcome: 'refused' | 'failed' | 'unknown'; readonly reason: string };

/** Longer than a failover. */
const REQUEST_MS = 15_000;
const RETRY_MS = 100;
/** How long a cluster may make no progress before the lab concludes that it never will. */
export const PATIENCE_MS = 60_000;

/** A client for one of Restate's HTTP APIs, ingress or admin, that spreads its requests over the nodes. */
export class HttpApi {
  readonly #origins: () => readonly string[];
  readonly #clock: Clock;
  readonly #signal: AbortSignal | undefined;
  readonly #agent = new Agent({ headersTimeout: REQUEST_MS, bodyTimeout: REQUEST_MS, connectTimeout: 1_000 });
  #turn = 0;

  /** `origins` is a function because nodes can be replaced. The signal ends retries. */
  constructor(origins: () => readonly string[], clock: Clock, signal?: AbortSignal) {
    this.#origins = origins;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Delivers the request at most once: it tries the next node only if the previous one refused. */
  async send(request: HttpRequest): Promise<Reply> {
    const origins = this.#origins();
    const first = this.#turn++;
    let reply: Reply = { outcome: 'refused', reason: 'the sandbox has no nodes' };
    for (let tries = 0; tries < origins.length && reply.outcome === 'refused'; tries += 1)
      reply = await this.#sendTo(origins[(first + tries) % origins.length] ?? '', request);
    return reply;
  }

  /**
   * Repeats an idempotent request until it has a final answer or the time is up. With `mayBeGone`, a refusal
   * is final.
   */
  async retry(request: HttpRequest, { mayBeGone = false } = {}): Promise<Reply> {
    const isFinal = ({ outcome }: Reply) => (outcome === 'refused' ? mayBeGone : outcome !== 'unknown');
    const schedule = { forMs: PATIENCE_MS, everyMs: RETRY_MS, signal: this.#signal };
    return await pollUntil(this.#clock, schedule, () => this.send(request), isFinal);
  }

  /** Like `retry`, but returns the response body, and throws if the request is not acknowledged. */
  async require<T>(request: HttpRequest): Promise<T> {
    const reply = await this.retry(request);
    if (reply.outcome === 'acknowledged') return reply.value as T;
    throw new Error(`The request to ${request.path} did not succeed: ${reply.reason}`);
  }

  async close(): Promise<void> {
    await this.#agent.destroy();
  }

  async #sendTo(origin: string, { path, method, body, idempotencyKey }: HttpRequest): Promise<Reply> {
    try {
      const response = await this.#agent.request({
        origin,
        path,
        method: method ?? 'POST',
        headers: {
          accept: 'application/json',
          ...(body !== undefined && { 'content-type': 'application/json' }),
          ...(idempotencyKey !== undefined && { 'idempotency-key': idempotencyKey }),
        },
        body: body === undefined ? null : JSON.stringify(body),
      });
      const { statusCode } = response;
      const text = await readReplyText(response.body);
      if (statusCode < 300)
        return { outcome: 'acknowledged', value: text === '' ? undefined : parseJson(text) };
      const reason = `${origin} answered ${statusCode}: ${text}`;
      // A node answers 404 until it has learned of the deployment.
      if (statusCode === 404) return { outcome: 'refused', reason };
      return { outcome: statusCode === 409 ? 'failed' : 'unknown', reason };
    } catch (error) {
      const code = errorCode(error);
      const isRefused = code === 'ECONNREFUSED' || code === 'UND_ERR_CONNECT_TIMEOUT';
      return { outcome: isRefused ? 'refused' : 'unknown', reason: `${origin}: ${messageOf(error)}` };
    }
  }
}

/** Runs an SQL query through the admin API. */
export async function query<Row>(admin: HttpApi, sql: string): Promise<readonly Row[]> {
  return (await admin.require<{ rows: Row[] }>({ path: '/query', body: { query: sql } })).rows;
}
