import { durationText } from '../../core/text.ts';
import { systemRandom } from '../../system/machine.ts';
import type { Clock } from '../../system/ports.ts';
import { backOffMs, jitter } from '../../system/retry.ts';
import type { StoreFailure } from './bucketFailures.ts';
import type { WaitLimit } from './waitLimit.ts';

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
  /** A store that has failed every read, or every write, for this long is down. */
  stalledMs: 2_000,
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

/** The history of one request. `Retries` updates its counts. */
export interface RetriedRequest {
  readonly access: Access;
  /** The time of its first attempt. */
  readonly startedAt: number;
  readonly limit: WaitLimit | undefined;
  /** The failed attempts, without the throttled ones. */
  failures: number;
  throttled: number;
}

export interface Pause {
  readonly ms: number;
  /** The pause precedes an attempt beyond the ordinary ones, so an interrupt ends it. */
  readonly isExtra: boolean;
}

interface FailedAttempt {
  readonly found: StoreFailure;
  /** Whether the same request could succeed without a change by the operator. */
  readonly mayPass: boolean;
  /** After an interrupt, a request still gets the ordinary attempts, so that the current write can finish. */
  readonly isInterrupted: boolean;
}

/**
 * Decides whether and when a failed request to an object store is sent again. A command sends thousands of
 * requests, so any small number of attempts fails some of them on a bad day. A request therefore gets extra
 * attempts while the store serves others, but none from a store that is down.
 */
export class Retries {
  readonly #clock: Clock;
  readonly #pauses: Pauses;
  readonly #warn: (message: string) => void;
  readonly #random = systemRandom();
  #hasServed = false;
  /** The first failure since the last success. A store that has lost disks may serve reads and fail every write. */
  readonly #failingSince = new Map<Access, number>();
  #throttledAt = -Infinity;
  /** The first throttled attempt since the store last served a request. */
  #throttledSince: number | undefined;
  #warnedAt = -Infinity;

  constructor(clock: Clock, pauses: Pauses, warn: (message: string) => void) {
    this.#clock = clock;
    this.#pauses = pauses;
    this.#warn = warn;
  }

  served(access: Access): void {
    this.#hasServed = true;
    this.#failingSince.delete(access);
    this.#throttledSince = undefined;
  }

  /** Returns the pause before the next attempt, or `undefined` if the request has failed. */
  pauseAfter(request: RetriedRequest, { found, mayPass, isInterrupted }: FailedAttempt): Pause | undefined {
    const now = this.#clock.now();
    if (mayPass && !this.#failingSince.has(request.access)) this.#failingSince.set(request.access, now);
    const throttledMs = this.#pauseIfThrottled(request, found, now);
    if (throttledMs !== undefined && !isInterrupted) {
      request.throttled += 1;
      return { ms: throttledMs, isExtra: true };
    }
    request.failures += 1;
    if (!mayPass) return undefined;
    const { everyMs, busyForMs, busyEveryMs } = this.#pauses;
    const isBusy = found.status === 503;
    if (request.failures < ORDINARY_ATTEMPTS || (isBusy && now - request.startedAt < busyForMs))
      return { ms: isBusy ? busyEveryMs : everyMs, isExtra: false };
    const ms = isInterrupted ? undefined : this.#pauseIfUnreliable(request, now);
    return ms === undefined ? undefined : { ms, isExtra: true };
  }

  #pauseIfUnreliable(
    { access, startedAt, limit, failures }: RetriedRequest,
    now: number,
  ): number | undefined {
    if (!this.#hasServed || failures >= UNRELIABLE.attempts) return undefined;
    const pauseMs = jitter(this.#random, backOffMs(UNRELIABLE.backOff, failures - ORDINARY_ATTEMPTS));
    if (now - (this.#failingSince.get(access) ?? now) >= UNRELIABLE.stalledMs) return undefined;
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
    const pauseMs = jitter(this.#random, backOffMs(backOff, throttled));
    // A limited wait is short, and its caller reports the failure.
    if (limit !== undefined) return pauseMs <= limit.remainingMs(now) ? pauseMs : undefined;
    // A single refusal is routine, and delays nothing noticeably.
    if (throttled > 0 && now - this.#warnedAt >= WARN_EVERY_MS) {
      this.#warnedAt = now;
      this.#warn(
        `The object store is throttling requests (${name}, ${status}). Continuing more slowly, ` +
          `unless it serves no request for ${durationText(stalledMs)}.`,
      );
    }
    return pauseMs;
  }
}
