import { appliedTo, isGivenUp, recordedLosses, saidLost } from './applied.ts';
import type { Checker, Violation } from './checkers.ts';

/**
 * Invariant 5: an entry that was served to a reader stays in the log. Quarantined entries and entries of
 * orphans are never served.
 */
export const servedStaysServed: Checker = function* (run): Iterable<Violation> {
  const { oracle } = run.world;
  for (const [logId, content] of run.content) {
    const error = run.world.finalErrors.get(logId);
    if (error !== undefined) continue;
    const trimPoint = oracle.trimPoint(logId);
    const applied = appliedTo(run, logId);
    const losses = recordedLosses(run, logId);
    const holes = run.world.finalHoles.get(logId) ?? [];
    for (const { position, payload, reader, at, logId: log } of oracle.served) {
      if (log !== logId || position < trimPoint || content.get(position) === payload) continue;
      if (oracle.forgotten.has(payload)) continue;
      if (applied.some((one) => saidLost(one.log, position)) || isGivenUp(losses, { position, at })) continue;
      const isHole = holes.some(({ from, to }) => position >= from && position < to);
      if (isHole && !content.has(position)) continue;
      yield {
        invariant: '5 nothing is served that is not in the log',
        message:
          `${reader} was served ${payload} at position ${position} of ${logId} at ${at.toFixed(1)}; ` +
          `the log has ${content.get(position) ?? 'nothing'} there`,
      };
    }
  }
};
