import { parseJson } from '../../codec/json.ts';
import { UNPRINTABLE } from '../../printable.ts';
import { type ObjectId, toObjectId } from './objectState.ts';

/** Prints the names that an application's users have chosen so that they cannot act on a terminal, and reads them back. */

const ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** A text must not contain the markup of an advised command either, to which the output adds flags. */
const ESCAPED = new RegExp(`${UNPRINTABLE.source}|\`(?=vlog-dr )|\\$(?= vlog-dr )`, 'gu');

export function escapeText(text: string): string {
  return text.replace(
    ESCAPED,
    (one) => ESCAPES[one] ?? `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** The inverse of `escapeText`. */
function unescapeText(text: string): string {
  return text.replace(/\\(?:[nrt]|u[0-9a-f]{4})/g, (escaped) => String(parseJson(`"${escaped}"`)));
}

/** The name of an object in a table. Unlike its label, it keeps letters of any script readable. */
export function formatObject({ key, scope }: ObjectId): string {
  return `${escapeText(key) || '""'}${scope === undefined ? '' : ` (scope ${escapeText(scope)})`}`;
}

/** The inverse of `formatObject`. */
export function parseObject(text: string): ObjectId {
  const [, key = text, scope] = /^(.*) \(scope (.*)\)$/.exec(text) ?? [];
  return toObjectId(key === '""' ? '' : unescapeText(key), scope && unescapeText(scope));
}
