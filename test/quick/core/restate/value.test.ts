import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Chains, NodesConfiguration, Value } from '../../../../src/core/restate/values.ts';
import { formatReplication } from '../../../../src/core/restate/values.ts';
import {
  decodeChains,
  decodeEpoch,
  decodeNodes,
  decodePartitionTable,
} from '../../../../src/engines/restate/format/decode.ts';
import {
  encodeChains,
  encodeEpoch,
  encodeNodes,
  encodePartitionTable,
} from '../../../../src/engines/restate/format/encode.ts';
import { readFlexbuffer, withNumber } from '../../../../src/engines/restate/format/flexbufferReader.ts';
import {
  decodeValue,
  encodeValue,
  parseReplication,
  withVersion,
} from '../../../../src/engines/restate/format/flexbuffers.ts';
import { segment } from '../../../support/restate/evidence.ts';

/** Byte sequences from the FlexBuffers specification, each with the value that it encodes. */
const FLEXBUFFERS: readonly (readonly [what: string, bytes: readonly number[], value: Value])[] = [
  ['null', [0, 0, 1], null],
  ['a number', [13, 4, 1], 13n],
  ['a negative number', [0xff, 4, 1], -1n],
  ['an unsigned 64-bit integer', [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 11, 8], (1n << 64n) - 1n],
  ['a float', [0, 0, 0x90, 0x40, 14, 4], 4.5],
  ['true', [1, 104, 1], true],
  ['a string', [3, 0x61, 0x62, 0x63, 0, 4, 20, 1], 'abc'],
  ['a vector of numbers', [3, 1, 2, 3, 3, 44, 1], [1n, 2n, 3n]],
  ['a pair', [1, 2, 2, 64, 1], [1n, 2n]],
  ['a vector of mixed types', [2, 1, 0, 4, 0, 4, 40, 1], [1n, null]],
  ['a map', [0x61, 0, 1, 3, 1, 1, 1, 5, 4, 2, 36, 1], { a: 5n }],
];

describe('FlexBuffers', () => {
  it.each(FLEXBUFFERS)('reads %s', (_, bytes, value) => {
    expect(readFlexbuffer(Uint8Array.from(bytes))).toEqual(value);
  });

  it('never throws on damaged bytes', () => {
    const bytes = fc.uint8Array({ maxLength: 64 });
    fc.assert(
      fc.property(bytes, (damaged) => {
        const decoded = decodeValue(Uint8Array.of(2, damaged.length, 0, 0, 0, ...damaged));
        expect(typeof decoded.ok).toBe('boolean');
      }),
      { numRuns: 2_000 },
    );
  });
});

describe('changing the version of a register', () => {
  /** The schema register as a Restate 1.8.1 node stores it when no service has ever been registered. */
  const NO_SERVICES = 'AjcAAABkZXBsb3ltZW50c192MgAAdmVyc2lvbgBzdWJzY3JpcHRpb25zAAADKBEaAwEDHggAKCgIBiQB';

  it('preserves its encoding and all other fields', () => {
    const bytes = new Uint8Array(Buffer.from(NO_SERVICES, 'base64'));
    const lifted = withVersion(bytes, 1_797_513_718);
    expect(lifted[0]).toBe(bytes[0]);
    expect(decodeValue(lifted)).toEqual({
      ok: true,
      value: { deployments_v2: [], subscriptions: [], version: 1_797_513_718n },
    });
    expect(decodeValue(withVersion(lifted, 7))).toMatchObject({ value: { version: 7n } });
    expect(withVersion(encodeValue({ version: 1n }), 2)).toEqual(encodeValue({ version: 2n }));
  });

  it('preserves the other members, whatever their type', () => {
    const letters = [0x61, 0, 0x62, 0, 0x63, 0];
    const keys = [3, 7, 6, 5];
    const map = Uint8Array.of(...letters, ...keys, 3, 1, 3, 0xff, 6, 1, 4, 8, 104, 6, 36, 1);
    expect(readFlexbuffer(map)).toEqual({ a: -1n, b: 6n, c: true });
    expect(readFlexbuffer(withNumber(map, 'b', 1n << 40n))).toEqual({ a: -1n, b: 1n << 40n, c: true });
  });
});

