import { AsyncLocalStorage } from 'node:async_hooks';

/** The time for which the requests of one operation may wait for a throttling store. */
export class WaitLimit {
  /** Set when the operation has ended. A task that it started and that outlives it has no limit. */
  isLifted = false;
  readonly forMs: number;
  #deadline: number | undefined;

  constructor(forMs: number) {
    this.forMs = forMs;
  }

  /** The time runs from the first call, which is made when the first request is throttled. */
  remainingMs(now: number): number {
    this.#deadline ??= now + this.forMs;
    return this.#deadline - now;
  }
}

const limits = new AsyncLocalStorage<WaitLimit>();
let running = 0;

/**
 * Runs an operation that can do without the repository. Its requests wait for a throttling store for `forMs`
 * in total, and then fail as they would in an outage. Concurrent operations on the same repository are not
 * affected, and neither is a store that is merely slow.
 */
export async function withWaitLimit<T>(forMs: number, operation: () => Promise<T>): Promise<T> {
  const limit = new WaitLimit(forMs);
  running += 1;
  try {
    return await limits.run(limit, operation);
  } finally {
    limit.isLifted = true;
    running -= 1;
    // Before Node 24, an enabled storage slows down every promise, including those of appends.
    if (running === 0) limits.disable();
  }
}

export function currentWaitLimit(): WaitLimit | undefined {
  const limit = limits.getStore();
  return limit?.isLifted ? undefined : limit;
}
