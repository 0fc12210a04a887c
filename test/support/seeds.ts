/** Parses a selection of seeds, such as `1-20` or `3,7-9`. */
export function parseSeeds(text: string | undefined): number[] | undefined {
  const ranges = text?.split(',').map((range) => range.split('-').map(Number));
  return ranges?.flatMap(([from, to = from]) => Array.from({ length: to - from + 1 }, (_, n) => from + n));
}
