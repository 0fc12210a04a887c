import fc from 'fast-check';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { positionSchema } from '../../../src/core/codec/common.ts';
import { compiled, shared, sharedById } from '../../../src/core/codec/remembered.ts';

const plain = z.strictObject({
  logletId: z.string().min(1),
  tail: positionSchema,
  sealed: z.boolean().exactOptional(),
  on: z.array(z.strictObject({ id: z.string() })).max(2),
});

/**
 * Each field has few values, so that the same id recurs with different states, with no state, and with
 * invalid ones.
 */
const json = fc.oneof(
  fc.record(
    {
      logletId: fc.constantFrom<unknown>('a', 'b', '', 7),
      tail: fc.constantFrom<unknown>('0', '1', '01', 1),
      sealed: fc.boolean(),
      on: fc.array(fc.record({ id: fc.constantFrom('x', 'y') }), { maxLength: 3 }),
      more: fc.constant(1),
    },
    { requiredKeys: ['logletId', 'tail', 'on'] },
  ),
  fc.constantFrom<unknown>(null, 'a', [], ['a'], { logletId: 'a' }),
);

for (const [name, share] of [
  ['by its text', shared],
  ['by its id', <T extends object>(schema: z.ZodType<T>) => sharedById(schema, 2)],
] as const) {
  test(`a value shared ${name} decodes as with the plain schema, whatever was decoded before`, () => {
    fc.assert(
      fc.property(fc.array(json, { maxLength: 30 }), (all) => {
        const schema = share(plain);
        for (const one of all) {
          const [ours, theirs] = [schema.safeParse(one), plain.safeParse(one)];
          expect(ours.success).toBe(theirs.success);
          expect(ours.data).toEqual(theirs.data);
          expect(ours.error?.issues[0]).toEqual(theirs.error?.issues[0]);
        }
      }),
      { numRuns: 300 },
    );
  });

  test(`a value shared ${name} is rejected when it is very deeply nested`, () => {
    const deep: unknown = JSON.parse('['.repeat(100_000) + ']'.repeat(100_000));
    expect(share(plain).safeParse({ logletId: 'a', tail: '1', on: deep }).success).toBe(false);
  });

  test(`a value shared ${name} is not returned for an input that only resembles it`, () => {
    const strict = z.strictObject({
      logletId: z.string(),
      on: z.array(z.string()),
      marks: z.strictObject({ sealed: z.boolean().exactOptional() }),
    });
    const known = { logletId: 'a', on: ['x', 'y'], marks: {} };
    const others = [
      ...[['x'], ['x', 'z'], ['x', 'y', 'z'], 'xy'].map((on) => ({ ...known, on })),
      ...[null, 7, [], { sealed: true }].map((marks) => ({ ...known, marks })),
    ];
    for (const other of others) {
      const schema = share(strict);
      schema.parse(known);
      expect(schema.safeParse(other).data, JSON.stringify(other)).toEqual(strict.safeParse(other).data);
    }
  });

  test(`a value shared ${name} is rejected when it is undefined`, () => {
    expect(share(plain).safeParse(undefined).success).toBe(false);
  });

  test(`a value shared ${name} is the same object for equal inputs`, () => {
    const schema = share(plain);
    const one = { logletId: 'a', tail: '1', on: [{ id: 'x' }] };
    const first = schema.parse(one);
    expect(schema.parse(structuredClone(one))).toBe(first);
    schema.parse({ ...one, logletId: 'b' });
    expect(schema.parse(structuredClone(one))).toBe(first);
    expect(schema.parse({ ...one, tail: '2' })).toEqual({ ...first, tail: 2n });
  });
}

test('a frequently used schema is compiled, and accepts and rejects the same values', () => {
  const schema = z.array(shared(plain));
  expect(compiled(schema)).toBe(schema);
  fc.assert(
    fc.property(json, (one) => {
      const [ours, theirs] = [compiled(schema).safeParse([one]), z.array(plain).safeParse([one])];
      expect(ours.data).toEqual(theirs.data);
      expect(ours.error?.issues[0]?.message).toBe(theirs.error?.issues[0]?.message);
    }),
    { numRuns: 1_000 },
  );
  expect(compiled(schema)).not.toBe(schema);
});
