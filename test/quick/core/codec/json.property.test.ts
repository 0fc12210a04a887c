import fc from 'fast-check';
import { expect, test } from 'vitest';
import { canonicalJson, digestOf, sha256 } from '../../../../src/core/canonical.ts';
import { toJson, toJsonPieces } from '../../../../src/core/codec/common.ts';

/** Arbitrary document contents, including undefined values, empty values and strings that need escaping. */
const { value, object } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(null, true, '', 'a\nb', '"', ' ', 7n),
    fc.maxSafeInteger(),
    fc.string(),
    fc.array(tie('value'), { maxLength: 4 }),
    tie('object'),
  ),
  object: fc.dictionary(fc.string(), fc.option(tie('value'), { nil: undefined }), { maxKeys: 5 }),
}));

test('the pieces from toJsonPieces join to the output of toJson', () => {
  fc.assert(
    fc.property(object, (one) => {
      // The same value at several depths, because deep values are written by other code, and lists are
      // cached.
      const nested = { one, deep: [[{ deeper: [[one], one, one] }]] };
      for (const document of [one as object, nested])
        expect([...toJsonPieces(document)].join('')).toBe(toJson(document, 2));
    }),
    { numRuns: 500 },
  );
});

test('the digest of a value is the SHA-256 of its canonical JSON', () => {
  fc.assert(
    fc.property(value, (one) => {
      for (const document of [one, { one, deep: [[{ deeper: [[one], one, one] }]] }])
        expect(digestOf(document)).toBe(sha256(canonicalJson(document)));
    }),
    { numRuns: 500 },
  );
});

test('canonical JSON escapes every character like JSON.stringify, because stored digests depend on it', () => {
  const texts = Array.from({ length: 0x1_0000 }, (_, unit) => `a${String.fromCharCode(unit)}`);
  const objects = texts.map((text) => ({ [text]: text }));
  expect(objects.filter((one) => canonicalJson(one) !== JSON.stringify(one))).toEqual([]);
});
