import { expect, test } from 'vitest';
import { byProgress } from '../../../../src/engines/metastore/compareSurvivors.ts';

const copy = (checksums: number[], unconfirmed: number) => ({
  revision: String(checksums.length),
  unconfirmed,
  writes: { revisions: checksums.map((_, at) => at + 1), checksums },
});

test('prefers the copy that extends the other, even with unconfirmed writes', () => {
  expect(byProgress(copy([1, 2, 3], 2), copy([1, 2], 0))).toBeLessThan(0);
});

test('does not prefer a deposed leader for the writes that a later leader has replaced', () => {
  expect(byProgress(copy([1, 7, 8, 9], 3), copy([1, 2], 0))).toBeGreaterThan(0);
});
