import { explainZone, parseDate } from './dates.ts';
import { type DrError, usageError } from './errors.ts';
import { DAY_MS, parseDuration, SECOND_MS } from './quantities.ts';
import { durationText } from './text.ts';

/**
 * A time as it was typed: either in milliseconds since 1970, or relative to a clock that the caller chooses.
 */
export type Moment = { readonly at: number } | { readonly agoMs: number };

export const MOMENT_FORMS =
  'a time with its date and zone such as 2026-03-01T14:05:00Z, a relative time such as "10 minutes ago", ' +
  'or seconds since 1970';

/** As in `date -d`, `yesterday` is 24 hours ago. */
const WORDS = new Map([
  ['now', 0],
  ['yesterday', DAY_MS],
]);

export function parseMoment(typed: string): Moment | undefined {
  const text = typed.trim();
  if (/^[1-9]\d{12}$/.test(text)) return { at: Number(text) };
  const [, seconds, fraction = ''] = /^@?([1-9]\d{9})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (seconds !== undefined)
    return { at: Number(seconds) * SECOND_MS + Number(fraction.padEnd(3, '0').slice(0, 3)) };
  const at = parseDate(text);
  if (at !== undefined) return { at };
  const [, duration = ''] = /^(.+) ago$/i.exec(text) ?? [];
  const agoMs = WORDS.get(text.toLowerCase()) ?? parseDuration(duration.replace(/^an? /i, '1 '));
  return agoMs === undefined ? undefined : { agoMs };
}

/** Earlier releases allowed these words as names of restore points. */
export function isTimeWord(text: string): boolean {
  return WORDS.has(text.toLowerCase());
}

/** No time is earlier than 1970. */
export function resolveMoment(moment: Moment, now: number): number {
  return 'at' in moment ? moment.at : Math.max(0, now - moment.agoMs);
}

/**
 * Returns `undefined` if the text names a restore point. No name or id of a point looks like an absolute
 * time. A relative time must have been made absolute before.
 */
export function parseTime(text: string): number | undefined {
  const moment = parseMoment(text);
  if (moment !== undefined && 'at' in moment) return moment.at;
  if (!looksLikeTime(text)) return undefined;
  throw notAMoment('--to', text);
}

/** The parsed value of `restore --to`. `at` is the latest time that may be restored. */
export type Selector =
  | { readonly kind: 'latest' | 'time'; readonly text: string; readonly at: number }
  | { readonly kind: 'point'; readonly text: string };

export const LATEST: Selector = { kind: 'latest', text: 'latest', at: Infinity };

/** A relative time must have been made absolute before. */
export function parseSelector(text: string): Selector {
  if (text === LATEST.text) return LATEST;
  const at = parseTime(text);
  return at === undefined ? { kind: 'point', text } : { kind: 'time', text, at };
}

export function notAMoment(flag: string, text: string): DrError {
  const problem = `${flag} takes a restore point or ${MOMENT_FORMS}, not ${JSON.stringify(text)}.`;
  return usageError(`${problem} ${explainZone(text) ?? ''}`.trimEnd());
}

/** Formats a moment so that `--to` accepts it and restores exactly that moment. */
export function formatTime(at: number): string {
  return new Date(at).toISOString();
}

export function looksLikeTime(text: string): boolean {
  return /^\d{4}-|^\d\d?:|\s/.test(text);
}

/** Lists the times between ranges of moments, which must be ascending. */
export function listGaps(
  ranges: readonly { readonly from: number; readonly until: number }[],
): { from: number; to: number }[] {
  const gaps = ranges.slice(1).map(({ from }, index) => ({ from: ranges[index]?.until ?? from, to: from }));
  return gaps.filter(({ from, to }) => from < to);
}

export function describeGap({ from, to }: { readonly from: number; readonly to: number }): string {
  return `GAP: no moment between ${formatTime(from)} and ${formatTime(to)} (${durationText(to - from)}).`;
}
