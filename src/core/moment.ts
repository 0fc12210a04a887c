import { usageError } from './errors.ts';
import { parseDuration, SECOND_MS } from './quantities.ts';

/**
 * A time as it was typed: either in milliseconds since 1970, or relative to a clock that the caller chooses.
 */
export type Moment = { readonly at: number } | { readonly agoMs: number };

export const MOMENT_FORMS =
  'a time with its date and zone such as 2026-03-01T14:05:00Z, a relative time such as "10 minutes ago", ' +
  'or seconds since 1970';

const DATED =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?) ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/i;

/**
 * A date without a zone is not accepted, because its meaning would depend on the settings of this machine.
 */
export function parseMoment(text: string): Moment | undefined {
  if (/^[1-9]\d{12}$/.test(text)) return { at: Number(text) };
  const [, seconds, fraction = ''] = /^@?([1-9]\d{9})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (seconds !== undefined)
    return { at: Number(seconds) * SECOND_MS + Number(fraction.padEnd(3, '0').slice(0, 3)) };
  const [, duration] = /^(.+) ago$/i.exec(text.trim()) ?? [];
  if (duration === undefined) return parseDated(text);
  const agoMs = parseDuration(duration.replace(/^an? /i, '1 '));
  return agoMs === undefined ? undefined : { agoMs };
}

function parseDated(text: string): Moment | undefined {
  const [, date, time, hours = '+00', minutes = '00'] = DATED.exec(text) ?? [];
  if (date === undefined) return undefined;
  const at = Date.parse(`${date}T${time}${hours}:${minutes}`);
  // JavaScript would turn 30 February into a day in March.
  return !Number.isNaN(at) && new Date(date).toISOString().startsWith(date) ? { at } : undefined;
}

/** No time is earlier than 1970. */
export function resolveMoment(moment: Moment, now: number): number {
  return 'at' in moment ? moment.at : Math.max(0, now - moment.agoMs);
}

/**
 * Returns `undefined` if the text names a restore point. No name or id of a point looks like a time. A
 * relative time must have been made absolute before.
 */
export function parseTime(text: string): number | undefined {
  const moment = parseMoment(text);
  if (moment !== undefined && 'at' in moment) return moment.at;
  if (!looksLikeTime(text)) return undefined;
  throw usageError(`--to takes ${MOMENT_FORMS}, not ${JSON.stringify(text)}.`);
}

/** Formats a moment so that `--to` accepts it and restores exactly that moment. */
export function formatTime(at: number): string {
  return new Date(at).toISOString();
}

export function looksLikeTime(text: string): boolean {
  return /^\d{4}-|^\d\d?:|\s/.test(text);
}
