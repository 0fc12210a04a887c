import { setMaxListeners } from 'node:events';
import { isPortError } from '../../core/errors.ts';
import { durationText } from '../../core/text.ts';
import type { Clock, Random } from '../../system/ports.ts';
import { backOffMs, jitter, rest } from '../../system/retry.ts';
import type { StoreFailure } from './bucketFailures.ts';
import { currentWaitLimit, type WaitLimit } from './waitLimit.ts';

/** The pauses between the ordinary attempts, which a request gets even from a store that is down. */
export interface Pauses {
  readonly everyMs: number;
  /** While the server answers 503, a request is retried for this long, even after its last attempt. */
  readonly busyForMs: number;
  /** The pause after such an attempt. */
  readonly busyEveryMs: number;
}

export const USUAL_PAUSES: Pauses = { everyMs: 200, busyForMs: 10_000, busyEveryMs: 200 };
/** There is no limit on their total time, because one attempt may take long while it makes progress. */
export const ORDINARY_ATTEMPTS = 3;

/** For a store that fails some requests and serves others. */
const UNRELIABLE = {
  backOff: { firstMs: 50, mostMs: 1_000 },
  /** A store is down once it has failed every read, or every write, for this long and this often. */
  stalledMs: 1_000,
  stalledAttempts: 8,
  /** A request that fails this often while others succeed has a cause of its own, such as a damaged object. */
  attempts: 16,
} as const;

/** For a store that asks its client to slow down. */
const THROTTLED = {
  backOff: { firstMs: 100, mostMs: 5_000 },
  /** A store that serves no request at all for this long is treated as unavailable. */
  stalledMs: 60_000,
  /** The limit for one request while the store serves others. */
  starvedMs: 10 * 60_000,
} as const;

const SLOW_DOWN = /^(SlowDown\w*|ServerBusy|(KMS\.)?ThrottlingException|(user)?RateLimitExceeded)$/i;
/** Despite its name, this error means that too few of MinIO's disks hold an intact part of the object. */
export const UNREADABLE_ON_MINIO = 'SlowDownRead';
const WARN_EVERY_MS = 60_000;

export type Access = 'read' | 'write';

export interface RetryOptions {
  readonly clock: Clock;
  readonly random: Pick<Random, 'below'>;
  readonly pauses: Pauses;
  /** Receives a notice while the store is throttling. */
  readonly warn?: ((message: string) => void) | undefined;
  /** After an interrupt, a request still gets the ordinary attempts, so that the current write can finish. */
  readonly interrupt?: AbortSignal | undefined;
}

/** A backend's view of a failed attempt. */
export interface FailedAttempt {
  /** This is thrown if the attempt was the last one. */
  readonly failure: unknown;
  /** Whether the same request could succeed without a change by the operator. */
  readonly mayPass: boolean;
  readonly isTimeout?: boolean;
  /** This client may have caused the failure, so the attempt is repeated at once, and is not counted. */
  readonly isExcused?: boolean;
  /** The response of an object store, which may ask the client to slow down. */
  readonly found?: StoreFailure;
}

interface RetriedRequest {
  readonly access: Access;
  /** The time of its first attempt. */
  readonly startedAt: number;
  readonly limit: WaitLimit | undefined;
  /** The failed attempts, without the throttled ones. */
  failures: number;
  throttled: number;
}

interface Pause {
  readonly ms: number;
  /** The pause precedes an attempt beyond the ordinary ones, so an interrupt ends it. */
  readonly isExtra: boolean;
}

/** The failed attempts of all requests since the last success. */
interface Stall {
  readonly since: number;
  readonly attempts: number;
}

/**
 * Repeats the failed requests to one repository, whatever its backend. A command sends thousands of requests, so
 * any small number of attempts fails some of them on a bad day. A request therefore gets extra attempts while the
 * store serves others, but none from a store that is down.
 */
export class Retries {
  readonly #options: RetryOptions;
  readonly #closing = new AbortController();
  /** Aborted when the repository is closed or the process is interrupted. */
  readonly #ending: AbortSignal;
  #hasServed = false;
  /** A store that has lost disks may serve reads and fail every write. */
  readonly #stalls = new Map<Access, Stall>();
  #throttledAt = -Infinity;
  /** The first throttled attempt since the store last served a request. */
  #throttledSince: number | undefined;
  #warnedAt = -Infinity;

