import type { Clock } from './ports.ts';

/** Without a reason, every abort would create an exception with a stack trace, which is slow. */
const NO_LONGER_NEEDED = new Error('the timer is no longer needed');

/**
 * Returns the result of `work`, or `undefined` if it takes longer than `ms`. The work continues, and its
 * outcome is dropped.
 */
export async function waitAtMost<T>(clock: Clock, ms: number, work: Promise<T>): Promise<T | undefined> {
  const timer = new AbortController();
  const elapsed = clock.sleep(ms, timer.signal).then(
    () => undefined,
    () => undefined,
  );
  try {
    return await Promise.race([work, elapsed]);
  } finally {
    timer.abort(NO_LONGER_NEEDED);
  }
}

/**
 * Starts the attempts in order until one returns true. The next one starts when the previous one returns
 * false or takes longer than `ms`, so one slow server costs little time. Resolves when one has succeeded or
 * all have ended.
 */
export async function hedge(
  clock: Clock,
  ms: number,
  attempts: readonly (() => Promise<boolean>)[],
): Promise<void> {
  const running = new Set<Promise<boolean>>();
  const waiting = [...attempts];
  let hasSucceeded = false;
  while (!hasSucceeded && running.size + waiting.length > 0) {
    const started: Promise<boolean> | undefined = waiting
      .shift()?.()
      .then((isSuccess) => {
        hasSucceeded ||= isSuccess;
        running.delete(started as Promise<boolean>);
        return isSuccess;
      });
    if (started !== undefined) running.add(started);
    const next = Promise.race(running);
    await (waiting.length > 0 ? waitAtMost(clock, ms, next) : next);
  }
}
