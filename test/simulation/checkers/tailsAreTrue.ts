import type { TailClaim } from '../oracle/oracle.ts';
import type { RunRecord } from '../run.ts';
import { appliedTo, isGivenUp, recordedLosses } from './applied.ts';
import type { Checker, Violation } from './checkers.ts';

const INVARIANT = 'tails are true';

/**
 * A linearizable tail lies above every entry that was acknowledged before the request. The tail of an ended
 * loglet is the start of its successor, no matter which client installed the successor.
 */
export const tailsAreTrue: Checker = function* (run): Iterable<Violation> {
  const { oracle } = run.world;
  const starts = boundaries(run);
  for (const claim of oracle.tails) {
    if (appliedTo(run, claim.logId).some(({ at }) => at <= claim.at)) continue;
    if (claim.kind !== 'lowerBound' && claim.tail < claim.ackedBefore && !isLossAccepted(run, claim))
      yield {
        invariant: INVARIANT,
        message:
          `checkTail of ${claim.logId} answered ${claim.kind} ${claim.tail} at ${claim.at.toFixed(1)}; ` +
          `${claim.ackedBefore} was acknowledged before`,
      };
    if (claim.kind === 'boundary' && !starts.has(`${claim.logId}/${claim.tail}`))
      yield {
        invariant: INVARIANT,
        message:
          `checkTail of ${claim.logId} answered boundary ${claim.tail} at ${claim.at.toFixed(1)}; ` +
          'no segment ever started there',
      };
  }
};

/** Whether an operator had given up every acknowledged entry that the tail omits. */
function isLossAccepted(run: RunRecord, { logId, tail, askedAt, at }: TailClaim): boolean {
  const losses = recordedLosses(run, logId).filter((loss) => loss.at <= at);
  const omitted = run.world.oracle.acked.filter(
    (entry) => entry.logId === logId && entry.position >= tail && entry.at <= askedAt,
  );
  return omitted.length > 0 && omitted.every((entry) => isGivenUp(losses, entry));
}

function boundaries(run: RunRecord): Set<string> {
  return new Set(
    run.world.oracle.installed.flatMap(({ chain }) =>
      chain.segments.map((segment) => `${chain.logId}/${segment.start}`),
    ),
  );
}
