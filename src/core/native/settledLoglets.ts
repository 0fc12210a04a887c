import type { LogletId } from '../ids.ts';
import type { Chain } from './chain.ts';

/** The copies of this many segments cost little to read. */
export const RECENT_SEGMENTS = 64;

/**
 * Lists the loglets of a long chain that ended many segments ago, in the order of their ids. A search for
 * loglets outside the chain can skip them, so that a reconfiguration need not read their records.
 */
export function listSettledLoglets({ segments }: Chain): LogletId[] {
  return segments
    .slice(0, -RECENT_SEGMENTS)
    .map(({ logletId }) => logletId)
    .sort();
}
