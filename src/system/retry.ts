import { once } from 'node:events';
import { isPortError } from '../core/errors.ts';
import type { Clock, Random } from './ports.ts';

/** When to stop trying, and how long to sleep between attempts. Without a limit, the attempts never stop. */
export interface Schedule {
  /** The last attempt is the first one that ends after this time. */
  readonly forMs?: number;
  readonly attempts?: number;
  /** A function receives the number of earlier sleeps. */
  readonly everyMs: number | ((sleeps: number) => number);
  /** Aborting it rejects the sleep. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Repeats `read` until its result satisfies `isDone` (by default, until it is truthy) or the schedule ends.
 * Returns the last result in both cases, so the caller decides what a timeout means.
 */
export async function pollUntil<T>(
  clock: Clock,
  { forMs = Infinity, attempts = Infinity, everyMs, signal }: Schedule,
  read: (earlierAttempts: number) => T | Promise<T>,
  isDone: (result: T) => boolean | Promise<boolean> = Boolean,
): Promise<T> {
  const deadline = clock.now() + forMs;
  for (let earlier = 0; ; earlier += 1) {
    const result = await read(earlier);
    if (earlier + 1 >= attempts || clock.now() > deadline || (await isDone(result))) return result;
    await clock.sleep(typeof everyMs === 'number' ? everyMs : everyMs(earlier), signal);
  }
}

/** Repeats `act` while it fails with a retryable error. When the schedule ends, throws the last error. */
export async function retry<T>(
  clock: Clock,
  schedule: Schedule,
  act: (earlierAttempts: number) => Promise<T>,
  isRetryable: (error: unknown) => boolean | Promise<boolean> = (error) => isPortError(error),
): Promise<T> {
  const settle = async (earlier: number): Promise<{ value: T } | { error: unknown }> => {
    try {
      return { value: await act(earlier) };
    } catch (error) {
      return { error };
    }
  };
  const last = await pollUntil(
    clock,
    schedule,
    settle,
    async (outcome) => 'value' in outcome || !(await isRetryable(outcome.error)),
  );
  if ('error' in last) throw last.error;
  return last.value;
}

export interface BackOff {
  readonly firstMs: number;
  readonly mostMs?: number;
}

/** Exponential backoff: `firstMs` at first, and twice as long after each earlier sleep, up to `mostMs`. */
export function backOffMs({ firstMs, mostMs = Infinity }: BackOff, sleeps: number): number {
  return Math.min(firstMs * 2 ** sleeps, mostMs);
}

/** Returns a random delay between half of `ms` and all of it, so that clients do not retry in lockstep. */
export function jitter(random: Pick<Random, 'below'>, ms: number): number {
  return Math.ceil(ms / 2) + random.below(Math.max(1, Math.floor(ms / 2)));
}

/** Sleeps, but returns instead of rejecting when the signal is aborted. */
export async function rest(clock: Clock, ms: number, signal: AbortSignal): Promise<void> {
  try {
    await clock.sleep(ms, signal);
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/**
 * Stops waiting for `work` on an interrupt. Commands with `endsItself` use it for work that is safe to
 * abandon, because the next run resumes it.
 */
export async function orInterrupted<T>(
  { signal }: { readonly signal: AbortSignal },
  work: Promise<T>,
): Promise<T> {
  let interrupt = () => {};
  const interrupted = new Promise<never>((_, reject) => {
    interrupt = () => reject(signal.reason);
    if (signal.aborted) interrupt();
    signal.addEventListener('abort', interrupt);
  });
  try {
    return await Promise.race([work, interrupted]);
  } finally {
    // A follower calls this repeatedly with the same signal, so listeners would accumulate.
    signal.removeEventListener('abort', interrupt);
  }
}

/** Waits for `work`, but for at most `graceMs` after an interrupt. Returns false if it was abandoned. */
export async function endsWithinGrace(
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
  graceMs: number,
  work: Promise<void>,
): Promise<boolean> {
  const ended = new AbortController();
  const expire = async (): Promise<boolean> => {
    if (!signal.aborted) await once(signal, 'abort', { signal: ended.signal });
    await clock.sleep(graceMs, ended.signal);
    return false;
  };
  return await Promise.race([work.then(() => true), expire()]).finally(() => ended.abort());
}

/**
 * Starts a slow check now, and returns a function that awaits its result. That function checks again if the first
 * check has failed, or ended more than `validMs` ago.
 */
export function startEarly(
  clock: Pick<Clock, 'now'>,
  validMs: number,
  check: () => Promise<void>,
): () => Promise<void> {
  const passedAt = check().then(
    () => clock.now(),
    () => Number.NEGATIVE_INFINITY,
  );
  return async () => {
    const at = await passedAt;
    if (Math.abs(clock.now() - at) > validMs) await check();
  };
}