describe('JSON values', () => {
  const value: fc.Arbitrary<Value> = fc.letrec((tie) => ({
    value: fc.oneof(
      { depthSize: 'small' },
      fc.constant(null),
      fc.boolean(),
      fc.bigInt({ min: -(1n << 63n), max: (1n << 64n) - 1n }),
      fc.string(),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(
        fc.string().filter((key) => key !== '__proto__'),
        tie('value'),
        { maxKeys: 4 },
      ),
    ),
  })).value as fc.Arbitrary<Value>;

  it('survive a round trip, including numbers beyond 2^53 and strings that look like numbers', () => {
    fc.assert(
      fc.property(value, (before) => {
        expect(decodeValue(encodeValue(before))).toEqual({ ok: true, value: before });
      }),
    );
  });
});

describe('encoded registers', () => {
  const nodes: NodesConfiguration = {
    version: 12,
    clusterName: 'lab',
    fingerprint: 17_877_470_539_160_264_046n,
    features: ['controlled-idempotent-sharding'],
    nodes: [
      {
        id: 1,
        name: 'n1',
        generation: 4,
        address: 'http://127.0.0.1:5122/',
        location: 'eu.a',
        roles: ['log-server'],
        storageState: 'read-write',
        metadataState: 'member',
      },
    ],
  };
  const chains: Chains = {
    version: 5,
    defaultReplication: { zone: 2, node: 3 },
    logs: new Map([
      [
        0,
        [
          {
            kind: 'replicated',
            index: 0,
            base: 1n,
            logletId: 0n,
            nodeset: [1, 2, 3],
            sequencer: { id: 1, generation: 2 },
            replication: { node: 2 },
          },
          { kind: 'sealed', index: 0, base: 48_879n, permanent: true },
        ],
      ],
    ]),
  };

  it('decode to the original values', () => {
    expect(decodeNodes(encodeNodes(nodes, 1n))).toEqual({ ok: true, value: nodes });
    expect(decodeChains(encodeChains(chains))).toEqual({ ok: true, value: chains });
    const table = {
      version: 1,
      replication: { node: 2 },
      partitions: [{ id: 0, logId: 0, from: 0n, to: (1n << 64n) - 1n }],
    };
    expect(decodePartitionTable(encodePartitionTable(table))).toEqual({ ok: true, value: table });
    const epoch = {
      version: 3,
      partitionId: 0,
      epoch: 7n,
      leader: { id: 2, generation: 1 },
      currentVersion: 1,
      replicaSet: [1, 2],
      replication: { node: 2 },
    };
    expect(decodeEpoch(0, encodeEpoch(epoch, 1n))).toEqual({ ok: true, value: epoch });
  });

  it('can hold the chains of 1,000 logs', () => {
    const segments = [0, 1, 2, 3, 4].map((index) => segment(0, index, 1n + 10n * BigInt(index)));
    const logs = new Map(Array.from({ length: 1_000 }, (_, logId) => [logId, segments]));
    const decoded = decodeChains(encodeChains({ version: 7, logs }));
    expect(decoded.ok && decoded.value.logs.size).toBe(1_000);
  });

  it('are rejected with a one-line problem when they are malformed', () => {
    const wrong = encodeValue({ version: 1n, nodes: 'none' });
    expect(decodeNodes(wrong)).toMatchObject({ ok: false });
    expect(decodeChains(new Uint8Array())).toMatchObject({ ok: false });
    expect(decodeChains(Uint8Array.of(9, 1))).toEqual({
      ok: false,
      problem: 'It cannot be read: unknown encoding 9.',
    });
  });

  it.each(['{node: 2}', '{zone: 2}', '{node: 3, zone: 2}'])(
    'preserve the replication %s through parsing and formatting',
    (text) => {
      expect(formatReplication(parseReplication(text) ?? {})).toBe(text);
    },
  );
});
