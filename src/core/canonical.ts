import { createHash, hash } from 'node:crypto';
import { ascending } from './compare.ts';

/**
 * Canonical JSON: keys sorted by code unit, no white space, positions (bigint) as decimal strings, `undefined`
 * members left out. Two values have the same bytes iff they are the same value, so digests can be compared.
 */
export function canonicalJson(value: unknown): string {
  if (typeof value === 'string') return quoted(value);
  if (typeof value === 'bigint') return `"${value}"`;
  if (typeof value === 'number' && !Number.isSafeInteger(value))
    throw new Error(`not canonical: ${value} is not a safe integer`);
  if (value === null || typeof value !== 'object') return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  const before = textsOfParts.get(value);
  if (before !== undefined) return before;
  // Joined, not added up: a text that is kept would keep every piece of itself.
  const members: string[] = [];
  for (const key of Object.keys(value).sort()) {
    const member = (value as Record<string, unknown>)[key];
    if (member !== undefined) members.push(`${quoted(key)}:${canonicalJson(member)}`);
  }
  return `{${members.join(',')}}`;
}

/** See `digestsOnce`. */
const textsOfParts = new WeakMap<object, string>();

/** Printable ASCII without quote and backslash: nearly every text, and quicker to test than to escape. */
const NEEDS_NO_ESCAPE = /^[ !#-[\]-~]*$/;

function quoted(text: string): string {
  return NEEDS_NO_ESCAPE.test(text) ? `"${text}"` : JSON.stringify(text);
}

/** Lower-case hex SHA-256 of bytes, or of a string's UTF-8. */
export function sha256(data: string | Uint8Array): string {
  return hash('sha256', data);
}

/** Digest of a value: SHA-256 of its canonical JSON, which need not fit into one string. */
export function digestOf(value: unknown): string {
  let text = '';
  let hashing: ReturnType<typeof createHash> | undefined;
  for (const piece of canonicalPieces(value)) {
    text += piece;
    if (text.length < HASHED_AT_ONCE) continue;
    hashing = (hashing ?? createHash('sha256')).update(text);
    text = '';
  }
  return hashing === undefined ? sha256(text) : hashing.update(text).digest('hex');
}

/** Characters. A call for every small piece would cost more than its hash. */
const HASHED_AT_ONCE = 1 << 20;

/** Canonical JSON, cut between the elements of an object's arrays: a plan has one for each log. */
function* canonicalPieces(value: unknown): Iterable<string> {
  if (value === null || typeof value !== 'object' || Array.isArray(value)) return yield canonicalJson(value);
  let before = '{';
  for (const [key, member] of Object.entries(value).sort(([a], [b]) => ascending(a, b))) {
    if (member === undefined) continue;
    yield `${before}${JSON.stringify(key)}:`;
    before = ',';
    if (Array.isArray(member)) yield* canonicalElements(member);
    else yield canonicalJson(member);
  }
  yield before === '{' ? '{}' : '}';
}

function* canonicalElements(elements: readonly unknown[]): Iterable<string> {
  yield '[';
  for (const [index, element] of elements.entries())
    yield `${index === 0 ? '' : ','}${canonicalJson(element)}`;
  yield ']';
}

/**
 * The digest of a value that never changes, computed once for each object: chains are compared at every step. `parts`
 * are shared between values, as segments are between versions of a chain, and their texts are kept.
 * `know` takes a digest that was shown otherwise: by the canonical bytes that the value was decoded from.
 */
export function digestsOnce<T extends object>(parts: (value: T) => readonly object[] = () => []) {
  const digests = new WeakMap<T, string>();
  const of = (value: T): string => {
    const before = digests.get(value);
    if (before !== undefined) return before;
    for (const part of parts(value)) textsOfParts.set(part, canonicalJson(part));
    const digest = sha256(canonicalJson(value));
    digests.set(value, digest);
    return digest;
  };
  const know = (value: T, digest: string): void => {
    digests.set(value, digest);
  };
  return { of, know };
}
