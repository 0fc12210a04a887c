import { deflateSync, inflateSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { digestOf } from '../../../../src/core/canonical.ts';
import { decodeAnyRegister, decodeRegister, encodeRegister } from '../../../../src/core/codec/chain.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { packSegments } from '../../../../src/core/codec/packedSegments.ts';
import { isPlainWithin } from '../../../../src/core/codec/plainSize.ts';
import { logId, serverId } from '../../../../src/core/ids.ts';
import { type Chain, chainDigest, type Segment, trimChain } from '../../../../src/core/native/chain.ts';
import { measureRegister, type RegisterLimit } from '../../../../src/core/native/registerSize.ts';
import { aChain } from '../../../support/chains.ts';
import { longChain, longer, randomUuid } from '../../../support/longChains.ts';

const LOG = logId('1');
const ETCD: RegisterLimit = { of: 'etcd', bytes: 1_572_864 - 8_192 };
const compact = (chain: Chain): string => encodeRegister(chain.logId, chain, 0);

test('a small chain is stored exactly as earlier releases stored it', () => {
  const chain = longChain(1_000);
  expect(encodeRegister(LOG, chain)).toBe(toJson({ schemaVersion: 1, digest: chainDigest(chain), chain }));
});

test("20,000 segments with random ids fit into etcd's default limit, with room for more", () => {
  const chain = longChain(20_000);
  expect(measureRegister(chain, ETCD)?.isFull).toBe(false);
  const text = encodeRegister(LOG, chain);
  expect(JSON.parse(text)).toMatchObject({ schemaVersion: 2, digest: chainDigest(chain) });
  // Earlier releases require `chain`, so none of them can mistake this value for a shorter chain.
  expect(JSON.parse(text)).not.toHaveProperty('chain');
});

test('the compact form keeps every field of a trimmed chain', () => {
  const whole = longChain(8, { frozen: true, dismissed: [] });
  const other = longChain(40).segments.flatMap(({ nodeset }) => nodeset);
  const changes = (segment: Segment): Partial<Segment>[] => {
    const span = { from: segment.start, to: segment.start + 1n };
    return [
      {},
      { snapshotRequired: false, durability: { kind: 'any-of', quorums: [[serverId('a')]] } },
      { lost: [span], loss: { from: span.from, fencedOutside: [serverId('s9')], reason: 'für "packed":' } },
      { copies: other.filter((one) => !segment.nodeset.includes(one)).slice(0, 1) },
      { kind: 'archive', archive: { repositoryId: randomUuid('r'), manifest: digestOf(1), spans: [span] } },
    ];
  };
  const segments = whole.segments.map((segment, at) => {
    const { sequencer: _, ...rebuilt } = segment;
    return at === 5 ? rebuilt : { ...segment, ...changes(segment)[at] };
  });
  const chain = trimChain({ ...whole, segments }, segments[1]?.start ?? 0n);
  expect(decodeRegister(LOG, compact(chain))).toStrictEqual({ ok: true, value: chain });
  expect(decodeRegister(LOG, encodeRegister(LOG, chain))).toStrictEqual({ ok: true, value: chain });
});

test('the compact form distinguishes members with one store id, and sequencers with one incarnation', () => {
  const base = longChain(12);
  const [{ nodeset, sequencer }] = base.segments;
  const segments = base.segments.map((segment, at) => ({
    ...segment,
    nodeset: nodeset.map((member) => ({ ...member, location: `local/z${at % 3}/r1` })),
    sequencer: { ...sequencer, serverId: nodeset[at % 3].serverId },
  }));
  const chain = { ...base, segments };
  expect(decodeRegister(LOG, ` ${compact(chain)}`)).toStrictEqual({ ok: true, value: chain });
});

test('a changed or truncated compact register never decodes to another chain', () => {
  const chain = longChain(3);
  const text = compact(chain);
  for (let at = 0; at < text.length; at += 3) {
    const changed = `${text.slice(0, at)}${text[at] === 'A' ? 'B' : 'A'}${text.slice(at + 1)}`;
    const decoded = decodeAnyRegister(changed);
    if (decoded.ok) expect(decoded.value).toEqual(chain);
    expect(decodeAnyRegister(text.slice(0, at)).ok).toBe(false);
  }
});

function withColumns(text: string, change: object): string {
  const register = JSON.parse(text);
  const columns = JSON.parse(inflateSync(Buffer.from(register.packed, 'base64')).toString());
  const packed = deflateSync(JSON.stringify({ ...columns, ...change })).toString('base64');
  return JSON.stringify({ ...register, packed });
}

test('tells a damaged compact register from one that a newer version wrote', () => {
  const chain = longChain(3);
  const register = JSON.parse(compact(chain));
  const newer = [
    JSON.stringify({ ...register, schemaVersion: 3 }),
    JSON.stringify({ ...register, future: true }),
    toJson({ ...register, head: { ...register.head, future: 1 }, digest: digestOf({ ...chain, future: 1 }) }),
    withColumns(compact(chain), { future: [] }),
  ];
  for (const text of newer) expect(decodeAnyRegister(text)).toMatchObject({ isUnknownVersion: true });
  const damaged = [
    JSON.stringify({ ...register, packed: register.packed.slice(0, -8) }),
    JSON.stringify({ ...register, head: { ...register.head, version: 0 } }),
    withColumns(compact(chain), { details: [0, 0, 7] }),
    withColumns(compact(chain), { lengths: [] }),
  ];
  for (const text of damaged)
    expect(decodeAnyRegister(text)).toEqual({ ok: false, problem: expect.any(String) });
});

test('the size estimate is exact at the boundary, even with the longest names', () => {
  const [first] = aChain().segments;
  const sequencer = { ...first?.sequencer, serverId: 's'.repeat(128) };
  const largest = { index: 1_000_000, start: 2n ** 62n, end: 2n ** 62n, snapshotRequired: false, sequencer };
  const segment = { ...first, ...largest, copies: [], lost: [], loss: {}, archive: {} } as unknown as Segment;
  const chain = aChain({ segments: Array.from({ length: 100 }, () => segment) });
  const { length } = toJson(chain);
  expect([isPlainWithin(chain, length - 1), isPlainWithin(chain, length)]).toEqual([false, true]);
});

test('a register is reported once it uses half of the size limit, and counts as full before it reaches the limit', () => {
  const chain = longChain(500);
  const sizeBytes = compact(chain).length;
  const at = (share: number) => measureRegister(chain, { of: 'etcd', bytes: Math.round(sizeBytes / share) });
  expect(at(0.49)).toBeUndefined();
  expect(at(0.51)).toMatchObject({ sizeBytes, isFull: false });
  expect(at(0.9)).toMatchObject({ sizeBytes, isFull: true });
  expect(measureRegister(chain, { of: 'http', bytes: 2 * sizeBytes })?.isFull).toBe(true);
});

test('a chain that continues the last one gets the same text as if it were new, and decodes again', () => {
  let chain = decodeRegister(LOG, compact(longChain(300))).value;
  for (const change of [longer, longer, (one) => trimChain(one, one.segments[70].start), longer]) {
    chain = change(chain);
    const text = compact(chain);
    // The leading space keeps the decoder from finding the text in its cache.
    const decoded = decodeRegister(LOG, ` ${text}`);
    expect(decoded).toStrictEqual({ ok: true, value: chain });
    expect(JSON.parse(text).packed).toBe(packSegments(structuredClone(chain.segments)));
    chain = decoded.value;
  }
});

test.each([
  ['an invalid id', (chain) => withLast(chain, { logletId: 'no id' })],
  ['an invalid sequencer', (chain) => withLast(chain, { sequencer: { serverId: 's1', incarnation: '?' } })],
  ['an unknown field', (chain) => withLast(chain, { colour: 'red' })],
  ['a hole', (chain) => withLast(chain, { start: chain.segments.at(-1).start + 1n })],
  ['an invalid head', (chain) => ({ ...chain, clusterId: 'no id' })],
])('refuses to encode a chain that continues the last one with %s', (_, spoil) => {
  const known = decodeRegister(LOG, ` ${compact(longChain(301))}`).value;
  expect(() => compact(spoil(longer(known)))).toThrow('not a chain of log 1');
});

function withLast(chain, change) {
  return { ...chain, segments: chain.segments.with(-1, { ...chain.segments.at(-1), ...change }) };
}
