import { expect, test } from 'vitest';
import { positionsIn } from '../../../src/core/archive.ts';

test('the positions of spans are counted without their ends, and without what lies between them', () => {
  const spans = [
    { from: 2n, to: 5n },
    { from: 10n, to: 11n },
  ];
  expect([positionsIn(spans), positionsIn([])]).toEqual([4n, 0n]);
});
