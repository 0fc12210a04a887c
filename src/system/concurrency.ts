/**
 * Starts tasks in order, with a limit on how many run at once. The first failure is thrown after the others
 * have ended.
 */
export class TaskPool {
  readonly #most: number;
  readonly #running = new Set<Promise<void>>();
  #failed: { readonly error: unknown } | undefined;

  constructor(most: number) {
    this.#most = most;
  }

  /** Resolves when the task has started. After a failure, no more tasks are started. */
  async begin(work: () => Promise<void>): Promise<void> {
    while (this.#running.size >= this.#most) await Promise.race(this.#running);
    if (this.#failed !== undefined) await this.end();
    const running: Promise<void> = work()
      .catch((error: unknown) => {
        this.#failed ??= { error };
      })
      .finally(() => this.#running.delete(running));
    this.#running.add(running);
  }

  async end(): Promise<void> {
    await Promise.all(this.#running);
    if (this.#failed !== undefined) throw this.#failed.error;
  }

  /**
   * Runs `work` on every item in a new pool, and calls `done` after each. The results are in the order of the
   * items.
   */
  static async each<T, R>(
    items: readonly T[],
    most: number,
    work: (item: T) => Promise<R>,
    done: (count: number) => void = () => {},
  ): Promise<R[]> {
    const pool = new TaskPool(most);
    const results: R[] = [];
    let count = 0;
    for (const [index, item] of items.entries())
      await pool.begin(async () => {
        results[index] = await work(item);
        count += 1;
        done(count);
      });
    await pool.end();
    return results;
  }
}

/** Like `Promise.all`, but throws only after all tasks have ended, so that none changes anything after a failure. */
export async function together<const T extends readonly unknown[]>(
  tasks: T,
): Promise<{ -readonly [K in keyof T]: Awaited<T[K]> }> {
  await Promise.allSettled(tasks);
  return await Promise.all(tasks);
}

/**
 * Limits the total weight of the tasks that run at once, first come first served. A task that fails does not stop
 * the others.
 */
export class Semaphore {
  readonly #waiting: { readonly weight: number; readonly begin: () => void }[] = [];
  readonly #most: number;
  #free: number;

  constructor(most: number) {
    this.#most = most;
    this.#free = most;
  }

  /** A task that weighs more than the limit runs alone. */
  async take<T>(work: () => Promise<T>, weight = 1): Promise<T> {
    const turn = this.#enter(weight);
    const leave = typeof turn === 'function' ? turn : await turn;
    try {
      return await work();
    } finally {
      leave();
    }
  }

  /** Like `take`, for a task that ends elsewhere. The caller must call the returned function once. */
  async enter(weight: number): Promise<() => void> {
    return await this.#enter(weight);
  }

  /** A task for which there is room begins at once, and not in a later microtask. */
  #enter(fullWeight: number): (() => void) | Promise<() => void> {
    const weight = Math.min(fullWeight, this.#most);
    const leave = (): void => {
      this.#free += weight;
      for (let next = this.#waiting[0]; next && next.weight <= this.#free; next = this.#waiting[0]) {
        this.#waiting.shift();
        this.#free -= next.weight;
        next.begin();
      }
    };
    if (this.#waiting.length > 0 || this.#free < weight)
      return new Promise((resolve) => this.#waiting.push({ weight, begin: () => resolve(leave) }));
    this.#free -= weight;
    return leave;
  }
}

/**
 * Yields the results of `work` in the order of the items, with up to `ahead` items in progress. An error is
 * thrown when its item's turn comes, and is ignored if the consumer stops before then. With `weigh`, no
 * item is started while those in progress weigh `ahead` or more.
 */
export async function* mapAhead<T, R>(
  items: Iterable<T> | AsyncIterable<T>,
  ahead: number,
  work: (item: T) => Promise<R>,
  weigh: (item: T) => number = () => 1,
): AsyncGenerator<R, void> {
  const started: Promise<R>[] = [];
  const weights: number[] = [];
  let total = 0;
  for await (const item of items) {
    const [weight, result] = [weigh(item), work(item)];
    result.catch(() => undefined);
    started.push(result);
    weights.push(weight);
    total += weight;
    while (total >= ahead && started.length > 0) {
      total -= weights.shift() as number;
      yield await (started.shift() as Promise<R>);
    }
  }
  for (let result = started.shift(); result !== undefined; result = started.shift()) yield await result;
}

/** `Array.fromAsync`, which Node 20 lacks. */
export async function toArray<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
