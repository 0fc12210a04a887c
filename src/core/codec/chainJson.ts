import type { Chain, Segment } from '../chain.ts';
import { quoted } from '../jsonPieces.ts';
import { toJson } from './common.ts';

/** The texts of a longer chain would take too much memory. */
const CACHED_SEGMENTS = 4_096;
const segmentTexts = new WeakMap<Segment, string>();

/** Returns the same text as `toJson`, but serializes only once the segments that successive versions share. */
export function toJsonWithChain<T extends { readonly chain: Chain }>(value: T): string {
  const { chain } = value;
  if (chain.segments.length > CACHED_SEGMENTS) return toJson(value);
  const segments = `[${chain.segments.map(toSegmentText).join(',')}]`;
  return withMemberText(value, 'chain', withMemberText(chain, 'segments', segments));
}

function toSegmentText(segment: Segment): string {
  const text = segmentTexts.get(segment) ?? toJson(segment);
  segmentTexts.set(segment, text);
  return text;
}

function withMemberText(object: object, name: string, text: string): string {
  const members = Object.entries(object)
    .filter(([, member]) => member !== undefined)
    .map(([key, member]) => `${quoted(key)}:${key === name ? text : toJson(member)}`);
  return `{${members.join(',')}}`;
}
