import { describe, expect, test } from 'vitest';
import { canonicalJson, sha256 } from '../../../src/core/canonical.ts';
import { type Chain, chainDigest, lastSegment } from '../../../src/core/chain.ts';
import { decodeJson, decodeRegister, encodeRegister } from '../../../src/core/codec/chain.ts';
import {
  crc32c,
  durabilitySchema,
  positionSchema,
  toJson,
  toJsonPieces,
} from '../../../src/core/codec/common.ts';
import { Descriptors } from '../../../src/core/codec/descriptor.ts';
import { describeEntry, exportedLine, exportedPayload } from '../../../src/core/codec/exportedEntry.ts';
import { successorDescriptor } from '../../../src/core/descriptor.ts';
import { logId, logletId } from '../../../src/core/ids.ts';
import { aChain, extended } from '../../support/chains.ts';

test('a position lies below 2^63', () => {
  expect(decodeJson(positionSchema, '"9223372036854775807"')).toEqual({ ok: true, value: 2n ** 63n - 1n });
  expect(decodeJson(positionSchema, '"9223372036854775808"')).toEqual({
    ok: false,
    problem: 'It: below 2^63.',
  });
});

test('a replication names a scope', () => {
  const isTaken = (copies: object) => durabilitySchema.safeParse({ kind: 'scopes', copies }).success;
  expect([isTaken({ zone: 2 }), isTaken({})]).toEqual([true, false]);
});

test('a document is cut between the elements of its arrays, and never inside an empty one', () => {
  const plan = { logs: ['first', 'second'], risks: [] };
  const pieces = [...toJsonPieces(plan)];
  expect(pieces.filter((piece) => /first|second/.test(piece))).toHaveLength(2);
  expect(pieces.join('')).toBe(toJson(plan, 2));
});

describe('a register', () => {
  const chain = extended(aChain());
  const malformed = { ...chain, generationStart: 3 };
  const stored = (value: Chain, digest = chainDigest(value)) =>
    toJson({ schemaVersion: 1, digest, chain: value });

  test('is stored with its digest, and read as it was', () => {
    expect(encodeRegister(chain.logId, chain)).toBe(stored(chain));
    expect(decodeRegister(chain.logId, stored(chain))).toEqual({ ok: true, value: chain });
  });

  test.each([
    ['is cut short', stored(chain).slice(0, -1), 'It is not JSON.'],
    [
      'was changed',
      stored({ ...chain, trimPoint: 1n }, chainDigest(chain)),
      'It does not match its own digest.',
    ],
    ['is malformed', stored(malformed), "Version 2 lies before its generation's first, 3."],
    ['belongs to another log', stored({ ...chain, logId: logId('2') }), 'It is the chain of log 2.'],
  ])('is refused if it %s', (_, text, problem) => {
    expect(decodeRegister(chain.logId, text)).toEqual({ ok: false, problem });
  });

  test('is not written if nobody could read it', () => {
    expect(() => encodeRegister(chain.logId, malformed)).toThrow('not a chain of log 1: Version 2 lies');
    expect(() => encodeRegister(logId('2'), chain)).toThrow('not a chain of log 2');
  });
});

describe('a copy of a loglet, as a server sends it', () => {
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

  test('is one value for all servers that say the same', () => {
    const descriptors = new Descriptors();
    const first = descriptors.copy(text(), bytes).state;
    expect(first).toEqual({ ...state, descriptor });
    expect(descriptors.copy(text(), bytes).state).toBe(first);
  });

  test('does not borrow the sound descriptor of another server, and keeps the digest that it claimed', () => {
    const descriptors = new Descriptors();
    descriptors.copy(text(), bytes);
    const other = { ...descriptor, start: 4n };
    const found = descriptors.copy(text(), Buffer.from(canonicalJson(other)));
    expect(found.state).toEqual({ ...state, descriptor: other });
  });

  test('has no state if its descriptor is that of another loglet', () => {
    const other = lastSegment(chain).logletId;
    const found = new Descriptors().copy(text({ logletId: other }), bytes);
    expect(found).toEqual({ logletId: other, descriptorDigest });
  });

  test('has no state if its bytes match their digest and are no descriptor', () => {
    const claimed = { descriptorDigest: sha256('{}') };
    expect(new Descriptors().copy(text(claimed), Buffer.from('{}'))).toEqual({ logletId: id, ...claimed });
  });
});

describe('an exported entry', () => {
  const entry = (payload: Uint8Array) => ({ position: 7n, payload, crc: crc32c(payload) });
  const line = (payload: Uint8Array) =>
    exportedLine(entry(payload), { logletId: logletId('A'), acknowledged: 'perhaps' });
  const [words, binary] = [Buffer.from('ok'), Buffer.from([0xff, 0x00])];

  test('is also shown as text, if it is text', () => {
    expect([words, binary].map(entry).map(describeEntry)).toStrictEqual([
      { position: 7n, sha256: sha256(words), text: 'ok', base64: 'b2s=' },
      { position: 7n, sha256: sha256(binary), base64: '/wA=' },
    ]);
  });

  test('gives back its payload, byte for byte', () => {
    for (const payload of [words, binary, Buffer.alloc(0)])
      expect(exportedPayload(Buffer.from(line(payload)))).toEqual(payload);
  });

  test('gives nothing once it was changed or cut short', () => {
    expect(exportedPayload(Buffer.from(line(words).replace('b2s=', 'bm8=')))).toBeUndefined();
    expect(exportedPayload(Buffer.from(line(words).slice(0, -2)))).toBeUndefined();
  });
});
