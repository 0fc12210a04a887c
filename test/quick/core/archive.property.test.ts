import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { coverageOf, type DataObject, type Span, within, without } from '../../../src/core/archive.ts';
import { sha256 } from '../../../src/core/canonical.ts';
import { crc32c } from '../../../src/core/codec/common.ts';
import { logId, logletId } from '../../../src/core/ids.ts';
import {
  DataObjectBuilder,
  decodeDataObject,
  encodeDataObject,
} from '../../../src/repository/native/data/dataObject.ts';
import { CLUSTER } from '../../support/chains.ts';

const spans: fc.Arbitrary<Span> = fc
  .tuple(fc.bigInt({ min: 0n, max: 20n }), fc.bigInt({ min: 1n, max: 8n }))
  .map(([from, length]) => ({ from, to: from + length }));
const objects: fc.Arbitrary<DataObject[]> = fc.array(
  spans.map((span) => ({ ...span, sizeBytes: 1, sha256: `${span.from}` })),
  { maxLength: 8 },
);

/** The naive reference: lists every position of the spans. */
function positions(all: readonly Span[]): Set<bigint> {
  const set = new Set<bigint>();
  for (const { from, to } of all) for (let p = from; p < to; p += 1n) set.add(p);
  return set;
}
function minus(a: Set<bigint>, b: Set<bigint>): bigint[] {
  return [...a].filter((one) => !b.has(one)).sort((x, y) => (x < y ? -1 : 1));
}
const flat = (all: readonly Span[]) => [...positions(all)].sort((x, y) => (x < y ? -1 : 1));

describe('coverage of a span by objects', () => {
  test('the gaps are the positions that no object holds, and the objects used cover the rest', () => {
    fc.assert(
      fc.property(objects, spans, (all, span) => {
        const { used, gaps } = coverageOf(all, span);
        expect(flat(gaps)).toEqual(minus(positions([span]), positions(all)));
        expect(minus(positions([span]), positions(used))).toEqual(flat(gaps));
      }),
    );
  });

  test('no redundant object is used, and the order of the input does not matter', () => {
    fc.assert(
      fc.property(objects, spans, (all, span) => {
        const { used } = coverageOf(all, span);
        for (const one of used) {
          const others = used.filter((other) => other !== one);
          expect(minus(positions([span]), positions(others)).length).toBeGreaterThan(
            minus(positions([span]), positions(used)).length,
          );
        }
        expect(coverageOf(all.toReversed(), span)).toEqual(coverageOf(all, span));
      }),
    );
  });

  test('`within` and `without` partition a span', () => {
    fc.assert(
      fc.property(spans, fc.array(spans, { maxLength: 6 }), (span, all) => {
        expect(flat(without(span, all))).toEqual(minus(positions([span]), positions(all)));
        const inside = within(span, all);
        expect(flat([...inside, ...without(span, all)])).toEqual(flat([span]));
        // Adjacent spans are merged, so no two of them touch.
        inside.forEach((one, index) => {
          const next = inside[index + 1];
          if (next !== undefined) expect(next.from).toBeGreaterThan(one.to);
        });
      }),
    );
  });
});

