import { durationText } from '../../core/text.ts';
import { systemRandom } from '../../system/machine.ts';
import type { Clock } from '../../system/ports.ts';
import { backOffMs, jitter } from '../../system/retry.ts';
import type { StoreFailure } from './bucketFailures.ts';
import type { WaitLimit } from './waitLimit.ts';

const SLOW_DOWN = /^(SlowDown\w*|ServerBusy|(KMS\.)?ThrottlingException|(user)?RateLimitExceeded)$/i;
/** Despite its name, this error means that too few of MinIO's disks hold an intact part of the object. */
export const UNREADABLE_ON_MINIO = 'SlowDownRead';
const BACK_OFF = { firstMs: 100, mostMs: 5_000 } as const;
/** A store that serves no request at all for this long is treated as unavailable. */
const STALLED_MS = 60_000;
/** The limit for one request while the store serves others. */
const STARVED_MS = 10 * 60_000;
const WARN_EVERY_MS = 60_000;

interface ThrottledRequest {
  /** The time of its first attempt. */
  readonly startedAt: number;
  readonly pauses: number;
  readonly limit: WaitLimit | undefined;
}

/**
 * Paces the requests to a store that asks its client to slow down. The concurrent requests of a restore
 * compete for the allowed rate, so each of them keeps retrying as long as the store serves any.
 */
export class Throttling {
  readonly #clock: Clock;
  readonly #warn: (message: string) => void;
  readonly #random = systemRandom();
  #throttledAt = -Infinity;
  /** The first refusal since the store last served a request. */
  #stalledSince: number | undefined;
  #warnedAt = -Infinity;

  constructor(clock: Clock, warn: (message: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  served(): void {
    this.#stalledSince = undefined;
  }

  /**
   * Returns the pause before the next attempt. Returns `undefined` if the failure is not throttling, or if
   * waiting no longer helps.
   */
  pauseAfter(
    { name, status }: StoreFailure,
    { startedAt, pauses, limit }: ThrottledRequest,
  ): number | undefined {
    if (name === UNREADABLE_ON_MINIO) return undefined;
    const now = this.#clock.now();
    const isRecent = now - this.#throttledAt < STALLED_MS;
    // A 503 alone may be an outage, but the response to a HEAD request has no body that could say more.
    if (status !== 429 && !SLOW_DOWN.test(name) && !(status === 503 && isRecent)) return undefined;
    this.#throttledAt = now;
    if (!isRecent || this.#stalledSince === undefined) this.#stalledSince = now;
    if (now - this.#stalledSince >= STALLED_MS || now - startedAt >= STARVED_MS) return undefined;
    const pauseMs = jitter(this.#random, backOffMs(BACK_OFF, pauses));
    // A limited wait is short, and its caller reports the failure.
    if (limit !== undefined) return pauseMs <= limit.remainingMs(now) ? pauseMs : undefined;
    // A single refusal is routine, and delays nothing noticeably.
    if (pauses > 0 && now - this.#warnedAt >= WARN_EVERY_MS) {
      this.#warnedAt = now;
      this.#warn(
        `The object store is throttling requests (${name}, ${status}). Continuing more slowly, ` +
          `unless it serves no request for ${durationText(STALLED_MS)}.`,
      );
    }
    return pauseMs;
  }
}
