import { TaskPool } from '../../system/concurrency.ts';

/** Logs do not depend on each other, so their round trips should overlap. The `Budget` limits the entries that they hold. */
export const LOGS_AT_A_TIME = 128;

/** Runs `work` for many logs at once, and returns the results in order. */
export function eachLog<T, R>(logs: readonly T[], work: (log: T) => Promise<R>): Promise<R[]> {
  return TaskPool.each(logs, LOGS_AT_A_TIME, work);
}
