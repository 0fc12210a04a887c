import type { DataObject, Span } from '../../../core/archive.ts';
import { union } from '../../../core/archive.ts';
import { PortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import { ranges } from '../../../core/text.ts';
import type { ObjectProblem } from '../../checks/problem.ts';
import { describeProblem } from '../../checks/problem.ts';
import type { SnapshotRef } from '../snapshots/format.ts';
import type { Piece } from './cover.ts';
/** A range of positions that cannot be read. It has no `problem` if an operator has dismissed its entries. */
export interface Hole extends Span {
  readonly problem?: ObjectProblem;
}

export interface Resolution {
  /** Ascending. */
  readonly pieces: readonly Piece[];
  readonly holes: readonly Hole[];
  /** The objects that the manifest names, but that are missing or damaged. Others may replace them. */
  readonly lost: readonly DataObject[];
  /** Why the manifest cannot be used. The entries may be readable without it. */
  readonly manifestProblem?: ObjectProblem | undefined;
  /** The chain snapshot without which some of the pieces could not be used. */
  readonly proof?: SnapshotRef | undefined;
}

export function describeHole(logId: LogId, { from, to, problem }: Hole): string {
  const positions = `Positions ${from} to ${to} of log ${logId}`;
  return problem?.state === 'damaged'
    ? `${positions}: ${describeProblem(problem)}`
    : `${positions} are no longer in the repository.`;
}

export function toReadError(logId: LogId, holes: readonly Hole[]): PortError {
  const { key = `log ${logId}`, state } = holes[0]?.problem ?? {};
  return new PortError(state === 'damaged' ? 'corrupt' : 'notFound', {
    subject: `read ${key}`,
    message: `no intact object holds the positions ${ranges(union(holes))}`,
  });
}
