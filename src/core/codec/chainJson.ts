import { quoted } from '../jsonPieces.ts';
import type { Chain } from '../native/chain.ts';
import { toJson } from './common.ts';

/** The texts of a longer chain would take too much memory. */
const CACHED_SEGMENTS = 4_096;
const texts = new WeakMap<object, string>();

/** Returns the same text as `toJson`, but serializes only once the parts that successive versions share. */
export function toJsonWithChain<T extends { readonly chain: Chain }>(value: T): string {
  const { chain } = value;
  if (chain.segments.length > CACHED_SEGMENTS) return toJson(value);
  const segments = `[${chain.segments.map(toText).join(',')}]`;
  return withMemberText(value, 'chain', withMemberText(chain, 'segments', segments));
}

function toText(part: unknown): string {
  if (typeof part === 'bigint') return `"${part}"`;
  if (part === null || typeof part !== 'object') return JSON.stringify(part);
  const known = texts.get(part);
  if (known !== undefined) return known;
  const text = toJson(part);
  texts.set(part, text);
  return text;
}

function withMemberText(object: object, name: string, text: string): string {
  const members = Object.entries(object)
    .filter(([, member]) => member !== undefined)
    .map(([key, member]) => `${quoted(key)}:${key === name ? text : toText(member)}`);
  return `{${members.join(',')}}`;
}
