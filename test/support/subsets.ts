/** Returns every subset, starting with the empty one. Intended for sets of at most a dozen elements. */
export function subsetsOf<T>(all: readonly T[]): T[][] {
  return Array.from({ length: 2 ** all.length }, (_, bits) => all.filter((_, bit) => (bits >> bit) & 1));
}
