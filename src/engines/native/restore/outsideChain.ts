import { type Span, union } from '../../../core/archive.ts';
import { omitUndefined } from '../../../core/compare.ts';
import type { LogletId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { listOutsideChain } from '../../../core/native/outsideChain.ts';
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
  /** The value of `--to` that restores them. Absent if no moment or restore point was found that has them. */
  readonly to?: string;
}

/** Finds which of the `missing` positions are held outside the chain. `archive` is the stored one, not a view. */
export async function findHeldOutsideChain(
  archive: LogArchive,
  resolver: Resolver,
  chain: Chain,
  missing: readonly Span[],
): Promise<HeldOutsideChain | undefined> {
  if (missing.length === 0) return undefined;
  const { logId } = chain;
  const held: (Span & { readonly logletId: LogletId })[] = [];
  for (const { logletId } of listOutsideChain(await archive.loglets(), chain))
    for (const gap of missing) {
      const { pieces } = await resolver.resolve(await resolver.toCurrentNeed({ logId, logletId, ...gap }));
      held.push(...pieces.map(({ from, to }) => ({ logletId, from, to })));
    }
  const last = held.toSorted((a, b) => (a.to < b.to ? -1 : 1)).at(-1);
  if (last === undefined) return undefined;
  return { positions: union(held), ...omitUndefined({ to: await findCutWith(archive, chain, last) }) };
}

/**
 * The cuts after a rebuild follow the rebuilt chain, so the search also starts at the times at which the chain may have
 * left the loglet out: the last rebuild, and the creation of the segment that follows the loglet's entries.
 */
async function findCutWith(
  { repository, clusterId }: LogArchive,
  { logId, generation, segments }: Chain,
  { logletId, to }: Span & { readonly logletId: LogletId },
): Promise<string | undefined> {
  const successor = segments.find(({ start }) => start >= to);
  const ids = [generation.recoveryId, ...(successor ? [successor.logletId] : [])];
  for (const at of [Infinity, ...ids.map(timeOfId)]) {
    const { cut } = await searchCuts(new RestorePoints(repository), clusterId, at);
    if (cut === undefined) continue;
    const { logs } = cut.moment === undefined ? cut : toNativeCut(clusterId, cut.moment);
    const log = logs.find((one) => one.logId === logId);
    if (log?.segments.some((segment) => segment.logletId === logletId)) return toSelector(cut);
  }
  return undefined;
}
