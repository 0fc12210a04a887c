import { expect, test } from 'vitest';
import { canonicalJson, digestOf, digestsOnce, sha256 } from '../../../src/core/canonical.ts';

test.each([0.5, 2 ** 53, Number.NaN])(
  'rejects the number %s, which not every JSON reader would preserve',
  (number) => {
    expect(() => canonicalJson({ number })).toThrow('not canonical');
  },
);

test('the digest of a multi-megabyte document equals the SHA-256 of its whole text', () => {
  const plan = { logs: ['a', 'b', 'c', 'd', 'e'].map((letter) => letter.repeat(600_000)) };
  expect(digestOf(plan)).toBe(sha256(JSON.stringify(plan)));
});

function counted() {
  let reads = 0;
  const value = {
    get index() {
      reads += 1;
      return 0;
    },
  };
  return { value, reads: () => reads };
}

test('computes the digest of a value only once', () => {
  const { value, reads } = counted();
  const { of } = digestsOnce();
  expect([of(value), of(value)]).toEqual([sha256('{"index":0}'), sha256('{"index":0}')]);
  expect(reads()).toBe(1);
});

test('does not read a value whose digest is already known', () => {
  const { value, reads } = counted();
  const { of, know } = digestsOnce();
  know(value, 'known');
  expect([of(value), reads()]).toEqual(['known', 0]);
});

test('reads a part that several values share only once', () => {
  const { value: part, reads } = counted();
  const { of } = digestsOnce<{ version: number; parts: object[] }>(({ parts }) => parts);
  for (const version of [1, 2])
    expect(of({ version, parts: [part] })).toBe(sha256(`{"parts":[{"index":0}],"version":${version}}`));
  expect(reads()).toBe(1);
});
