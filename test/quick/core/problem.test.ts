import { expect, test } from 'vitest';
import { z } from 'zod';
import { firstProblem, UNTIL_FIRST_PROBLEM } from '../../../src/core/codec/common.ts';

test('describes a problem in one line, and says when a field is missing', () => {
  const schema = z.strictObject({ log: z.strictObject({ id: z.string(), version: z.number() }) });
  const said = (value: unknown) => {
    const { error } = schema.safeParse(value);
    return error && firstProblem(error);
  };
  expect(said({ log: { id: 'a' } })).toBe('log.version is missing.');
  expect(said({ log: { id: 'a', version: 'x' } })).toMatch(/^log\.version: .*string\.$/);
  expect(said('x')).toMatch(/^It: .*string\.$/);
});

test('stops validating a list at its first invalid element', () => {
  let seen = 0;
  const element = z.custom(() => {
    seen += 1;
    return false;
  });
  const { error } = z
    .strictObject({ list: z.array(element) })
    .safeParse({ list: [1, 2, 3] }, UNTIL_FIRST_PROBLEM);
  expect([seen, error?.issues.length]).toEqual([1, 1]);
});
