import { expect, test } from 'vitest';
import { positionsIn } from '../../../src/core/archive.ts';

test('positionsIn excludes the end of each span and the gaps between spans', () => {
  const spans = [
    { from: 2n, to: 5n },
    { from: 10n, to: 11n },
  ];
  expect([positionsIn(spans), positionsIn([])]).toEqual([4n, 0n]);
});