  constructor(options: RetryOptions) {
    const { interrupt } = options;
    this.#options = options;
    this.#ending = interrupt ? AbortSignal.any([this.#closing.signal, interrupt]) : this.#closing.signal;
    // Every paused request listens to one of these signals.
    setMaxListeners(0, this.#ending, this.#closing.signal);
  }

  /** Throws `outcomeUnknown` if any attempt may have taken effect. */
  async send<T>(
    access: Access,
    attempt: () => Promise<T>,
    explain: (error: unknown) => FailedAttempt | Promise<FailedAttempt>,
  ): Promise<T> {
    const { clock } = this.#options;
    const request = { access, startedAt: clock.now(), limit: currentWaitLimit(), failures: 0, throttled: 0 };
    // A later attempt that certainly failed says nothing about an earlier one that may have succeeded.
    let unknown: unknown;
    for (;;) {
      try {
        const result = await attempt();
        this.#hasServed = true;
        this.#stalls.delete(access);
        this.#throttledSince = undefined;
        return result;
      } catch (error) {
        const failed = await explain(error);
        if (isPortError(failed.failure, 'outcomeUnknown')) unknown ??= failed.failure;
        const pause = this.#pauseAfter(request, failed);
        if (pause !== undefined)
          await rest(clock, pause.ms, pause.isExtra ? this.#ending : this.#closing.signal);
        if (pause === undefined || this.#closing.signal.aborted) throw unknown ?? failed.failure;
      }
    }
  }

  /** Ends the requests that are waiting for another attempt, so that they do not keep the process alive. */
  close(): void {
    this.#closing.abort();
  }

  /** Returns the pause before the next attempt, or `undefined` if the request has failed. */
  #pauseAfter(
    request: RetriedRequest,
    { found, mayPass, isTimeout, isExcused }: FailedAttempt,
  ): Pause | undefined {
    if (mayPass && isExcused) return { ms: 0, isExtra: false };
    const { clock, pauses } = this.#options;
    const now = clock.now();
    const isInterrupted = this.#ending.aborted;
    const { since = now, attempts = 0 } = this.#stalls.get(request.access) ?? {};
    if (mayPass) this.#stalls.set(request.access, { since, attempts: attempts + 1 });
    const throttledMs = found && this.#pauseIfThrottled(request, found, now);
    if (throttledMs !== undefined && !isInterrupted) {
      request.throttled += 1;
      return { ms: throttledMs, isExtra: true };
    }
    request.failures += 1;
    if (!mayPass) return undefined;
    const isBusy = found?.status === 503;
    if (request.failures < ORDINARY_ATTEMPTS || (isBusy && now - request.startedAt < pauses.busyForMs))
      return { ms: isBusy ? pauses.busyEveryMs : pauses.everyMs, isExtra: false };
    // On a slow link, a few failed attempts fill the time. Further timeouts would delay the report by minutes.
    const hasFailedOften = isTimeout === true || attempts + 1 >= UNRELIABLE.stalledAttempts;
    const isDown = !this.#hasServed || (hasFailedOften && now - since >= UNRELIABLE.stalledMs);
    const ms = isDown || isInterrupted ? undefined : this.#pauseIfUnreliable(request, now);
    return ms === undefined ? undefined : { ms, isExtra: true };
  }

  #pauseIfUnreliable({ startedAt, limit, failures }: RetriedRequest, now: number): number | undefined {
    if (failures >= UNRELIABLE.attempts) return undefined;
    const pauseMs = jitter(this.#options.random, backOffMs(UNRELIABLE.backOff, failures - ORDINARY_ATTEMPTS));
    // These failures are rare and brief, so the limit applies to each request, and not to their sum.
    return limit !== undefined && now + pauseMs - startedAt > limit.forMs ? undefined : pauseMs;
  }

  /**
   * The concurrent requests of a restore compete for the allowed rate, so each of them keeps retrying as long
   * as the store serves any. Returns `undefined` if the failure is not throttling, or if waiting no longer helps.
   */
  #pauseIfThrottled(
    { startedAt, throttled, limit }: RetriedRequest,
    { name, status }: StoreFailure,
    now: number,
  ): number | undefined {
    if (name === UNREADABLE_ON_MINIO) return undefined;
    const { backOff, stalledMs, starvedMs } = THROTTLED;
    const isRecent = now - this.#throttledAt < stalledMs;
    // A 503 alone may be an outage, but the response to a HEAD request has no body that could say more.
    if (status !== 429 && !SLOW_DOWN.test(name) && !(status === 503 && isRecent)) return undefined;
    this.#throttledAt = now;
    if (!isRecent || this.#throttledSince === undefined) this.#throttledSince = now;
    if (now - this.#throttledSince >= stalledMs || now - startedAt >= starvedMs) return undefined;
    const pauseMs = jitter(this.#options.random, backOffMs(backOff, throttled));
    // A limited wait is short, and its caller reports the failure.
    if (limit !== undefined) return pauseMs <= limit.remainingMs(now) ? pauseMs : undefined;
    // A single refusal is routine, and delays nothing noticeably.
    if (throttled > 0 && now - this.#warnedAt >= WARN_EVERY_MS) {
      this.#warnedAt = now;
      this.#options.warn?.(
        `The object store is throttling requests (${name}, ${status}). Continuing more slowly, ` +
          `unless it serves no request for ${durationText(stalledMs)}.`,
      );
    }
    return pauseMs;
  }
}
