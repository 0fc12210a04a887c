import type { DataObject, Span } from '../../../core/archive.ts';
import { union } from '../../../core/archive.ts';
import { ascending } from '../../../core/compare.ts';
import { PortError } from '../../../core/errors.ts';
import type { LogId } from '../../../core/ids.ts';
import type { LogletLocation } from '../../../core/native/inheritance.ts';
import { ranges } from '../../../core/text.ts';
import type { ObjectProblem } from '../../checks/problem.ts';
import { describeProblem, toMissing } from '../../checks/problem.ts';
import type { Repository } from '../../repository.ts';
import { findOriginalKey } from '../inheritance/author.ts';
import { toPrefix } from '../inheritance/record.ts';
import type { SnapshotRef } from '../snapshots/format.ts';
import type { Piece } from './cover.ts';
import { Cover } from './cover.ts';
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

interface GapCauses extends Pick<Resolution, 'lost' | 'manifestProblem'> {
  /** The objects that a read has failed on, by key. */
  readonly unreadable: ReadonlyMap<string, ObjectProblem>;
}

/**
 * Divides gaps into holes, each with the object that is to blame for it. A missing inherited object is named by the key
 * under which it was stored, because the operator must put it back there. Damage is recorded under the heir's key.
 */
export async function explainGaps(
  repository: Repository,
  own: LogletLocation,
  gaps: readonly Span[],
  causes: GapCauses,
): Promise<Hole[]> {
  const hidden = new Set(repository.hiddenKeys?.());
  const holes: Hole[] = [];
  for (const hole of gaps.flatMap((gap) => explainGap(own, gap, causes))) {
    const { problem } = hole;
    const isGone = problem?.state === 'missing' && !hidden.has(problem.key);
    holes.push(
      isGone
        ? { ...hole, problem: { ...problem, key: await findOriginalKey(repository, problem.key) } }
        : hole,
    );
  }
  return holes;
}

function explainGap(
  own: LogletLocation,
  gap: Span,
  { manifestProblem, lost, unreadable }: GapCauses,
): Hole[] {
  const { logId } = own;
  const cover = new Cover(gap);
  cover.add(own, lost);
  const named = cover.pieces.map(({ from, to, key, object }) => {
    const held = `It held positions ${object.from} to ${object.to - 1n} of log ${logId}.`;
    return { from, to, problem: unreadable.get(key) ?? toMissing(key, held) };
  });
  const unnamed = cover.gaps.map((span) => {
    const absent = `No intact object holds position ${span.from} of log ${logId}.`;
    return { ...span, problem: manifestProblem ?? toMissing(toPrefix(own), absent) };
  });
  return [...named, ...unnamed].sort((a, b) => ascending(a.from, b.from));
}
