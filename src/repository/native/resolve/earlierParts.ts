import type { DataObject } from '../../../core/archive.ts';
import { largest, smallest } from '../../../core/compare.ts';
import type { Position } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { LogletRef } from '../location.ts';
import type { Need } from './needs.ts';
import type { Resolver } from './resolver.ts';

const NEEDS_AT_A_TIME = 8;

/**
 * Finds the first position whose objects a read from `start` may use. The resolver assembles a lost or damaged object only
 * as a whole, so it needs the earlier parts of one that begins before `start`. An object is downloaded only if it has such parts.
 */
export async function findFirstUsed(
  resolver: Resolver,
  { logId, logletId }: LogletRef,
  start: Position,
  needs: readonly Need[],
): Promise<Position> {
  const { objects } = (await resolver.listLog(logId)).get(logletId);
  const hasEarlierPart = (outer: DataObject): boolean =>
    start < outer.to && objects.some(({ to }) => outer.from < to && to <= start);
  const resolutions = await TaskPool.each(needs, NEEDS_AT_A_TIME, (need) => {
    const from = largest(need.from, start);
    return resolver.resolve({ ...need, from, to: from + 1n });
  });
  const unusable = resolutions.flatMap(({ lost }) => lost).filter(hasEarlierPart);
  for (const object of objects.filter(hasEarlierPart))
    if (!(await resolver.archive.isIntact(logId, logletId, object))) unusable.push(object);
  return unusable.map(({ from }) => from).reduce(smallest, start);
}
