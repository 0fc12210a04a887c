import { sumBy } from '../../core/compare.ts';
import type { Entry } from '../../core/native/chain.ts';
import { MIB } from '../../core/quantities.ts';
import { Semaphore, TaskPool } from '../../system/concurrency.ts';

/** Logs do not depend on each other, so their round trips should overlap. `Room` limits the entries that they hold. */
export const LOGS_AT_A_TIME = 128;

/** Runs `work` for many logs at once, and returns the results in order. */
export function eachLog<T, R>(logs: readonly T[], work: (log: T) => Promise<R>): Promise<R[]> {
  return TaskPool.each(logs, LOGS_AT_A_TIME, work);
}

/** A task holds about this much of a long log at a time. */
export const READ_AHEAD_BYTES: number = 20 * MIB;

/** Limits the entries that the concurrent tasks of one command hold in memory. */
export class Room {
  readonly #bytes = new Semaphore(3 * READ_AHEAD_BYTES);
  /** The reads whose entries are not counted yet. Each may return one entry of the greatest size. */
  readonly #firstReads = new Semaphore(8);

  /** Runs a task that works through this many bytes. It must not call another method of this object. */
  take<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    return bytes === 0 ? work() : this.#bytes.take(work, Math.min(bytes, READ_AHEAD_BYTES));
  }

  /**
   * Runs a task on entries whose size shows only when they are read. It counts as large if its first read has not
   * returned all `count` entries.
   */
  async takeForReading<Rest, T>(
    count: bigint,
    chunks: AsyncGenerator<readonly Entry[], Rest>,
    work: (chunks: AsyncGenerator<readonly Entry[], Rest>) => Promise<T>,
  ): Promise<T> {
    const { first, leave } = await this.#firstReads.take(async () => {
      const first = await chunks.next();
      const entries = first.done ? [] : first.value;
      const isLarge = !first.done && entries.length < count;
      const bytes = isLarge ? READ_AHEAD_BYTES : sumBy(entries, ({ payload }) => payload.length);
      return { first, leave: await this.#bytes.enter(bytes) };
    });
    async function* all(): AsyncGenerator<readonly Entry[], Rest> {
      if (first.done) return first.value;
      yield first.value;
      return yield* chunks;
    }
    return await work(all()).finally(leave);
  }
}