describe('an object of entries', () => {
  const payloads = fc.array(fc.uint8Array({ maxLength: 40 }), { minLength: 1, maxLength: 10 });
  const entriesOf = (from: bigint, all: readonly Uint8Array[]) =>
    all.map((payload, index) => ({ position: from + BigInt(index), payload, crc: crc32c(payload) }));
  const headOf = (from: bigint, count: number) => ({
    clusterId: CLUSTER,
    logId: logId('1'),
    logletId: logletId('01J00000000000000000000000'),
    from,
    to: from + BigInt(count),
  });

  test('has the documented bytes, whatever the estimate of its size and the earlier use of its memory', () => {
    const u32 = (value: number) => Buffer.from(value.toString(16).padStart(8, '0'), 'hex');
    const starts = fc.constantFrom(0n, 9n, 995n, (1n << 63n) - 10n);
    fc.assert(
      fc.property(fc.array(fc.tuple(starts, payloads, fc.nat(500))), (objects) => {
        let builder: DataObjectBuilder | undefined;
        for (const [from, all, estimate] of objects) {
          const head = headOf(from, all.length);
          builder = new DataObjectBuilder(head, estimate, builder);
          for (const entry of entriesOf(from, all)) builder.add(entry);
          const text = Buffer.from(JSON.stringify({ ...head, from: `${from}`, to: `${head.to}` }));
          const body = all.flatMap((payload) => [u32(payload.length), u32(crc32c(payload)), payload]);
          const expected = Buffer.concat([Buffer.from('VLD1'), u32(text.length), text, ...body]);
          expect(builder.finish().bytes.toString('hex')).toBe(expected.toString('hex'));
        }
      }),
    );
  });

  test('decodes to the original entries, and is encoded deterministically', () => {
    fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: 1n << 40n }), payloads, (from, all) => {
        const [head, entries] = [headOf(from, all.length), entriesOf(from, all)];
        const bytes = encodeDataObject(head, entries);
        expect(encodeDataObject(head, entriesOf(from, all)).equals(bytes)).toBe(true);
        const back = [...decodeDataObject(bytes, { ...head, sha256: sha256(bytes) })];
        expect(back.map(({ position, payload }) => [position, Buffer.from(payload)])).toEqual(
          entries.map(({ position, payload }) => [position, Buffer.from(payload)]),
        );
      }),
    );
  });

  test('is sliced and compared like a list of its entries', () => {
    const position = fc.bigInt({ min: 0n, max: 12n });
    const short = fc.array(fc.uint8Array({ maxLength: 1, max: 1 }), { minLength: 1, maxLength: 8 });
    const decoded = fc.tuple(position, short).map(([from, all]) => {
      const [head, entries] = [headOf(from, all.length), entriesOf(from, all)];
      const bytes = encodeDataObject(head, entries);
      return { entries, object: decodeDataObject(bytes, { ...head, sha256: sha256(bytes) }) };
    });
    fc.assert(
      fc.property(decoded, decoded, position, position, (one, other, from, to) => {
        const slice = one.object.slice({ from, to });
        const wanted = one.entries.filter(({ position }) => position >= from && position < to);
        expect([...slice].map(({ position, crc }) => [position, crc])).toEqual(
          wanted.map(({ position, crc }) => [position, crc]),
        );
        expect(slice.payloadBytes).toBe(Buffer.concat(wanted.map(({ payload }) => payload)).length);
        const differing = wanted.find(({ position, crc }) =>
          other.entries.some((entry) => entry.position === position && entry.crc !== crc),
        );
        expect(slice.findDifference(other.object)).toBe(differing?.position);
      }),
    );
  });

  test('is rejected when a bit is flipped, when it is truncated, or when it is read for another log', () => {
    fc.assert(
      fc.property(payloads, fc.nat(), fc.integer({ min: 0, max: 7 }), (all, at, bit) => {
        const head = headOf(5n, all.length);
        const bytes = encodeDataObject(head, entriesOf(5n, all));
        const named = { ...head, sha256: sha256(bytes) };
        const flipped = Buffer.from(bytes);
        const place = at % bytes.length;
        flipped[place] = (flipped[place] ?? 0) ^ (1 << bit);
        expect(() => decodeDataObject(flipped, named)).toThrow(/SHA-256/);
        const cut = bytes.subarray(0, place);
        expect(() => decodeDataObject(cut, named)).toThrow(/SHA-256/);
        // A truncated object is rejected even if its digest was recomputed to match.
        expect(() => decodeDataObject(cut, { ...head, sha256: sha256(cut) })).toThrow();
        const other = { ...named, logId: logId('2') };
        expect(() => decodeDataObject(bytes, other)).toThrow(/header does not match its name/);
      }),
    );
  });
});
