import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { type RegisterSet, registerSetDigest, sameRegister, sameSet } from '../../../src/core/registerSet.ts';

const value = (version: number, text: string) => ({ version, bytes: Buffer.from(text) });
const set = (registers: Record<string, ReturnType<typeof value>>): RegisterSet =>
  new Map(Object.entries(registers));

/** For each value, returns the indexes of the equal values in a second list that is built separately. */
function equals<T>(build: () => T[], same: (one: T, other: T) => boolean): number[][] {
  return build().map((one) => build().flatMap((other, index) => (same(one, other) ? [index] : [])));
}

const sets = () => [
  set({}),
  set({ logs: value(1, 'a') }),
  set({ nodes: value(1, 'a') }),
  set({ logs: value(1, 'a'), nodes: value(1, 'a') }),
  set({ logs: value(1, 'a'), nodes: value(1, 'b') }),
  set({ logs: value(1, 'a'), nodes: value(2, 'a') }),
];

test('two registers are equal if their versions and bytes are equal, or if both are absent', () => {
  const registers = () => [undefined, value(1, 'a'), value(2, 'a'), value(1, 'b')];
  expect(equals(registers, sameRegister)).toEqual([[0], [1], [2], [3]]);
});

test('two sets are equal if they have the same registers under the same names', () => {
  expect(equals(sets, sameSet)).toEqual([[0], [1], [2], [3], [4], [5]]);
});

test('the digest of a set covers names, versions and bytes in name order, in the format that stored sets rely on', () => {
  const digest = registerSetDigest(set({ nodes: value(12, 'xyz'), logs: value(7, 'a') }));
  expect(digest).toBe(sha256('4:logs7:1:a5:nodes12:3:xyz'));
});
