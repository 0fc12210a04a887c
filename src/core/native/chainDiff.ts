import { z } from 'zod';
import { canonicalJson } from '../canonical.ts';
import { describeDurability } from '../durability.ts';
import type { Chain, Segment } from './chain.ts';
import { describeGeneration, sameGeneration } from './generation.ts';

export const chainChangeSchema = z.object({
  change: z.enum([
    'generation',
    'trimPoint',
    'segmentAdded',
    'segmentRemoved',
    'segmentEnded',
    'segmentChanged',
    'storeRetired',
    'storeReturned',
    'rules',
    'snapshots',
    'frozen',
    'dismissed',
  ]),
  /** Index of the segment. */
  index: z.number().exactOptional(),
  message: z.string(),
});

export type ChainChange = z.output<typeof chainChangeSchema>;

/** Describes the changes from one chain of a log to another. Pure. */
export function diffChains(from: Chain, to: Chain): ChainChange[] {
  const changes: ChainChange[] = [];
  const add = (change: ChainChange['change'], message: string) => changes.push({ change, message });
  const [before, after] = [describeGeneration(from.generation), describeGeneration(to.generation)];
  if (!sameGeneration(from.generation, to.generation))
    add('generation', `A recovery changed the generation from ${before} to ${after}.`);
  const [was, is] = [from, to].map(({ segments }) => new Map(segments.map((one) => [one.index, one])));
  const indexes = new Set([...from.segments, ...to.segments].map(({ index }) => index).sort((a, b) => a - b));
  for (const index of indexes) changes.push(...segmentChange(index, was?.get(index), is?.get(index), to));
  if (from.trimPoint !== to.trimPoint)
    add('trimPoint', `The trim point moved from ${from.trimPoint} to ${to.trimPoint}.`);
  for (const store of to.retired)
    if (!from.retired.includes(store)) add('storeRetired', `Store ${store} was retired.`);
  for (const store of from.retired)
    if (!to.retired.includes(store)) add('storeReturned', `Store ${store} is no longer listed as retired.`);
  if (!same(from.nextRules, to.nextRules)) add('rules', 'The rules for the next loglet changed.');
  if (!same(from.snapshots, to.snapshots))
    add('snapshots', `The snapshot mode changed from ${from.snapshots.mode} to ${to.snapshots.mode}.`);
  if ((from.frozen ?? false) !== (to.frozen ?? false))
    add('frozen', `Trimming and garbage collection are ${to.frozen ? 'frozen' : 'allowed again'}.`);
  for (const loglet of to.dismissed ?? [])
    if (!from.dismissed?.includes(loglet))
      add('dismissed', `The entries of loglet ${loglet}, which is not in the chain, were dismissed.`);
  return changes;
}

function segmentChange(
  index: number,
  before: Segment | undefined,
  after: Segment | undefined,
  to: Chain,
): ChainChange[] {
  if (before === undefined && after !== undefined)
    return [{ change: 'segmentAdded', index, message: `Segment ${index} was added: ${describe(after)}.` }];
  if (before !== undefined && after === undefined) {
    const isTrimmed = before.end !== undefined && before.end <= to.trimPoint;
    const why = isTrimmed ? 'was removed by trimming' : 'is missing although it was not trimmed';
    return [{ change: 'segmentRemoved', index, message: `Segment ${index} ${why}: ${describe(before)}.` }];
  }
  if (before === undefined || after === undefined || same(before, after)) return [];
  const { end: _, ...rest } = after;
  if (before.end === undefined && after.end !== undefined && same(before, rest))
    return [{ change: 'segmentEnded', index, message: `Segment ${index} ends at ${after.end}.` }];
  const message = `Segment ${index} changed from ${describe(before)} to ${describe(after)}.`;
  return [{ change: 'segmentChanged', index, message }];
}

function describe({ logletId, start, end, nodeset, durability, loss, archive, copies }: Segment): string {
  const servers = nodeset.map(({ serverId }) => serverId).join(', ');
  const range = `[${start}, ${end ?? '…'})`;
  const lost = loss === undefined ? '' : `, loss accepted from ${loss.from}`;
  const retained = archive === undefined ? '' : ', read from the repository';
  const later =
    copies === undefined ? '' : `, later copies on ${copies.map((one) => one.serverId).join(', ')}`;
  return (
    `loglet ${logletId} ${range} on ${servers}, ${describeDurability(durability)}` +
    `${lost}${retained}${later}`
  );
}

function same(a: unknown, b: unknown): boolean {
  return canonicalJson(a) === canonicalJson(b);
}
