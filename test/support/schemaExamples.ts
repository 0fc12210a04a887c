import fc from 'fast-check';
import type { z } from 'zod';

/** At least two of these fit each kind of plain value that has no pattern of its own. */
const VALUES = [
  ...[1, 2, 3, 5, 1_000, 2_000, true, false, null, '1', '2'],
  ...['--accept-loss 1', '--accept-loss 2', 'http://a.test', 'http://b.test'],
  ...['2027-01-01T00:00:00.000Z', '2027-01-02T00:00:00.000Z'],
];

const cache = new WeakMap<z.ZodType, unknown[]>();

/**
 * Lists JSON values that a schema accepts. The first has every optional field, and an item in every list. Each
 * of the others differs from it in one place, and together they vary every place that the schema lets vary.
 */
export function listExamples(schema: z.ZodType, path = ''): unknown[] {
  const known = cache.get(schema);
  if (known !== undefined) return known;
  const composed = compose(schema, path);
  const examples =
    composed?.filter((value) => !schema.def.checks?.length || schema.safeParse(value).success) ??
    listPlainValues(schema);
  if (examples.length === 0) throw new Error(`There is no example for ${path}: add one to VALUES.`);
  cache.set(schema, examples);
  return examples;
}

function listPlainValues(schema: z.ZodType): unknown[] {
  const [pattern] = [schema, ...(schema.def.checks ?? [])].flatMap(({ _zod }) => _zod.def.pattern ?? []);
  const matching = pattern ? fc.sample(fc.stringMatching(pattern), { seed: 1, numRuns: 8 }) : [];
  const found: unknown[] = [];
  for (const value of new Set([...VALUES, ...matching]))
    if (found.length < 2 && schema.safeParse(value).success) found.push(value);
  return found;
}

function compose({ def }: z.ZodType, path: string): unknown[] | undefined {
  switch (def.type) {
    case 'object':
      return varyFields(def.shape, path);
    case 'tuple':
      return varyFields(def.items, path).map(Object.values);
    case 'array': {
      if (def.element.def.type === 'never') return [[]];
      const items = listExamples(def.element, path);
      const lengths = def.checks?.map(({ _zod }) => _zod.def.minimum ?? _zod.def.length ?? 1) ?? [];
      const others = Array(Math.max(1, ...lengths) - 1).fill(items[0]);
      return [...items.map((item) => [item, ...others]), [], [items[0], items[0], ...others]];
    }
    case 'record': {
      const keys = listExamples(def.keyType, path);
      return varyFields(Object.fromEntries(keys.map((key) => [key, def.valueType])), path);
    }
    case 'union':
      return def.options.flatMap((option) => listExamples(option, path));
    case 'literal':
      return def.values;
    case 'enum':
      return Object.values(def.entries);
    case 'nullable':
      return [...listExamples(def.innerType, path), null];
    default: {
      const inner = def.innerType ?? def.in;
      return inner && listExamples(inner, path);
    }
  }
}

function varyFields(shape: Readonly<Record<string, z.ZodType>>, path: string): object[] {
  const fields = Object.entries(shape).map(([key, field]) => [key, listExamples(field, `${path}.${key}`)]);
  const first = Object.fromEntries(fields.map(([key, [value]]) => [key, value]));
  const varied = fields.flatMap(([key, [, ...values]]) => {
    const { [key]: _, ...without } = first;
    const changed = values.map((value) => ({ ...first, [key]: value }));
    return shape[key].def.type === 'optional' ? [...changed, without] : changed;
  });
  return [first, ...varied];
}
