/** Parses the durations, sizes, rates and lists that people type. */

export const SECOND_MS = 1_000;
export const HOUR_MS = 3_600_000;
export const DAY_MS = 86_400_000;
export const MIB = 2 ** 20;

type Units = readonly (readonly [spelling: RegExp, value: number])[];

const TIME_UNITS: Units = [
  [/^(ms|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, SECOND_MS],
  // A capital M often means months, so it is not accepted for minutes.
  [/^(m|[Mm]ins?|[Mm]inutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, DAY_MS],
  [/^(w|weeks?)$/i, 7 * DAY_MS],
  [/^(y|yrs?|years?)$/i, 365 * DAY_MS],
];

/** As in coreutils, `MB` is decimal, and `M` and `MiB` are binary. */
const SIZE_UNITS: Units = [
  [/^(b|bytes?)$/i, 1],
  ...['k', 'm', 'g', 't'].flatMap(
    (prefix, index): Units => [
      [new RegExp(`^${prefix}b$`, 'i'), 1_000 ** (index + 1)],
      [new RegExp(`^${prefix}(ib?)?$`, 'i'), 1_024 ** (index + 1)],
    ],
  ),
];

const TERM = /(\d+(?:\.\d+)?) ?([a-z]+)(?:, (?=\d)|\s*)/giy;

/**
 * Parses `90s`, `1.5h`, `1h30m` or `2 weeks` into milliseconds. A bare whole number is valid only with
 * `bareMs`.
 */
export function parseDuration(text: string, bareMs?: number): number | undefined {
  return parseQuantity(text.trim(), TIME_UNITS, bareMs);
}

/** Parses `512KiB`, `50MB` or `1.5G` into bytes. A bare whole number counts units of `bareBytes`. */
export function parseSize(text: string, bareBytes: number): number | undefined {
  return parseQuantity(text.trim(), SIZE_UNITS, bareBytes);
}

/**
 * Parses `50MB/s`, `50MBps` or `1 GB per hour` into bytes per `perMs`. A size without a period already
 * counts per `perMs`.
 */
export function parseRate(text: string, bareBytes: number, perMs: number): number | undefined {
  const [, size, period] = /^(.+?[a-z])(?: ?\/ ?| per |(?<=B)p)([a-z]+)$/i.exec(text.trim()) ?? [];
  if (size === undefined) return parseSize(text, bareBytes);
  // In a rate, `Mb` and `mbps` mean megabits. Reading them as megabytes would allow eight times as much.
  if (/[KMGT]b$/.test(size) || /bps$/.test(text.trim())) return undefined;
  const bytes = parseSize(size, bareBytes);
  const periodMs = parseDuration(`1${period}`);
  return bytes === undefined || periodMs === undefined ? undefined : toWhole((bytes * perMs) / periodMs);
}

/** Splits at commas, and ignores the spaces around the items, as well as empty items. */
export function splitList(text: string): string[] {
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}

function parseQuantity(text: string, units: Units, bare = Number.NaN): number | undefined {
  return toWhole(/^\d+$/.test(text) ? Number(text) * bare : sumTerms(text, units));
}

function toWhole(total: number): number | undefined {
  // Zero turns some checks off, so a small value must not be rounded to it.
  const rounded = total > 0 ? Math.max(1, Math.round(total)) : total;
  return Number.isSafeInteger(rounded) ? rounded : undefined;
}

/** Returns `NaN` unless the whole text consists of numbers with known units. */
function sumTerms(text: string, units: Units): number {
  if (text === '' || text.replace(TERM, '') !== '') return Number.NaN;
  let total = 0;
  for (const [, count, unit = ''] of text.matchAll(TERM))
    total += Number(count) * (units.find(([spelling]) => spelling.test(unit))?.[1] ?? Number.NaN);
  return total;
}

/** The age of a timestamp, which another machine's clock may have put in the future. */
export function secondsSince(at: number, now: number): number {
  return Math.max(0, Math.round((now - at) / 1_000));
}

/** Whether a timestamp is further ahead than the usual difference between two clocks explains. */
export function isInFuture(at: number, now: number): boolean {
  return at - now > 60_000;
}
