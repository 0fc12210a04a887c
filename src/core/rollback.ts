import type { Span } from './archive.ts';
import type { LogId, LogletId, Position } from './ids.ts';
import { foreseenAtSeal, inferTail, type LogletShape, type TailAnswer } from './tail.ts';

/**
 * Committed entries of a segment that only the repository holds, because the log has assigned their positions
 * again.
 */
export interface DisplacedEntries extends Span {
  readonly logId: LogId;
  readonly logletId: LogletId;
  readonly index: number;
}

/**
 * Returns the tail of a loglet if it has gone backwards, and otherwise `undefined` (protocol §4). Every
 * position below `committed` is known to have been committed, and that knowledge must be older than the
 * answers.
 *
 * Stores that were all restored from older copies agree with each other, so only outside evidence reveals the
 * loss. If the stores contradict each other, the contradiction is reported instead, because it names the
 * stores to leave out.
 */
export function findRolledBackTail(
  loglet: LogletShape,
  answers: readonly TailAnswer[],
  committed: Position,
): Position | undefined {
  const inferred = inferTail(loglet, foreseenAtSeal(answers));
  if (inferred.kind !== 'tail' || inferred.contradiction !== undefined) return undefined;
  return inferred.tail < committed ? inferred.tail : undefined;
}
