import { expect, test } from 'vitest';
import { findTrends } from '../../support/soak/growth.ts';

const isGrowing = (values: readonly (number | undefined)[]) =>
  findTrends(values.map((value) => (value === undefined ? [] : [{ name: 'files', value, slack: 2 }])))[0]
    .isGrowing;

test('the soak test distinguishes a leak from a resource that rises and falls', () => {
  expect(isGrowing([10, 0, 11, 10, 11, 90, 10, 11])).toBe(false);
  expect(isGrowing([10, 30, 12, 32, 14, 34, 16, 36])).toBe(true);
  expect(isGrowing([undefined, undefined, undefined, 1, 3, 4, 5, 6])).toBe(true);
});
