import type { RegisterSet, RegisterValue } from '../../../core/registerSet.ts';
import { listAnswered, type NodeEvidence } from '../../../core/restate/evidence.ts';

/**
 * Explains why the store is out of date, if nodes have cached newer registers than it holds. Such a store was
 * partly emptied or restored from an old copy. It still accepts writes, but refuses every change that a node
 * makes to those registers. Read `versions` after asking the nodes: they learn everything from the store, so
 * a current store is then never behind them.
 */
export function outdatedStore(
  versions: ReadonlyMap<string, number>,
  nodes: readonly NodeEvidence[],
): string | undefined {
  const caches = listAnswered(nodes).map((node) => node.caches);
  const older = [...mergeNewest(caches)].flatMap(([key, { version }]) => {
    const there = versions.get(key) ?? 0;
    if (there >= version) return [];
    const has = there === 0 ? `it has no ${key}` : `it has version ${there} of ${key}`;
    return [`${has}, but nodes have cached version ${version}`];
  });
  return older.length === 0 ? undefined : `it is out of date: ${older.join('; ')}`;
}

/**
 * Merges sets of registers, such as the caches of several nodes, by taking the highest version of each
 * register.
 */
export function mergeNewest(sets: readonly RegisterSet[]): RegisterSet {
  const newest = new Map<string, RegisterValue>();
  for (const [key, value] of sets.flatMap((set) => [...set]))
    if (value.version > (newest.get(key)?.version ?? 0)) newest.set(key, value);
  return newest;
}
