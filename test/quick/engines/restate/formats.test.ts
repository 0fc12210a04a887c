import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  formatInvocationId,
  parsePartitionKey,
} from '../../../../src/core/restate/application/invocationId.ts';
import type { Value } from '../../../../src/core/restate/values.ts';
import {
  ByteReader,
  encodeMessage,
  encodeVarint,
  lengthPrefixed,
  Message,
} from '../../../../src/engines/restate/format/bilrost.ts';
import { encodeFiller } from '../../../../src/engines/restate/format/commands.ts';
import { decodeFacts, decodeRecord } from '../../../../src/engines/restate/format/envelope.ts';
import {
  findRoot,
  readFlexbuffer,
  readMember,
  toPath,
} from '../../../../src/engines/restate/format/flexbufferReader.ts';
import { decodeValue } from '../../../../src/engines/restate/format/flexbuffers.ts';
import { writeFlexbuffer } from '../../../../src/engines/restate/format/flexbufferWriter.ts';
import { encodeStoredRecords } from '../../../../src/engines/restate/format/storedRecords.ts';

const u64 = fc.bigInt(0n, (1n << 64n) - 1n);
const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

describe('bilrost', () => {
  test.each([
    [127n, '7f'],
    [128n, '8000'],
    [16_511n, 'ff7f'],
    [16_512n, '808000'],
    [(1n << 64n) - 1n, 'fffefefefefefefefe'],
  ])('encodes %s as %s', (value, bytes) => {
    expect(hex(encodeVarint(value))).toBe(bytes);
  });

  test('reads back every 64-bit number', () => {
    fc.assert(fc.property(u64, (value) => new ByteReader(encodeVarint(value)).varint() === value));
  });

  test('encodes the key of a record as Restate does', () => {
    expect(hex(encodeMessage([[1, 2738935995649813835n]]))).toBe('04cbd9f2d8ebf7a88025');
  });

  test('the records of a store request are encoded as by the general encoder', () => {
    const near = (edge: number) => fc.integer({ min: edge - 20, max: edge + 2 });
    const bytes = fc.oneof(
      fc.uint8Array(),
      fc.oneof(near(128), near(16_512)).map((size) => Buffer.alloc(size, 7)),
    );
    const createdAt = fc.oneof(u64, fc.bigInt(0x0102_0408_1020_407en, 0x0102_0408_1020_4082n));
    fc.assert(
      fc.property(fc.array(fc.record({ createdAt, keys: bytes, body: bytes })), (records) => {
        const expected = records.map((one) =>
          lengthPrefixed(
            encodeMessage([
              [1, one.createdAt],
              [2, one.keys],
              [3, one.body],
            ]),
          ),
        );
        return Buffer.concat(expected).equals(encodeStoredRecords(records));
      }),
    );
  });

  test('rejects a truncated message', () => {
    expect(() => new Message(encodeMessage([[1, Buffer.from('abc')]]).subarray(0, -1))).toThrow(RangeError);
  });
});

test('FlexBuffers values survive a round trip', () => {
  const scalar = fc.oneof(
    fc.constant(null),
    fc.boolean(),
    u64,
    fc.bigInt(-(1n << 63n), 0n),
    fc.double({ noNaN: true }),
    fc.string({ maxLength: 300 }),
    fc.uint8Array(),
  );
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      scalar,
      fc.array(tie('value')),
      fc.dictionary(fc.stringMatching(/^[a-z]{1,8}$/), tie('value')),
    ),
  }));
  fc.assert(
    fc.property(value, (one) => {
      expect(readFlexbuffer(new Uint8Array(writeFlexbuffer(one as Value)))).toEqual(one);
    }),
  );
});

test('a lazy value finds exactly the members that a decoded one has, even if one key begins another', () => {
  const key = fc.stringMatching(/^[ab]{1,3}$/);
  const leaf = fc.oneof(u64, fc.constant('x'.repeat(70_000)));
  const map = fc.dictionary(key, fc.oneof(leaf, fc.dictionary(key, leaf)));
  fc.assert(
    fc.property(map, key, key, (value, outer, inner) => {
      const root = findRoot(writeFlexbuffer(value));
      expect(readMember(root, toPath(outer))).toEqual(value[outer]);
      expect(readMember(root, toPath(outer, inner))).toEqual(value[outer]?.[inner]);
    }),
  );
});

test('an invocation id contains its partition key', () => {
  expect(parsePartitionKey('inv_1hPdQ1YtwOZQ1vedVgHsN4IISxKYjAL6et')).toBe(5962951148862153167n);
  fc.assert(fc.property(u64, (key) => parsePartitionKey(formatInvocationId(key, 7n)) === key));
});

/** Records that real servers wrote while `acct/a1/pay` called `bank/b1/credit`. */
const RECORDED: Record<string, Record<'call' | 'truncation', string>> = JSON.parse(
  readFileSync(new URL('../../../support/restate/records.json', import.meta.url), 'utf8'),
);

describe.each(Object.entries(RECORDED))('a record of Restate %s', (_, { call, truncation }) => {
  test('with any one byte damaged, is rejected or has the facts that a full decoding finds', () => {
    const intact = Buffer.from(call, 'base64');
    for (const [at, byte] of intact.entries())
      for (const mask of [0x01, 0x80, 0xff]) {
        const damaged = Buffer.from(intact).fill(byte ^ mask, at, at + 1);
        const [facts, whole] = [decodeFacts(damaged), decodeValue(damaged)];
        if (!whole.ok || facts?.message === undefined) continue;
        expect(whole.value.header.dest.Processor.dedup).toMatchObject({
          producer_id: { Partition: BigInt(facts.message.sender) },
          sequence_number: { Sn: facts.message.sequenceNumber },
        });
      }
  });

  test('gives the sender, the sequence number, the callee and the caller of a call', () => {
    const content = decodeRecord(Buffer.from(call, 'base64'));
    expect(content?.message).toEqual({ sender: 0, sequenceNumber: 2n });
    expect(content?.invocations[0]).toEqual({
      id: expect.stringMatching(/^inv_/),
      service: 'bank',
      key: 'b1',
      handler: 'credit',
    });
    expect(content?.invocations).toContainEqual(
      expect.objectContaining({ service: 'acct', key: 'a1', handler: 'pay' }),
    );
  });

  test('gives the sequence number up to which an outbox was sent', () => {
    expect(decodeRecord(Buffer.from(truncation, 'base64'))).toEqual({ sentUpTo: 3n, invocations: [] });
  });

  test('is decoded without throwing when it is damaged', () => {
    const bytes = Buffer.from(call, 'base64');
    fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.nat(255), (position, byte) => {
        expect(() => decodeRecord(bytes.with(position, byte))).not.toThrow();
        expect(() => decodeFacts(bytes.with(position, byte))).not.toThrow();
        expect(() => decodeRecord(bytes.subarray(0, position))).not.toThrow();
      }),
    );
  });
});

test('a record in an unknown format is not mistaken for an empty one', () => {
  expect(decodeRecord(Uint8Array.of(9, 0, 0))).toBeUndefined();
});

test('a filler names only an invocation of its own partition', () => {
  const { partitionKey, body } = encodeFiller(42n);
  expect(partitionKey).toBe(42n);
  expect(decodeRecord(body)?.invocations.map(({ id }) => parsePartitionKey(id))).toEqual([42n, 42n]);
});
