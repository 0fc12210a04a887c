import type { BackedUpLoglet } from '../evidence.ts';
import type { Chain } from './chain.ts';
import type { Reconstruction } from './reconstruct/reconstruct.ts';

/**
 * Lists the loglets of a log that have entries in the repository, and that continued its chain but have no place in it.
 * That happens if the chain was rebuilt after its newest snapshots were lost. `restore LOG` cannot read them, but a
 * restore to a moment can, so nothing may present their positions as lost.
 *
 * A rebuild extends the last segment over such entries, and records that as a loss. Any other loglet outside the chain
 * is a side of a fork, whose entries are not the missing ones.
 */
export function listOutsideChain(
  backedUp: readonly BackedUpLoglet[],
  { logId, trimPoint, branching, end, beyondEnd }: Reconstruction,
  dismissed: Chain['dismissed'] = [],
): BackedUpLoglet[] {
  const { path, otherSides, abandoned } = branching;
  const known = new Set([...path.map(({ logletId }) => logletId), ...dismissed]);
  const indexes = new Map([...otherSides, ...abandoned].map(({ logletId, index }) => [logletId, index]));
  const continuesChain = ({ logletId, to }: BackedUpLoglet): boolean => {
    const extended = path.findLast(({ start }) => start < to);
    if (extended === undefined || (indexes.get(logletId) ?? Infinity) <= extended.index) return false;
    const planned = extended.logletId === end?.tip.logletId ? beyondEnd.continueAt : undefined;
    return to <= (planned ?? extended.segment?.loss?.from ?? 0n);
  };
  return backedUp.filter(
    (one) => one.logId === logId && one.to > trimPoint && !known.has(one.logletId) && continuesChain(one),
  );
}
