import { expect, test } from 'vitest';
import { canonicalJson, digestOf, digestsOnce, sha256 } from '../../../src/core/canonical.ts';

test.each([0.5, 2 ** 53, Number.NaN])(
  '%s has no canonical form: not every reader would keep it',
  (number) => {
    expect(() => canonicalJson({ number })).toThrow('not canonical');
  },
);

test('a document of several megabytes is digested in pieces, to the digest of the whole', () => {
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

test('a value is digested once', () => {
  const { value, reads } = counted();
  const { of } = digestsOnce();
  expect([of(value), of(value)]).toEqual([sha256('{"index":0}'), sha256('{"index":0}')]);
  expect(reads()).toBe(1);
});

test('a value whose digest is known is not read at all', () => {
  const { value, reads } = counted();
  const { of, know } = digestsOnce();
  know(value, 'known');
  expect([of(value), reads()]).toEqual(['known', 0]);
});

test('a part that several values share is read once', () => {
  const { value: part, reads } = counted();
  const { of } = digestsOnce<{ version: number; parts: object[] }>(({ parts }) => parts);
  for (const version of [1, 2])
    expect(of({ version, parts: [part] })).toBe(sha256(`{"parts":[{"index":0}],"version":${version}}`));
  expect(reads()).toBe(1);
});
