import { createHash, hash } from 'node:crypto';
import { type JsonStyle, jsonPieces, quoted, Shapes } from './jsonPieces.ts';

/**
 * Canonical JSON: keys sorted by code unit, no white space, positions (bigint) as decimal strings,
 * `undefined` members left out. Two values have the same bytes iff they are the same value, so digests can be
 * compared.
 */
export function canonicalJson(value: unknown): string {
  if (typeof value === 'string') return quoted(value);
  if (typeof value === 'bigint') return `"${value}"`;
  if (Number.isSafeInteger(value)) return `${value}`;
  if (typeof value === 'number') throw new Error(`not canonical: ${value} is not a safe integer`);
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  const before = textsOfParts.get(value);
  if (before !== undefined) return before;
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  // Use `join` rather than concatenation: a cached string built by concatenation would retain all of its
  // pieces.
  const members: string[] = [];
  for (const { key, label } of shapes.membersOf(value)) {
    const member = (value as Record<string, unknown>)[key];
    if (member !== undefined) members.push(label + canonicalJson(member));
  }
  return `{${members.join(',')}}`;
}

const textsOfParts = new WeakMap<object, string>();
const shapes = new Shapes(true, (key) => `${quoted(key)}:`);

/**
 * Returns the canonical JSON of an immutable object that many values share, and caches it for all of them.
 */
export function cachedJson(part: object): string {
  const known = textsOfParts.get(part);
  if (known !== undefined) return known;
  const text = canonicalJson(part);
  textsOfParts.set(part, text);
  return text;
}

/** Lower-case hex SHA-256 of bytes, or of a string's UTF-8. */
export function sha256(data: string | Uint8Array): string {
  return hash('sha256', data);
}

const CANONICAL: JsonStyle = { isSorted: true, indent: '', other: canonicalJson };

/** Returns the SHA-256 of a value's canonical JSON. The JSON may be too long for a single string. */
export function digestOf(value: unknown): string {
  const hashing = createHash('sha256');
  for (const piece of jsonPieces(value, CANONICAL)) hashing.update(piece);
  return hashing.digest('hex');
}

/**
 * Memoizes the digests of immutable objects, because chains are compared at every step. `parts` returns the
 * objects that values share, such as the segments of successive chain versions, and their canonical JSON is
 * cached. `know` records a digest that was already verified against the canonical bytes from which the value
 * was decoded.
 */
export function digestsOnce<T extends object>(parts: (value: T) => readonly object[] = () => []) {
  const digests = new WeakMap<T, string>();
  const of = (value: T): string => {
    const before = digests.get(value);
    if (before !== undefined) return before;
    for (const part of parts(value)) cachedJson(part);
    const digest = sha256(canonicalJson(value));
    digests.set(value, digest);
    return digest;
  };
  const know = (value: T, digest: string): void => {
    digests.set(value, digest);
  };
  return { of, know };
}
