import fc from 'fast-check';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { decodeJson } from '../../../../src/core/codec/chain.ts';
import { JsonGauge, parseJson, parseRequestJson } from '../../../../src/core/codec/json.ts';
import { INPUT_LIMITS, OverLimit } from '../../../../src/core/limits.ts';

const nest = (levels: number, inner = '0') => `${'['.repeat(levels)}${inner}${']'.repeat(levels)}`;

const depthOf = (value: unknown): number =>
  typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0;

const tricky = fc.string({ unit: fc.constantFrom(...'"\\[]{},a') });
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 5 },
    tricky,
    fc.array(tie('value'), { maxLength: 3 }),
    fc.dictionary(tricky, tie('value'), { maxKeys: 3 }),
  ),
}));

test('measures the nesting exactly, whatever the strings contain and wherever the text is cut', () => {
  fc.assert(
    fc.property(value, fc.integer({ min: 1, max: 7 }), (inner, step) => {
      const text = JSON.stringify([inner]);
      const measure = (deepest: number) => () => {
        const gauge = new JsonGauge(deepest);
        for (let at = 0; at < text.length; at += step) gauge.add(text.slice(at, at + step));
      };
      expect(measure(depthOf([inner]))).not.toThrow();
      expect(measure(depthOf([inner]) - 1)).toThrow(OverLimit);
    }),
    { numRuns: 500 },
  );
});

test('accepts the deepest allowed document, and names the limit for a deeper one', () => {
  expect(depthOf(parseJson(nest(INPUT_LIMITS.jsonDepth)))).toBe(INPUT_LIMITS.jsonDepth);
  expect(decodeJson(z.unknown(), nest(INPUT_LIMITS.jsonDepth + 1, ''))).toEqual({
    ok: false,
    problem: 'It is nested more than 256 levels deep.',
  });
});

test('refuses millions of empty objects', () => {
  expect(() => parseJson(`[${'{},'.repeat(2_000_000)}{}]`)).toThrow('limit of 1000000');
});

test.each([
  ['a list', '[', INPUT_LIMITS.jsonListValues],
  ['an object', '{', INPUT_LIMITS.jsonObjectMembers],
])('limits the length of %s, and does not count the values inside its values', (_, opening, limit) => {
  const gauge = new JsonGauge();
  gauge.add(`${opening}[0,0],{"a":0,"b":0}${','.repeat(limit - 2)}`);
  expect(() => gauge.add(',')).toThrow(`of more than ${limit} `);
});

test('accepts the densest stored format, which is the columns of the longest chain', () => {
  const gauge = new JsonGauge();
  const column = (item: string) => `[${`${item},`.repeat(1_000_000)}${item}],`;
  for (const piece of ['[', column(`"${'0'.repeat(26)}"`), column('[0]'), column('[]')]) gauge.add(piece);
  expect(gauge.values).toBeGreaterThan(5_000_000);
});

test('a request has stricter limits', () => {
  expect(depthOf(parseRequestJson(nest(32)))).toBe(32);
  expect(() => parseRequestJson(nest(33))).toThrow('more than 32 levels');
  expect(() => parseRequestJson(`[${'0,'.repeat(5_000)}0]`)).toThrow('one value for every 3 bytes');
});
