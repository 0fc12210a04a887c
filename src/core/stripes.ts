import { grouped } from './compare.ts';
import type { NodesetMember } from './durability.ts';

/**
 * Splits a nodeset into the groups of stores that hold the same positions. There is one group for each stripe if the
 * stripes have separate nodesets, and a single group for every other loglet.
 */
export function replicaGroups<M extends Pick<NodesetMember, 'stripe'>>(
  nodeset: readonly M[],
): (readonly M[])[] {
  if (nodeset[0]?.stripe === undefined) return [nodeset];
  return [...grouped(nodeset, ({ stripe }) => stripe)]
    .sort(([a], [b]) => a - b)
    .map(([, members]) => members);
}
