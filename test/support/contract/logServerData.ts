import { createHash, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { crc32c } from '../../../src/core/codec/common.ts';
import { logletId } from '../../../src/core/ids.ts';
import type { Given } from './logServer.ts';
import {
  describeLoglet,
  entries,
  entry,
  GENERATION,
  only,
  openLoglet,
  random,
  refusal,
  texts,
  value,
} from './logServerWorld.ts';

export function dataContract(given: Given): void {
  storing(given);
  reading(given);
  repairing(given);
}

function storing({ world, server }: Given): void {
  test('digest is equal for equal entries, and is refused for a range that the store does not hold', async () => {
    const { logletId } = await openLoglet(world().servers);
    const [one, two] = world().servers;
    if (one === undefined || two === undefined) throw new Error('too few servers');
    value(await one.store({ logletId, entries: entries(0n, 4n), knownCommitted: 0n }));
    value(await two.store({ logletId, entries: entries(0n, 5n), knownCommitted: 0n }));
    const [first, second] = [
      { from: 0n, to: 4n },
      { from: 0n, to: 9n },
    ];
    const told = value(await one.digest({ logletId, ...first }));
    expect(told).toMatchObject({ to: 4n, sha256: expect.stringMatching(/^[0-9a-f]{64}$/) });
    expect(value(await two.digest({ logletId, ...first }))).toEqual(told);
    expect(value(await one.digest({ logletId, ...second }))).toEqual(told);
    expect(value(await two.digest({ logletId, ...second }))).toMatchObject({ to: 5n });
    expect(refusal(await one.digest({ logletId, from: 4n, to: 5n }))).toBe('gap');
  });

  test('a digest covers the length and the payload of each entry, as in every release', async () => {
    const one = server();
    const { logletId } = await openLoglet([one]);
    const payloads = [0, 30_000, 35_520, 0, 0, 1, 70_000, 65_528, 9].map((size) => randomBytes(size));
    const stored = payloads.map((payload, at) => ({ position: BigInt(at), payload, crc: crc32c(payload) }));
    value(await one.store({ logletId, entries: stored, knownCommitted: 0n }));
    const hash = createHash('sha256');
    for (const payload of payloads)
      hash.update(payload.length.toString(16).padStart(8, '0'), 'hex').update(payload);
    expect(value(await one.digest({ logletId, from: 0n, to: 9n })).sha256).toBe(hash.digest('hex'));
  });

  test('readMany skips a range that the store lacks, and stops when its reply is full', async ({ skip }) => {
    const one = server();
    skip(one.readMany === undefined);
    const { logletId } = await openLoglet([one]);
    const stored = [...entries(0n, 3n), entry(3n, 'x'.repeat(600_000))];
    value(await one.store({ logletId, entries: stored, knownCommitted: 0n }));
    const results = await one.readMany([1n, 7n, 3n, 0n].map((from) => ({ logletId, from, to: from + 2n })));
    expect(results.map((result) => result.entries.map(({ crc }) => crc))).toEqual([
      [stored[1].crc, stored[2].crc],
      [],
      [stored[3].crc],
    ]);
  });

  test('store refuses an unprovisioned or inactive loglet, a gap and a conflicting entry', async () => {
    const one = server();
    const descriptor = await describeLoglet([one]);
    const { logletId: id } = descriptor;
    const store = (...sent: ReturnType<typeof entries>) =>
      one.store({ logletId: id, entries: sent, knownCommitted: 0n });
    expect(refusal(await store(entry(0n)))).toBe('notProvisioned');
    value(await one.provision(GENERATION, descriptor));
    expect(refusal(await store(entry(0n)))).toBe('notActivated');
    value(await one.activate(GENERATION, id, 1));
    expect(await store(entry(1n))).toEqual({ ok: false, refusal: { code: 'gap', localTail: 0n } });
    expect(value(await store(...entries(0n, 3n))).localTail).toBe(3n);
    expect(value(await store(...entries(1n, 5n))).localTail).toBe(5n);
    expect(await store(entry(4n), entry(5n))).toMatchObject({ ok: true });
    // One conflicting entry causes the whole batch to be refused, and none of it is stored.
    expect(await store(entry(5n, 'other'), entry(6n))).toEqual({
      ok: false,
      refusal: { code: 'conflict', position: 5n },
    });
    expect(value(only(await one.states([id]))).localTail).toBe(6n);
  });

  test('a sealed copy refuses even entries that it holds, and does not advance knownCommitted', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 2n), knownCommitted: 1n }));
    await one.seal(GENERATION, [id]);
    const again = await one.store({ logletId: id, entries: entries(0n, 2n), knownCommitted: 2n });
    expect(again).toEqual({ ok: false, refusal: { code: 'sealed', localTail: 2n } });
    expect(value(only(await one.states([id]))).knownCommitted).toBe(1n);
  });

  test('a thousand entries, including empty ones, are read back byte for byte', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    const sent = entries(0n, 1_000n).map((each) =>
      each.position % 10n === 0n ? entry(each.position, '') : each,
    );
    value(await one.store({ logletId: id, entries: sent, knownCommitted: 1_000n }));
    const read = value(await one.read({ logletId: id, from: 0n, to: 1_000n }));
    expect(texts(read.entries)).toEqual(texts(sent));
    expect(read.entries.map(({ position, crc }) => [position, crc])).toEqual(
      sent.map(({ position, crc }) => [position, crc]),
    );
  });
}

