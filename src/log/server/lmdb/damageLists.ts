import { spanAt, union } from '../../../core/archive.ts';
import { parseJson } from '../../../core/codec/json.ts';

/**
 * Parses the JSON of a store's record. Release 0.1.0 stored a copy's `corrupt` list as single positions, which
 * are converted to spans. Almost no record has such a list, so the text is searched first.
 */
export function parseRecordJson(text: string): unknown {
  if (!text.includes('"corrupt":["')) return parseJson(text);
  return parseJson(text, (key, value) => (key === 'corrupt' ? upgradePositions(value) : value));
}

/** Converts a list of positions to the JSON form of spans, and returns any other value unchanged. */
function upgradePositions(list: unknown): unknown {
  const isPosition = (one: unknown): one is string => typeof one === 'string' && /^\d{1,19}$/.test(one);
  if (!Array.isArray(list) || !list.every(isPosition)) return list;
  const spans = union(list.map((position) => spanAt(BigInt(position))));
  return spans.map(({ from, to }) => ({ from: String(from), to: String(to) }));
}
