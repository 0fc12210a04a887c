import type { Checker, Violation } from './checkers.ts';

const INVARIANT = 'a restore point has no effect without its cause';

/**
 * Protocol §10: a restore point that contains an entry also contains everything that the entry's writer had
 * seen. It also contains every entry that was acknowledged before its creation began.
 */
export const pointsAreConsistent: Checker = function* ({ world: { oracle }, content }): Iterable<Violation> {
  for (const { ends, beganAt } of oracle.points) {
    for (const { logId, position, payload, at } of oracle.acked)
      if (at < beganAt && position >= (ends.get(logId) ?? 0n))
        yield {
          invariant: INVARIANT,
          message:
            `${payload} was acknowledged at ${position} of ${logId} before ${beganAt.toFixed(1)}, ` +
            'and is not in the point made then',
        };
    for (const [logId, entries] of content)
      for (const [position, payload] of entries) {
        if (position >= (ends.get(logId) ?? 0n)) continue;
        for (const [log, cause] of oracle.seenBefore.get(payload) ?? [])
          if (cause >= (ends.get(log) ?? 0n))
            yield {
              invariant: INVARIANT,
              message:
                `${payload} is in the point begun at ${beganAt.toFixed(1)}; ` +
                `its writer had seen position ${cause} of ${log}, which is not`,
            };
      }
  }
};
