import { expect, test } from 'vitest';
import { byProgress, listUnreadLogs } from '../../../../src/engines/metastore/compareSurvivors.ts';

const copy = (checksums: number[], logTail?: { term: number; unconfirmed: number }) => ({
  revision: String(checksums.length),
  logTail,
  writes: { revisions: checksums.map((_, at) => at + 1), checksums },
});

test.each([
  ['a directory', copy([1, 2], { term: 2, unconfirmed: 0 })],
  ['a snapshot', copy([1, 2])],
])('prefers a copy whose unconfirmed writes extend %s', (_, other) => {
  expect(byProgress(copy([1, 2, 3], { term: 2, unconfirmed: 2 }), other)).toBeLessThan(0);
});

test.each([
  ['a confirmed write', copy([1, 2], { term: 3, unconfirmed: 0 })],
  ['an unconfirmed write', copy([1, 2], { term: 3, unconfirmed: 2 })],
  ['no write yet', copy([1], { term: 3, unconfirmed: 0 })],
  ['a write in a snapshot', copy([1, 2])],
])('does not prefer a deposed leader if its successor has %s', (_, other) => {
  const deposed = copy([1, 7, 8, 9], { term: 2, unconfirmed: 3 });
  expect([byProgress(deposed, other), byProgress(other, deposed)].map(Math.sign)).toEqual([1, -1]);
});

test("asks for the directory of every member whose snapshot may hide other applications' writes", () => {
  const list = (first: object, state = 'alone') =>
    listUnreadLogs(
      [
        { origin: 'member', name: 'm1', contents: { engine: 'etcd', otherKeys: 1, ...first } },
        { origin: 'member', name: 'm2', contents: { engine: 'etcd', otherKeys: 0 } },
      ],
      ['m1', 'm2'].map((name) => ({ name, state })),
    ).map(({ name }) => name);
  expect(list({})).toEqual(['m1', 'm2']);
  expect(list({ logTail: { term: 2, unconfirmed: 0 } })).toEqual(['m2']);
  expect(list({}, 'serves')).toEqual([]);
  expect(list({ otherKeys: 0 })).toEqual(['m1', 'm2']);
});
