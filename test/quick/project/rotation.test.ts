import { expect, test } from 'vitest';
import { choose } from '../../support/rotation.ts';

const VARIANTS = ['a', 'b', 'c', 'd', 'e'];

test('a key always chooses the same variants, and different keys reach all of them', () => {
  const draw = () => Array.from({ length: 30 }, (_, key) => choose(String(key), 'name', VARIANTS, 2));
  expect(draw()).toEqual(draw());
  expect(new Set(draw().map(({ length }) => length))).toEqual(new Set([2]));
  expect(new Set(draw().flat())).toEqual(new Set(VARIANTS));
});

test('the key "all" chooses every variant', () => {
  expect(choose('all', 'name', VARIANTS, 1)).toEqual(VARIANTS);
});
