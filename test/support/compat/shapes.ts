/**
 * The part of a JSON Schema that a program relies on, in a form that is small enough to keep for every
 * release.
 *
 * A shape is a list of alternatives. Each is a type name (`string`), a constant (`="ok"`), an array
 * (`{ "[]": shape }`) or an object. The key of an optional field ends in `?`, and `*` stands for the keys of
 * a record.
 */
export type Shape = Alternative[];
type Alternative = string | { [key: string]: Shape };

interface JsonSchema {
  $ref?: string;
  type?: string | string[];
  const?: unknown;
  enum?: unknown[];
  anyOf?: JsonSchema[];
  oneOf?: JsonSchema[];
  allOf?: JsonSchema[];
  items?: JsonSchema;
  properties?: Record<string, JsonSchema>;
  required?: string[];
  additionalProperties?: JsonSchema | boolean;
}

export function toShape(schema: JsonSchema, root: object = schema, open: readonly string[] = []): Shape {
  const inner = (one: JsonSchema) => toShape(one, root, open);
  const { $ref, allOf } = schema;
  if ($ref !== undefined) {
    if (open.includes($ref)) return ['any'];
    const path = $ref.split('/').slice(1);
    const target = path.reduce((part, key) => (part as Record<string, object>)[key] ?? {}, root);
    return toShape(target, root, [...open, $ref]);
  }
  if (allOf !== undefined)
    return allOf
      .map(inner)
      .reduce((left, right) => left.flatMap((a) => right.map((b) => Object.assign({}, a, b))));
  const alternatives = schema.anyOf ?? schema.oneOf;
  if (alternatives !== undefined) return alternatives.flatMap(inner);
  const constants = schema.enum ?? ('const' in schema ? [schema.const] : undefined);
  if (constants !== undefined) return constants.map((value) => `=${JSON.stringify(value)}`);
  return [schema.type ?? 'any'].flat().map((type): Alternative => {
    if (type === 'array') return { '[]': inner(schema.items ?? {}) };
    if (type !== 'object') return type === 'integer' ? 'number' : type;
    const { properties = {}, required = [], additionalProperties: rest } = schema;
    const fields = Object.entries(properties).map(([key, field]) => [
      required.includes(key) ? key : `${key}?`,
      inner(field),
    ]);
    const isRecord = typeof rest === 'object' && fields.length === 0;
    return Object.fromEntries(isRecord ? [['*', inner(rest)]] : fields);
  });
}

/** `output`: programs read the document. `input`: programs write it. */
export type Direction = 'output' | 'input';

/**
 * Lists the changes that would break a program written against `before`. Additions are allowed: new fields of
 * an output, new optional fields of an input, new constants, and new kinds of objects in a union.
 */
export function findBreaks(before: Shape, now: Shape, direction: Direction, path = ''): string[] {
  if (before.includes('any') || (direction === 'input' && now.includes('any'))) return [];
  const known = new Set(before.map(typeName));
  const added =
    direction === 'output' ? [...new Set(now.map(typeName))].filter((type) => !known.has(type)) : [];
  const breaks = before.flatMap((alternative) => findBreaksIn(alternative, now, direction, path));
  return [...new Set([...breaks, ...added.map((type) => `${path} may now be ${type}`)])];
}

function findBreaksIn(before: Alternative, now: Shape, direction: Direction, path: string): string[] {
  if (typeof before === 'string') {
    const isKept = now.includes(before) || now.includes(typeName(before));
    return isKept ? [] : [`${path} is no longer ${before.replace(/^=/, '')}`];
  }
  const sameType = now.filter(
    (one): one is Fields => typeof one !== 'string' && typeName(one) === typeName(before),
  );
  const sameTags = sameType.filter((one) => hasSameTags(before, one));
  const candidates = (sameTags.length > 0 ? sameTags : sameType).map((one) =>
    findFieldBreaks(before, one, direction, path),
  );
  // Assume that the alternative with the fewest breaking changes is the one that replaced the old
  // alternative.
  const [closest] = candidates.sort((a, b) => a.length - b.length);
  return closest ?? [`${path} is no longer ${typeName(before)}`];
}

type Fields = Exclude<Alternative, string>;

/**
 * A tag is a field with one constant value, such as `event: "alarm"`. It distinguishes the objects of a
 * union.
 */
function hasSameTags(before: Fields, now: Fields): boolean {
  return Object.entries(before).every(([key, [only, ...others]]) => {
    const isTag = others.length === 0 && typeof only === 'string' && only.startsWith('=');
    return !isTag || now[key]?.includes(only);
  });
}

function findFieldBreaks(before: Fields, now: Fields, direction: Direction, path: string): string[] {
  const pathTo = (name: string) => (name === '[]' ? `${path}[]` : `${path}.${name}`);
  const breaks = Object.entries(before).flatMap(([key, shape]) => {
    const name = key.replace(/\?$/, '');
    const current = now[name] ?? now[`${name}?`];
    if (current === undefined) return [`${pathTo(name)} was removed`];
    const isWeaker = direction === 'output' && key === name && !(name in now);
    return [
      ...(isWeaker ? [`${pathTo(name)} became optional`] : []),
      ...findBreaks(shape, current, direction, pathTo(name)),
    ];
  });
  if (direction === 'output') return breaks;
  const required = Object.keys(now).filter((key) => !key.endsWith('?') && !(key in before));
  return [...breaks, ...required.map((key) => `${pathTo(key)} became required`)];
}

function typeName(alternative: Alternative): string {
  if (typeof alternative !== 'string') return '[]' in alternative ? 'array' : 'object';
  if (!alternative.startsWith('=')) return alternative;
  return alternative === '=null' ? 'null' : typeof JSON.parse(alternative.slice(1));
}
