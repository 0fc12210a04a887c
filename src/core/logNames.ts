import { ascending } from './compare.ts';

/**
 * Compares names in natural order: 1, 2, 10, and `orders-2` before `orders-10`. The order does not depend on
 * the locale.
 */
export function byName(a: string, b: string): number {
  const [ofA, ofB] = [splitName(a), splitName(b)];
  for (let index = 0; index < Math.min(ofA.length, ofB.length); index += 1) {
    const [one = '', other = ''] = [ofA[index], ofB[index]];
    if (one === other) continue;
    const isCounted = /^\d/.test(one) && /^\d/.test(other);
    const difference = isCounted ? ascending(BigInt(one), BigInt(other)) : 0;
    return difference === 0 ? ascending(one, other) : difference;
  }
  return ofA.length - ofB.length;
}

function splitName(name: string): string[] {
  return name.match(/\d+|\D+/g) ?? [];
}

/** A list with more names and ranges than this is cut short and shown with a count. */
const MOST_PIECES = 8;

/**
 * Formats log names for a sentence: `log 7`; `logs 1–60`; `logs 1–3, 7 and orders`;
 * `214 logs (1, 3, 5, 7, 9, 11, 13, 15, …)`.
 */
export function logsText(logs: readonly string[]): string {
  const ids = [...new Set(logs)].sort(byName);
  const pieces = toRanges(ids);
  if (ids.length === 1) return `log ${ids[0]}`;
  if (pieces.length > MOST_PIECES)
    return `${ids.length} logs (${pieces.slice(0, MOST_PIECES).join(', ')}, …)`;
  return `logs ${listed(pieces)}`;
}

/** Joins names for a sentence, such as `s1, s2 and s3`. */
export function listed(names: readonly string[]): string {
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}

/** Capitalizes text for the start of a sentence. */
export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Collapses three or more consecutive numbers into a range. */
function toRanges(ids: readonly string[]): string[] {
  const runs: string[][] = [];
  for (const id of ids) {
    const run = runs.at(-1);
    const before = run?.at(-1);
    if (run !== undefined && before !== undefined && follows(before, id)) run.push(id);
    else runs.push([id]);
  }
  return runs.flatMap((run) => (run.length > 2 ? [`${run[0]}–${run.at(-1)}`] : run));
}

function follows(before: string, id: string): boolean {
  const isNumber = (text: string) => /^(0|[1-9]\d*)$/.test(text);
  return isNumber(before) && isNumber(id) && BigInt(id) === BigInt(before) + 1n;
}
