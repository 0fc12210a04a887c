import { expect, test } from 'vitest';
import { makeLogletId } from '../../../../src/core/restate/logs/loglets.ts';
import { countRepeated, shortenSegments } from '../../../../src/core/restate/rebuild/calculatedEnds.ts';
import { segment } from '../../../support/restate/evidence.ts';

/** Each letter is a record that was created at its own time, and `_` is one that no reachable node holds. */
function toRecords(letters: string, createdLater = 0n) {
  return [...letters].flatMap((letter, index) => {
    const createdAtNs = BigInt(letter.charCodeAt(0)) + createdLater;
    return letter === '_' ? [] : { offset: BigInt(index + 1), createdAtNs, body: Buffer.from(letter) };
  });
}

test.each([
  ['abc', 'de', 0n],
  ['abc', 'cd', 1n],
  ['abc', 'abcd', 3n],
  ['abc', 'bd', 0n],
  ['a_c', 'abc', 1n],
  ['abc', '', 0n],
])('of the records %s, the loglet %s repeats the last %i', (sealed, next, count) => {
  expect(countRepeated({ last: 3n, records: toRecords(sealed) }, toRecords(next))).toBe(count);
});

test('a later record with the same content is not a repetition', () => {
  expect(countRepeated({ last: 3n, records: toRecords('abc') }, toRecords('c', 1_000n))).toBe(0n);
});

test('a shorter loglet moves all later segments, and an emptied one leaves the chain', () => {
  const segments = [segment(0, 0, 1n), segment(0, 1, 10n), segment(0, 2, 12n), segment(0, 3, 20n)];
  const surplus = new Map([0, 1].map((index) => [makeLogletId(0, index), 2n]));
  expect(shortenSegments(segments, surplus)).toEqual([
    segment(0, 0, 1n),
    segment(0, 2, 8n),
    segment(0, 3, 16n),
  ]);
});
