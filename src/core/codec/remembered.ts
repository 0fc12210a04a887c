import { z } from 'zod';
import { UNTIL_FIRST_PROBLEM } from './common.ts';

/**
 * The values of the last keys, at most twice as many as asked for. The older half is forgotten as a whole: to keep track of
 * which single one is the oldest would cost more than it saves.
 */
class Remembered<T extends object> {
  readonly #keys: number;
  #recent = new Map<string, T>();
  #before = new Map<string, T>();

  constructor(keys: number) {
    this.#keys = keys;
  }

  get(key: string): T | undefined {
    const value = this.#recent.get(key);
    if (value !== undefined) return value;
    const before = this.#before.get(key);
    if (before !== undefined) this.set(key, before);
    return before;
  }

  set(key: string, value: T): void {
    if (this.#recent.size >= this.#keys && !this.#recent.has(key)) {
      this.#before = this.#recent;
      this.#recent = new Map();
    }
    this.#recent.set(key, value);
  }
}

/** To compile a schema takes as long as this many uses of it: a short command compiles none. */
const USES_BEFORE_COMPILING = 64;
const inUse = new WeakMap<z.ZodType, { uses: number; schema: z.ZodType }>();

/** The schema to parse with: once it is used often, the same one as generated code, which is several times as fast. */
export function compiled<T>(schema: z.ZodType<T>): z.ZodType<T> {
  const used = inUse.get(schema) ?? { uses: 0, schema };
  if (used.uses === 0) inUse.set(schema, used);
  used.uses += 1;
  if (used.uses === USES_BEFORE_COMPILING) used.schema = z.compile(schema);
  return used.schema as z.ZodType<T>;
}

/** There are few: one for each way in which servers were ever chosen. */
const PARTS = 1_024;
/** Characters. A thousand longer ones would take too much memory. */
const LONGEST_PART = 16 * 1024;

/**
 * The same schema, for values that come again and again inside others: checked once, and then one value, which nobody may
 * change.
 */
export function shared<T extends object>(schema: z.ZodType<T>): z.ZodType<T> {
  const known = new Remembered<T>(PARTS);
  let last: T | undefined;
  return z.unknown().transform((json, context): T => {
    if (last !== undefined && says(json, last)) return last;
    const text = textOf(json);
    last = known.get(text);
    if (last !== undefined) return last;
    return checked(schema, json, context, (value) => {
      if (text.length <= LONGEST_PART) known.set(text, value);
    });
  });
}

/** Nobody has checked it yet. What is nested too deep to be written gets no text, and the schema refuses it. */
function textOf(json: unknown): string {
  try {
    return JSON.stringify(json) ?? '';
  } catch {
    return '';
  }
}

/** The same for so many loglets, kept by their ids: to compare two values costs less than to make a text of one. */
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

/** Whether this JSON would be decoded to this value: schemas of the wire change nothing but positions, into numbers. */
function says(json: unknown, value: unknown): boolean {
  if (typeof value === 'bigint') return json === String(value);
  if (value === null || typeof value !== 'object') return json === value;
  if (Array.isArray(value))
    return (
      Array.isArray(json) && json.length === value.length && value.every((one, at) => says(json[at], one))
    );
  if (json === null || typeof json !== 'object' || Array.isArray(json)) return false;
  let members = 0;
  for (const key in value) {
    if (!says((json as Members)[key], (value as Members)[key])) return false;
    members += 1;
  }
  return members === Object.keys(json).length;
}

type Members = Readonly<Record<string, unknown>>;

const REMEMBERED = 16;
/** Characters. To keep what longer texts decode to would take more memory than the time is worth. */
const LONGEST = 256 * 1024;

/**
 * The last values that texts were decoded to. The same text decodes to the same value, and values never change: a register is
 * read several times before it moves, and every store of a nodeset answers alike.
 */
export class SameText<T extends object> {
  readonly #values = new Remembered<T>(REMEMBERED);

  /** What `decode` throws is not remembered. */
  take(text: string, decode: () => T): T {
    const before = this.#values.get(text);
    if (before !== undefined) return before;
    const value = decode();
    if (text.length <= LONGEST) this.#values.set(text, value);
    return value;
  }
}
