import { randomBytes } from 'node:crypto';
import { brotliCompressSync } from 'node:zlib';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { crc32c } from '../../../src/core/codec/common.ts';
import { clusterId, logId, logletId } from '../../../src/core/ids.ts';
import { findDamage } from '../../../src/repository/checks/content.ts';
import { hideObjects } from '../../../src/repository/checks/knownDamage.ts';
import { compressObject, expandObject } from '../../../src/repository/native/data/compression.ts';
import { encodeDataObject } from '../../../src/repository/native/data/dataObject.ts';
import { objectKey } from '../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import type { Repository } from '../../../src/repository/repository.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

const HEAD = {
  clusterId: clusterId('0b7e3c52-6f0d-4c1e-9a57-3d2f8e41b6a9'),
  logId: logId('orders'),
  logletId: logletId('01ARZ3NDEKTSV4RRFFQ69G5FAV'),
  from: 0n,
};

const toEntries = (payloads: readonly Buffer[]) =>
  payloads.map((payload, index) => ({ position: BigInt(index), payload, crc: crc32c(payload) }));
const events = (length: number) =>
  Array.from({ length }, (_, id) => Buffer.from(JSON.stringify({ id, type: 'order.created' })));

async function store(repository: Repository, payloads: readonly Buffer[], compression?: boolean) {
  const { clusterId, logId, logletId } = HEAD;
  const archive = new LogArchive({ repository, clusterId, compression }).withRepository(repository);
  const object = await archive.putObject(logId, logletId, toEntries(payloads));
  const key = objectKey(clusterId, logId, logletId, object);
  const stored = Buffer.from((await repository.get(key)) ?? []);
  const read = () => new LogArchive({ repository, clusterId }).readObject(logId, logletId, object);
  return { object, key, stored, read, isCompressed: sha256(stored) !== object.sha256 };
}

test.each([100, 10_000])('stores %i text entries in a fraction of their size', async (count) => {
  const repository = new MemoryRepository();
  const { object, key, stored, read } = await store(repository, events(count));
  expect(stored.length).toBeLessThan(object.sizeBytes / 5);
  expect(sha256(encodeDataObject(HEAD, await read()))).toBe(object.sha256);
  expect(await findDamage(repository, key)).toBeUndefined();
});

test.each([4, 400])('does not compress %i random entries', async (length) => {
  const payloads = Array.from({ length }, () => randomBytes(1_000));
  expect((await store(new MemoryRepository(), payloads)).isCompressed).toBe(false);
});

test.each([
  [undefined, true],
  [false, false],
] as const)('with the setting %s, compresses: %s', async (setting, expected) => {
  expect((await store(new MemoryRepository(), events(100), setting)).isCompressed).toBe(expected);
});

test('a damaged object is replaced under its name after the setting has changed', async () => {
  const repository = new MemoryRepository();
  const { key, read } = await store(repository, events(100), false);
  await repository.put(key, Buffer.from('damaged'));
  const replaced = await store(hideObjects(repository, new Set([key])), events(100), true);
  expect(replaced).toMatchObject({ key, isCompressed: true });
  expect([...(await read())]).toHaveLength(100);
});

test('reports every inverted byte and every truncation of a compressed object as damage', async () => {
  const repository = new MemoryRepository();
  const { key, stored, read } = await store(repository, events(20));
  for (let at = 0; at < stored.length; at += 1)
    for (const bytes of [
      stored.subarray(0, at),
      stored.map((byte, index) => (index === at ? ~byte : byte)),
    ]) {
      await repository.put(key, bytes);
      await expect(read()).rejects.toMatchObject({ failure: 'corrupt' });
      expect(await findDamage(repository, key)).toBeDefined();
    }
});

test.each([true, false])(
  'rejects an entry that was stored with a wrong checksum (compression: %s)',
  async (compression) => {
    const { clusterId, logId, logletId } = HEAD;
    const archive = new LogArchive({ repository: new MemoryRepository(), clusterId, compression });
    const entries = toEntries(events(100)).map((entry, index) =>
      index === 50 ? { ...entry, crc: 1 } : entry,
    );
    const object = await archive.putObject(logId, logletId, entries);
    await expect(archive.readObject(logId, logletId, object)).rejects.toMatchObject({ failure: 'corrupt' });
  },
);

test.each([0, 1_000, 500_000, 9_999_999_999])(
  'rejects 1 MB under a name that says %i bytes',
  async (size) => {
    const stored = Buffer.concat([Buffer.from('VLDB'), brotliCompressSync(Buffer.alloc(1_000_000))]);
    await expect(expandObject(stored, size)).rejects.toMatchObject({ failure: 'corrupt' });
  },
);

test('any entries expand to the bytes that were compressed', async () => {
  const payload = fc.tuple(fc.string(), fc.nat(50)).map(([text, times]) => Buffer.from(text.repeat(times)));
  await fc.assert(
    fc.asyncProperty(fc.array(payload, { minLength: 1 }), async (payloads) => {
      const bytes = encodeDataObject(HEAD, toEntries(payloads));
      expect((await expandObject(await compressObject(bytes), bytes.length)).equals(bytes)).toBe(true);
    }),
  );
});
