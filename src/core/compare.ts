/**
 * `Math.max`, `Math.min` and `sort` do not handle bigints. Strings are compared by code unit, so the order is
 * the same in every locale.
 */
export function ascending<T extends bigint | string>(a: T, b: T): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function largest(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}

export function smallest(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}

/** Returns the smaller value, ignoring `undefined`. */
export function least(a: bigint | undefined, b: bigint | undefined): bigint | undefined {
  return a === undefined || b === undefined ? (a ?? b) : smallest(a, b);
}

/** Groups items by key and preserves their order. Items whose key is `undefined` are dropped. */
export function grouped<K, T>(all: Iterable<T>, keyOf: (one: T) => K | undefined): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const one of all) {
    const key = keyOf(one);
    if (key === undefined) continue;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [one]);
    else group.push(one);
  }
  return groups;
}

export function sumBy<T>(all: readonly T[], count: (one: T) => number): number {
  return all.reduce((sum, one) => sum + count(one), 0);
}

/**
 * A copy without the properties whose value is `undefined`, for types and formats in which they must be
 * absent.
 */
export function omitUndefined<const T extends object>(
  values: T,
): { [K in keyof T]?: Exclude<T[K], undefined> } {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as object;
}

/** Splits a list into consecutive groups of at most `size` items. */
export function chunked<T>(all: readonly T[], size: number): T[][] {
  const length = Math.ceil(all.length / size);
  return Array.from({ length }, (_, index) => all.slice(index * size, (index + 1) * size));
}

/**
 * Removes items from the front of a queue for as long as they fit in one batch. It always takes the first.
 */
export function takeBatch<T>(queue: T[], fits: (item: T, index: number) => boolean): T[] {
  const count = queue.findIndex((item, index) => !fits(item, index) && index > 0);
  return queue.splice(0, count < 0 ? queue.length : count);
}

/** Takes the first item of every queue, then the second of every queue, and so on. */
export function interleaved<T>(queues: readonly (readonly T[])[]): T[] {
  const longest = Math.max(0, ...queues.map((queue) => queue.length));
  return Array.from({ length: longest }, (_, row) => queues.flatMap((queue) => queue[row] ?? [])).flat();
}

/** Walks a graph. The result begins with `start`, and nearer nodes come first. */
export function listReachable<T>(start: T, listNext: (node: T) => readonly T[]): T[] {
  const found = new Set([start]);
  // A set's iterator also visits the elements that are added on the way.
  for (const node of found) for (const next of listNext(node)) found.add(next);
  return [...found];
}
