/** Reads dates in ISO 8601, and as `date`, `date -R` and `systemctl` print them in English. */

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

/**
 * The offsets of common zones from UTC, in hours. `CST` and `IST` are left out on purpose, because each is
 * widely used for zones that are hours apart.
 */
const ZONES = new Map(
  (
    [
      [-10, 'HST'],
      [-9, 'AKST'],
      [-8, 'PST AKDT'],
      [-7, 'MST PDT'],
      [-6, 'MDT'],
      [-5, 'EST CDT'],
      [-4, 'EDT'],
      [0, 'Z UTC GMT WET'],
      [1, 'CET BST WEST'],
      [2, 'EET CEST SAST'],
      [3, 'MSK EEST'],
      [8, 'HKT AWST'],
      [9, 'JST KST'],
      [10, 'AEST'],
      [11, 'AEDT'],
      [12, 'NZST'],
      [13, 'NZDT'],
    ] as const
  ).flatMap(([hours, zones]) => zones.split(' ').map((zone) => [zone, hours] as const)),
);

const WEEKDAY = `(?:(?<weekday>${WEEKDAYS.join('|')}),? )?`;
const MONTH = `(?<month>${MONTHS.join('|')})`;
const TIME = String.raw`(?<hour>\d\d?):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d{1,9}))?)?`;
const CLOCK = String.raw`${TIME}(?: (?<half>[AP]M))?(?: ?(?<zone>[A-Z]{1,5}|[+-]\d\d(?::?\d\d)?))?`;

const LAYOUTS = [
  // 2026-03-01T14:05:00Z, or Sun 2026-03-01 15:05:00 CET
  String.raw`(?<year>\d{4})-(?<month>\d\d)-(?<day>\d\d)[T ]${CLOCK}`,
  // Sun Mar 1 14:05:00 UTC 2026
  String.raw`${MONTH} (?<day>\d\d?) ${CLOCK} (?<year>\d{4})`,
  // Sun, 01 Mar 2026 14:05:00 +0000
  String.raw`(?<day>\d\d?) ${MONTH} (?<year>\d{4}) ${CLOCK}`,
].map((layout) => new RegExp(`^${WEEKDAY}${layout}$`, 'i'));

type Fields = Readonly<Record<string, string | undefined>>;

/**
 * Returns milliseconds since 1970. A date without a known zone is not accepted, because its meaning would
 * depend on the settings of this machine.
 */
export function parseDate(text: string): number | undefined {
  const fields = readFields(text);
  if (fields === undefined) return undefined;
  const local = toLocalTime(fields);
  const offsetMinutes = parseOffset(fields.zone ?? '');
  return local === undefined || offsetMinutes === undefined ? undefined : local - offsetMinutes * 60_000;
}

/** Returns a sentence if the text is a date whose zone is missing or unknown. */
export function explainZone(text: string): string | undefined {
  const fields = readFields(text);
  if (fields === undefined || parseOffset(fields.zone ?? '') !== undefined) return undefined;
  const problem =
    fields.zone === undefined
      ? 'It has no time zone'
      : `The time zone ${fields.zone} is ambiguous or unknown`;
  return `${problem}; write UTC or an offset such as +0530 after the time.`;
}

function readFields(text: string): Fields | undefined {
  const spaced = text.trim().replace(/\s+/g, ' ');
  return LAYOUTS.map((layout) => layout.exec(spaced)?.groups).find((fields) => fields !== undefined);
}

/** Reads the fields as if they were in UTC. Returns `undefined` if they contradict the calendar. */
function toLocalTime(fields: Fields): number | undefined {
  const { weekday, year, month = '', day = '', minute, second = '00', fraction = '0' } = fields;
  const monthNumber = MONTHS.indexOf(month.toLowerCase()) + 1 || Number(month);
  const date = `${year}-${twoDigits(monthNumber)}-${twoDigits(Number(day))}`;
  const at = Date.parse(`${date}T${twoDigits(toHourOfDay(fields))}:${minute}:${second}.${fraction}Z`);
  if (Number.isNaN(at)) return undefined;
  const midnight = new Date(date);
  // JavaScript would turn 30 February into a day in March.
  if (!midnight.toISOString().startsWith(date)) return undefined;
  // A wrong weekday means that only a part of the date was edited, so the intended day is unclear.
  return weekday === undefined || WEEKDAYS[midnight.getUTCDay()] === weekday.toLowerCase() ? at : undefined;
}

/** Returns `NaN` for a time such as 14:05 PM. */
function toHourOfDay({ hour, half }: Fields): number {
  const given = Number(hour);
  if (half === undefined) return given;
  if (given < 1 || given > 12) return Number.NaN;
  return (given % 12) + (half.toUpperCase() === 'PM' ? 12 : 0);
}

/** Returns the offset from UTC in minutes. */
function parseOffset(zone: string): number | undefined {
  const named = ZONES.get(zone.toUpperCase());
  if (named !== undefined) return named * 60;
  const [, sign, hours, minutes = '0'] = /^([+-])([01]\d|2[0-3]):?([0-5]\d)?$/.exec(zone) ?? [];
  return sign === undefined ? undefined : (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

function twoDigits(value: number): string {
  return String(value).padStart(2, '0');
}
