import { isPortError } from '../core/errors.ts';
import type { Clock } from './ports.ts';

/** How long to keep trying, and how long to sleep between attempts. Aborting `signal` rejects the sleep. */
export interface Schedule {
  readonly forMs: number;
  readonly everyMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Repeats `act` while it fails with a retryable error. When the time is up, throws the last error. */
export async function retry<T>(
  clock: Clock,
  { forMs, everyMs, signal }: Schedule,
  act: () => Promise<T>,
  isRetryable: (error: unknown) => boolean | Promise<boolean> = (error) => isPortError(error),
): Promise<T> {
  const deadline = clock.now() + forMs;
  for (;;) {
    try {
      return await act();
    } catch (error) {
      if (clock.now() > deadline || !(await isRetryable(error))) throw error;
      await clock.sleep(everyMs, signal);
    }
  }
}

/**
 * Repeats `read` until its result satisfies `isDone` (by default, until it is truthy) or the time is up.
 * Returns the last result in both cases, so the caller decides what a timeout means.
 */
export async function pollUntil<T>(
  clock: Clock,
  { forMs, everyMs, signal }: Schedule,
  read: () => T | Promise<T>,
  isDone: (result: T) => boolean = Boolean,
): Promise<T> {
  const deadline = clock.now() + forMs;
  for (;;) {
    const result = await read();
    if (isDone(result) || clock.now() > deadline) return result;
    await clock.sleep(everyMs, signal);
  }
}
