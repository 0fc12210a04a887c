import {
  type RebuiltSet,
  rebuildSet,
  verdictOfSet,
} from '../../../../src/core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { CHAINS, NODES, PARTITIONS, SCHEMA, type Segment } from '../../../../src/core/restate/values.ts';
import { evidence } from '../../../support/restate/evidence.ts';

/** The register versions that a live node caches for a set made by `found`. */
export const CACHED = { [NODES]: 7, [CHAINS]: 7, [PARTITIONS]: 1, [SCHEMA]: 3 };

/** The marker in a chain that ends the log at `base`. */
export function seal(index: number, base: bigint): Segment {
  return { kind: 'sealed', index, base, permanent: false };
}

/** Adds the set's verdict, a register lookup, and the problem messages of the set and its logs. */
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

/** Formats the segments of the first log. `2@11..16` is segment 2, from LSN 11 up to but excluding 16. */
export function boundsIn({ logs: [log] }: RebuiltSet): string[] {
  return (log?.segments ?? []).map(({ segment, end }) => `${segment.index}@${segment.base}..${end ?? ''}`);
}
