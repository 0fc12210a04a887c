import { expect, test } from 'vitest';
import { z } from 'zod';
import { type Direction, findBreaks, toShape } from '../../../support/compat/shapes.ts';

/** The compatibility tests rely on this comparison to detect breaking changes. */

function compare(before: z.ZodType, now: z.ZodType, direction: Direction = 'output') {
  const shape = (schema: z.ZodType) => toShape(z.toJSONSchema(schema) as object);
  return findBreaks(shape(before), shape(now), direction);
}

const log = z.object({ id: z.string(), state: z.enum(['ok', 'lost']), note: z.string().optional() });
const list = (item: z.ZodType) => z.object({ logs: z.array(item) });

test.each([
  ['a removed field', log.omit({ id: true }), '.logs[].id was removed'],
  ['a removed optional field', log.omit({ note: true }), '.logs[].note was removed'],
  ['a field that became optional', log.partial({ id: true }), '.logs[].id became optional'],
  ['a field that became nullable', log.extend({ id: z.string().nullable() }), '.logs[].id may now be null'],
  ['a changed type', log.extend({ id: z.number() }), '.logs[].id is no longer string'],
  ['a removed constant', log.extend({ state: z.enum(['ok']) }), '.logs[].state is no longer "lost"'],
])('reports %s in an output', (_, changed, message) => {
  expect(compare(list(log), list(changed))).toContain(message);
});

test.each([
  ['a new field', log.extend({ size: z.number() })],
  ['a new constant', log.extend({ state: z.enum(['ok', 'lost', 'new']) })],
  ['a new kind of object', z.union([z.object({ other: z.number() }), log])],
])('allows %s in an output', (_, changed) => {
  expect(compare(list(log), list(changed))).toEqual([]);
});

test('an input may gain an optional field but not a required one', () => {
  expect(compare(log, log.extend({ size: z.number().optional() }), 'input')).toEqual([]);
  expect(compare(log, log.extend({ size: z.number() }), 'input')).toEqual(['.size became required']);
});
