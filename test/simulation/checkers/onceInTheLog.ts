import type { Checker, Violation } from './checkers.ts';

/**
 * An entry that was appended once appears at most once in the log, because an append is retried only if it
 * was definitely not stored.
 */
export const onceInTheLog: Checker = function* (run): Iterable<Violation> {
  for (const [logId, content] of run.content) {
    const seen = new Map<string, bigint>();
    for (const [position, payload] of content) {
      const before = seen.get(payload);
      if (before !== undefined)
        yield {
          invariant: 'what is appended once is there once',
          message: `${payload} is in ${logId} at ${before} and at ${position}`,
        };
      seen.set(payload, position);
    }
  }
};
