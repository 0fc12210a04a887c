import { describe, expect, test } from 'vitest';
import { canonicalJson, sha256 } from '../../../src/core/canonical.ts';
import { decodeJson, decodeRegister, encodeRegister } from '../../../src/core/codec/chain.ts';
import {
  crc32c,
  durabilitySchema,
  positionSchema,
  toJson,
  toJsonPieces,
} from '../../../src/core/codec/common.ts';
import { Descriptors } from '../../../src/core/codec/descriptor.ts';
import { decodeExportedLine, describeEntry, exportedLine } from '../../../src/core/codec/exportedEntry.ts';
import { logId, logletId } from '../../../src/core/ids.ts';
import { type Chain, chainDigest, lastSegment } from '../../../src/core/native/chain.ts';
import { successorDescriptor } from '../../../src/core/native/descriptor.ts';
import { aChain, extended } from '../../support/chains.ts';

test('rejects a position of 2^63, and accepts the one below it', () => {
  expect(decodeJson(positionSchema, '"9223372036854775807"')).toEqual({ ok: true, value: 2n ** 63n - 1n });
  expect(decodeJson(positionSchema, '"9223372036854775808"')).toEqual({
    ok: false,
    problem: 'It: below 2^63.',
  });
});

test('rejects a replication policy that names no scope', () => {
  const isTaken = (copies: object) => durabilitySchema.safeParse({ kind: 'scopes', copies }).success;
  expect([isTaken({ zone: 2 }), isTaken({})]).toEqual([true, false]);
});

test('splits a document between the segments of one log, and the pieces join to the same JSON', () => {
  const nodeset = [{ serverId: 's1' }, { serverId: 's2' }];
  const segments = Array.from({ length: 2_000 }, (_, index) => ({ start: BigInt(index), nodeset }));
  const plan = { logs: [{ segments, chain: { segments } }], risks: [], at: new Date(0) };
  const pieces = [...toJsonPieces(plan)];
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(40_000);
  expect(pieces.join('')).toBe(toJson(plan, 2));
});

describe('a register', () => {
  const chain = extended(aChain());
  const malformed = { ...chain, generationStart: 3 };
  const stored = (value: Chain, digest = chainDigest(value)) =>
    toJson({ schemaVersion: 1, digest, chain: value });

  test('is stored with its digest and decodes to the same chain', () => {
    expect(encodeRegister(chain.logId, chain)).toBe(stored(chain));
    expect(decodeRegister(chain.logId, stored(chain))).toEqual({ ok: true, value: chain });
  });

  test.each([
    ['is truncated', stored(chain).slice(0, -1), 'It is not JSON.'],
    [
      'was changed',
      stored({ ...chain, trimPoint: 1n }, chainDigest(chain)),
      'It does not match its own digest.',
    ],
    ['is malformed', stored(malformed), 'Version 2 is below the first version of its generation, 3.'],
    ['belongs to another log', stored({ ...chain, logId: logId('2') }), 'It is the chain of log 2.'],
  ])('is rejected if it %s', (_, text, problem) => {
    expect(decodeRegister(chain.logId, text)).toEqual({ ok: false, problem });
  });

  test('is not encoded if the chain is malformed or belongs to another log', () => {
    expect(() => encodeRegister(chain.logId, malformed)).toThrow('not a chain of log 1: Version 2 is below');
    expect(() => encodeRegister(logId('2'), chain)).toThrow('not a chain of log 2');
  });
});

describe('decoding a loglet copy that a server sends', () => {
  const chain = aChain();
  const { nodeset, durability, sequencer } = lastSegment(chain);
  if (sequencer === undefined) throw new Error('no sequencer');
  const id = logletId('01JD0000000000000000000NXT');
  const descriptor = successorDescriptor(chain, 5n, {
    logletId: id,
    kind: 'native',
    nodeset,
    durability,
    sequencer,
    stores: [],
    createdAt: 0,
    nextRules: chain.nextRules,
    snapshots: chain.snapshots,
  });
  const bytes = Buffer.from(canonicalJson(descriptor));
  const descriptorDigest = sha256(bytes);
  const state = { descriptorDigest, firstHeld: 5n, localTail: 7n, sealed: false, knownCommitted: 6n };
  const text = (difference: object = {}) => toJson({ logletId: id, ...state, ...difference });

  test('returns the same object for identical replies', () => {
    const descriptors = new Descriptors();
    const first = descriptors.copy(text(), bytes).state;
    expect(first).toEqual({ ...state, descriptor });
    expect(descriptors.copy(text(), bytes).state).toBe(first);
  });

  test('keeps a descriptor that does not match its claimed digest, even if another server sent the matching one', () => {
    const descriptors = new Descriptors();
    descriptors.copy(text(), bytes);
    const other = { ...descriptor, start: 4n };
    const found = descriptors.copy(text(), Buffer.from(canonicalJson(other)));
    expect(found.state).toEqual({ ...state, descriptor: other });
  });

  test('returns no state if the descriptor belongs to another loglet', () => {
    const other = lastSegment(chain).logletId;
    const found = new Descriptors().copy(text({ logletId: other }), bytes);
    expect(found).toEqual({ logletId: other, descriptorDigest });
  });

  test('returns no state if the bytes match their digest but are not a descriptor', () => {
    const claimed = { descriptorDigest: sha256('{}') };
    expect(new Descriptors().copy(text(claimed), Buffer.from('{}'))).toEqual({ logletId: id, ...claimed });
  });
});

describe('an exported entry', () => {
  const entry = (payload: Uint8Array) => ({ position: 7n, payload, crc: crc32c(payload) });
  const line = (payload: Uint8Array) =>
    [...exportedLine(entry(payload), { logletId: logletId('A'), acknowledged: 'perhaps' })].join('');
  const [words, binary] = [Buffer.from('ok'), Buffer.from([0xff, 0x00])];

  test.each(['é€😀\\u0001', '\\u00e9é', '\\u20ac€', '\\\\u00e9à'])(
    'has the same bytes however %s is escaped',
    (part) => {
      const text = part.repeat(10_000);
      const payload = Buffer.from(JSON.parse(`"${text}"`));
      expect(decodeExportedLine(Buffer.from(`{"text":"${text}"}`))).toEqual({ kind: 'entry', payload });
    },
  );

  test('also shows its payload as text if the payload is text', () => {
    expect([words, binary].map(entry).map(describeEntry)).toStrictEqual([
      { position: 7n, sha256: sha256(words), text: 'ok', base64: 'b2s=' },
      { position: 7n, sha256: sha256(binary), base64: '/wA=' },
    ]);
  });

  test('decodes to its payload, byte for byte', () => {
    for (const payload of [words, binary, Buffer.alloc(0)])
      expect(decodeExportedLine(Buffer.from(line(payload)))).toEqual({ kind: 'entry', payload });
  });

  test('does not decode if it was modified or truncated', () => {
    expect(decodeExportedLine(Buffer.from(line(words).replace('b2s=', 'bm8='))).kind).toBe('invalid');
    expect(decodeExportedLine(Buffer.from(line(words).slice(0, -2))).kind).toBe('invalid');
  });
});
