import { z } from 'zod';
import { UNTIL_FIRST_PROBLEM } from './common.ts';

/**
 * Caches the values of recently used keys, up to twice the requested number of keys or of characters in them.
 * The older half is evicted at once, because tracking the single oldest key would cost more than it saves.
 */
class Remembered<T extends object> {
  readonly #keys: number;
  readonly #chars: number;
  #recentChars = 0;
  #recent = new Map<string, T>();
  #before = new Map<string, T>();

  constructor(keys: number, chars = Number.POSITIVE_INFINITY) {
    this.#keys = keys;
    this.#chars = chars;
  }

  get(key: string): T | undefined {
    const value = this.#recent.get(key);
    if (value !== undefined) return value;
    const before = this.#before.get(key);
    if (before !== undefined) this.set(key, before);
    return before;
  }

  set(key: string, value: T): void {
    if (!this.#recent.has(key)) {
      if (this.#recent.size >= this.#keys || this.#recentChars >= this.#chars) {
        this.#before = this.#recent;
        this.#recent = new Map();
        this.#recentChars = 0;
      }
      this.#recentChars += key.length;
    }
    this.#recent.set(key, value);
  }
}

/**
 * Compiling a schema takes as long as this many parses. Waiting for that many uses spares short commands the
 * cost.
 */
const USES_BEFORE_COMPILING = 256;
const inUse = new WeakMap<z.ZodType, { uses: number; schema: z.ZodType }>();

/**
 * Returns the schema to parse with. A frequently used schema is replaced by its compiled form, which is
 * several times as fast. A caller that parses a large value can count it as several `uses`.
 */
export function compiled<T>(schema: z.ZodType<T>, uses = 1): z.ZodType<T> {
  const used = inUse.get(schema) ?? { uses: 0, schema };
  if (used.uses >= USES_BEFORE_COMPILING) return used.schema as z.ZodType<T>;
  inUse.set(schema, used);
  used.uses += uses;
  if (used.uses >= USES_BEFORE_COMPILING) used.schema = z.compile(schema);
  return used.schema as z.ZodType<T>;
}

/** The cache size. Distinct parts are few: there is one for each placement that was ever used. */
const PARTS = 1_024;
/**
 * The number of parts that are compared first. A comparison usually fails early, so it is cheaper than a
 * look-up.
 */
const RECENT_PARTS = 8;
/**
 * The length of the longest cached part, in characters. A thousand longer parts would use too much memory.
 */
const LONGEST_PART = 16 * 1024;

/**
 * Wraps the schema of a value that recurs inside other values. Each distinct value is validated once and then
 * shared, so callers must not modify it.
 */
export function shared<T extends object>(schema: z.ZodType<T>): z.ZodType<T> {
  const known = new Remembered<T>(PARTS);
  const recent: T[] = [];
  return z.unknown().transform((json, context): T => {
    for (const value of recent) if (says(json, value)) return value;
    const text = textOf(json);
    const before = known.get(text);
    if (before !== undefined) {
      recent.unshift(before);
      recent.length = Math.min(recent.length, RECENT_PARTS);
      return before;
    }
    return checked(schema, json, context, (value) => {
      if (text.length <= LONGEST_PART) known.set(text, value);
    });
  });
}

/**
 * The input is not validated yet. A value that is nested too deeply to serialize yields an empty text, and
 * the schema then rejects it.
 */
function textOf(json: unknown): string {
  try {
    return JSON.stringify(json) ?? '';
  } catch {
    return '';
  }
}

/**
 * Like `shared`, but caches the given number of loglets by id. Comparing two values is cheaper than
 * serializing one.
 */
export function sharedById<T extends object>(schema: z.ZodType<T>, loglets: number): z.ZodType<T> {
  const known = new Remembered<T>(loglets);
  return z.unknown().transform((json, context): T => {
    const id = idOf(json);
    const before = known.get(id);
    if (before !== undefined && says(json, before)) return before;
    return checked(schema, json, context, (value) => known.set(id, value));
  });
}

function idOf(json: unknown): string {
  const id = json !== null && typeof json === 'object' && 'logletId' in json ? json.logletId : undefined;
  return typeof id === 'string' ? id : '';
}

function checked<T>(
  schema: z.ZodType<T>,
  json: unknown,
  context: z.core.$RefinementCtx,
  keep: (value: T) => void,
): T {
  const found = compiled(schema).safeParse(json, UNTIL_FIRST_PROBLEM);
  if (found.success) {
    keep(found.data);
    return found.data;
  }
  for (const issue of found.error.issues)
    context.issues.push({ ...issue, input: json } as z.core.$ZodRawIssue);
  return z.NEVER;
}

/**
 * Reports whether the JSON would decode to this value. Wire schemas only convert positions from strings to
 * bigints.
 */
export function says(json: unknown, value: unknown): boolean {
  if (typeof value === 'bigint') return json === String(value);
  if (value === null || typeof value !== 'object') return json === value;
  if (Array.isArray(value)) {
    if (!Array.isArray(json) || json.length !== value.length) return false;
    for (let at = 0; at < value.length; at += 1) if (!says(json[at], value[at])) return false;
    return true;
  }
  if (json === null || typeof json !== 'object' || Array.isArray(json)) return false;
  let members = 0;
  for (const key in value) {
    if (!says((json as Members)[key], (value as Members)[key])) return false;
    members += 1;
  }
  return members === Object.keys(json).length;
}

/** Compares two decoded values. It knows only plain data, which makes it faster than `isDeepStrictEqual`. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (a === null || b === null || typeof a !== 'object' || typeof b !== 'object') return false;
  if (Array.isArray(a) || Array.isArray(b))
    return (
      Array.isArray(a) &&
      Array.isArray(b) &&
      a.length === b.length &&
      a.every((one, at) => isEqual(one, b[at]))
    );
  const keys = Object.keys(a);
  return (
    keys.length === Object.keys(b).length &&
    keys.every((key) => key in b && isEqual((a as Members)[key], (b as Members)[key]))
  );
}

type Members = Readonly<Record<string, unknown>>;

/** A recovery works on hundreds of logs at a time, so their texts alternate. */
const REMEMBERED = 2_048;
/** Long texts are limited by their total length instead. */
const LONGEST_TEXTS_REMEMBERED = 16;
/**
 * The length of the longest cached text, in characters. For longer texts, the time saved is not worth the
 * memory.
 */
const LONGEST = 256 * 1024;

/**
 * Caches the values of recently decoded texts. This is safe because the same text always decodes to the same
 * immutable value. Texts repeat often: a register is read several times between changes, and the stores of a
 * nodeset send the same reply.
 */
export class SameText<T extends object> {
  readonly #values: Remembered<T>;
  readonly #longest: number;

  constructor({ texts = REMEMBERED, longest = LONGEST } = {}) {
    this.#values = new Remembered<T>(texts, LONGEST_TEXTS_REMEMBERED * longest);
    this.#longest = longest;
  }

  /** Errors thrown by `decode` are not cached. */
  take(text: string, decode: () => T): T {
    const before = this.#values.get(text);
    if (before !== undefined) return before;
    const value = decode();
    if (text.length <= this.#longest) this.#values.set(text, value);
    return value;
  }
}
