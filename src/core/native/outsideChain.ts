import type { BackedUpLoglet } from '../evidence.ts';
import type { Chain, Segment } from './chain.ts';

interface ChainOutline extends Pick<Chain, 'logId' | 'dismissed' | 'trimPoint'> {
  readonly segments: readonly Pick<Segment, 'logletId'>[];
}

/**
 * Lists the loglets of a log that have entries in the repository, but no place in its chain. That happens if the chain
 * was rebuilt after its newest snapshots were lost. `restore LOG` cannot read them, but a restore to a moment can, so
 * nothing may present their positions as lost.
 */
export function listOutsideChain(
  backedUp: readonly BackedUpLoglet[],
  { logId, segments, dismissed = [], trimPoint }: ChainOutline,
): BackedUpLoglet[] {
  const known = new Set([...segments.map(({ logletId }) => logletId), ...dismissed]);
  return backedUp.filter((one) => one.logId === logId && one.to > trimPoint && !known.has(one.logletId));
}