function reading({ server }: Given): void {
  test('a store serves only entries below knownCommitted, unless uncommitted ones are requested', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 4n), knownCommitted: 2n }));
    const served = value(await one.read({ logletId: id, from: 0n, to: 10n }));
    expect(texts(served.entries)).toEqual(['entry 0', 'entry 1']);
    expect(served.knownCommitted).toBe(2n);
    expect(refusal(await one.read({ logletId: id, from: 2n, to: 3n }))).toBe('notServed');
    const uncommitted = value(await one.read({ logletId: id, from: 2n, to: 9n, uncommitted: true }));
    expect(texts(uncommitted.entries)).toEqual(['entry 2', 'entry 3']);
    expect(refusal(await one.read({ logletId: id, from: 4n, to: 5n, uncommitted: true }))).toBe('gap');
    expect(value(await one.read({ logletId: id, from: 3n, to: 3n })).entries).toEqual([]);
    const unknown = logletId(random.ulid());
    expect(refusal(await one.read({ logletId: unknown, from: 0n, to: 1n }))).toBe('notProvisioned');
  });

  test('knownCommitted never decreases', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 4n), knownCommitted: 3n }));
    value(await one.store({ logletId: id, entries: [], knownCommitted: 1n }));
    expect(value(only(await one.states([id]))).knownCommitted).toBe(3n);
  });

  test('a read returns as many entries as fit in maxBytes, and at least one', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 9n), knownCommitted: 9n }));
    const tiny = value(await one.read({ logletId: id, from: 3n, to: 9n, maxBytes: 1 }));
    expect(texts(tiny.entries)).toEqual(['entry 3']);
    const some = value(await one.read({ logletId: id, from: 3n, to: 9n, maxBytes: 15 }));
    expect(texts(some.entries)).toEqual(['entry 3', 'entry 4']);
  });
}

function repairing({ server }: Given): void {
  test('repair appends only at the tail of a sealed copy, and does not advance knownCommitted', async () => {
    const one = server();
    const { logletId: id } = await openLoglet([one]);
    value(await one.store({ logletId: id, entries: entries(0n, 2n), knownCommitted: 1n }));
    expect(refusal(await one.repair(GENERATION, id, entries(2n, 3n)))).toBe('notSealed');
    await one.seal(GENERATION, [id]);
    expect(refusal(await one.repair(GENERATION, id, entries(3n, 4n)))).toBe('gap');
    const repaired = value(await one.repair(GENERATION, id, entries(1n, 4n)));
    expect(repaired).toMatchObject({ localTail: 4n, knownCommitted: 1n, sealed: true });
    expect(value(await one.repair(GENERATION, id, entries(1n, 4n)))).toEqual(repaired);
    expect(refusal(await one.repair(GENERATION, id, [entry(1n, 'other')]))).toBe('conflict');
  });
}
