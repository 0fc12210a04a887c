import { type RebuiltSet, rebuildSet, verdictOfSet } from '../../../../src/core/restate/rebuildSet.ts';
import type { SetEvidence } from '../../../../src/core/restate/setEvidence.ts';
import { CHAINS, NODES, PARTITIONS, SCHEMA, type Segment } from '../../../../src/core/restate/values.ts';
import { evidence } from '../../../support/restate/evidence.ts';

/** The versions of a set that was `found`, as a live node caches them. */
export const CACHED = { [NODES]: 7, [CHAINS]: 7, [PARTITIONS]: 1, [SCHEMA]: 3 };

/** The mark in a chain that the log ends here. */
export function seal(index: number, base: bigint): Segment {
  return { kind: 'sealed', index, base, permanent: false };
}

/** A set with its verdict, and with all that it says of itself and of its logs. */
export function judged(set: RebuiltSet) {
  const problems = [...set.problems, ...set.logs.flatMap((log) => log.problems)];
  return {
    ...set,
    register: (key: string) => set.registers.find((one) => one.key === key),
    verdict: verdictOfSet(set),
    says: problems.map(({ message }) => message).join('\n'),
  };
}

export function rebuilt(given: Partial<SetEvidence>) {
  return judged(rebuildSet(evidence(given)));
}

/** `2@11..16`: segment 2, from LSN 11 to before 16. */
export function boundsIn({ logs: [log] }: RebuiltSet): string[] {
  return (log?.segments ?? []).map(({ segment, end }) => `${segment.index}@${segment.base}..${end ?? ''}`);
}
