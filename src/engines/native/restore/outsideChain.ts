import { positionsIn, type Span, union, without } from '../../../core/archive.ts';
import type { LogletId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { listOutsideChain } from '../../../core/native/outsideChain.ts';
import type { Reconstruction } from '../../../core/native/reconstruct/reconstruct.ts';
import { timeOfId } from '../../../core/native/restorePoint.ts';
import type { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { toNativeCut } from '../../../repository/native/resolve/open.ts';
import type { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { searchCuts } from './cuts.ts';
import { toSelector } from './doubts.ts';

/** Positions that the repository holds in loglets which the log's chain lacks. */
export interface HeldOutsideChain {
  readonly positions: readonly Span[];
  /** The value of `--to` that restores the most of them. Absent if no moment or restore point was found that has any. */
  readonly to?: string;
  /** The positions that `to` does not restore, if it lacks some. */
  readonly notInCut?: readonly Span[];
}

type HeldSpan = Span & { readonly logletId: LogletId };

/** Finds which of the `missing` positions are held outside the chain. `archive` is the stored one, not a view. */
export async function findHeldOutsideChain(
  archive: LogArchive,
  resolver: Resolver,
  { register: chain, rebuilt }: { readonly register: Chain; readonly rebuilt: Reconstruction },
  missing: readonly Span[],
): Promise<HeldOutsideChain | undefined> {
  if (missing.length === 0) return undefined;
  const { logId } = chain;
  const held: HeldSpan[] = [];
  for (const { logletId } of listOutsideChain(await archive.loglets(), rebuilt, chain.dismissed))
    for (const gap of missing) {
      const { pieces } = await resolver.resolve(await resolver.toCurrentNeed({ logId, logletId, ...gap }));
      held.push(...pieces.map(({ from, to }) => ({ logletId, from, to })));
    }
  if (held.length === 0) return undefined;
  return { positions: union(held), ...(await findBestCut(archive, chain, held)) };
}

/**
 * The cuts after a rebuild follow the rebuilt chain, so the search also starts at the times at which the chain may have
 * left the loglets out: the last rebuild, and the creation of the segments that follow their entries.
 */
async function findBestCut(
  { repository, clusterId }: LogArchive,
  { logId, generation, segments }: Chain,
  held: readonly HeldSpan[],
): Promise<Omit<HeldOutsideChain, 'positions'>> {
  const positions = union(held);
  const successors = positions.flatMap(({ to }) => segments.find(({ start }) => start >= to)?.logletId ?? []);
  let best: Omit<HeldOutsideChain, 'positions'> = {};
  for (const at of new Set([Infinity, ...[generation.recoveryId, ...successors].map(timeOfId)])) {
    const { cut } = await searchCuts(new RestorePoints(repository), clusterId, at);
    if (cut === undefined) continue;
    const { logs } = cut.moment === undefined ? cut : toNativeCut(clusterId, cut.moment);
    const inCut = logs.find((one) => one.logId === logId)?.segments ?? [];
    const findLacking = (span: HeldSpan): Span[] =>
      without(
        span,
        inCut.filter(({ logletId }) => logletId === span.logletId),
      );
    const notInCut = union(held.flatMap(findLacking));
    if (notInCut.length === 0) return { to: toSelector(cut) };
    if (positionsIn(notInCut) < positionsIn(best.notInCut ?? positions))
      best = { to: toSelector(cut), notInCut };
  }
  return best;
}
