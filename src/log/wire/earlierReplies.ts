import { spanAt, union } from '../../core/archive.ts';

/** Reads the records and replies of a 0.1.0 LogServer. */

/**
 * Release 0.1.0 listed damaged entries as single positions. Converts such a list to the JSON form of spans,
 * and returns any other value unchanged.
 */
export function upgradePositions(list: unknown): unknown {
  const isPosition = (one: unknown): one is string => typeof one === 'string' && /^\d{1,19}$/.test(one);
  if (!Array.isArray(list) || !list.every(isPosition)) return list;
  const spans = union(list.map((position) => spanAt(BigInt(position))));
  return spans.map(({ from, to }) => ({ from: String(from), to: String(to) }));
}

/**
 * Rewrites every `corrupt` list in a JSON text to the current form. Almost no text has such a list, so the
 * text is searched before it is parsed.
 */
export function upgradeDamageLists(text: string): string {
  if (!text.includes('"corrupt":["')) return text;
  return JSON.stringify(
    JSON.parse(text, (key, value) => (key === 'corrupt' ? upgradePositions(value) : value)),
  );
}

/**
 * Whether an error reply means that the server is too old for a call, or for one of its parameters. Such a
 * call had no effect.
 */
export function isUnsupportedCall(
  status: number,
  { code, message }: { code: string; message: string },
): boolean {
  return (status === 404 && code === 'NOT_FOUND') || (status === 400 && message.includes('Unrecognized key'));
}
