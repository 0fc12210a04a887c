import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { crc32c } from '../../../src/core/codec/common.ts';
import { PortError } from '../../../src/core/errors.ts';
import { checkObject, LARGE_OBJECT_BYTES } from '../../../src/repository/native/data/checkObject.ts';
import { encodeDataObject } from '../../../src/repository/native/data/dataObject.ts';
import { objectKey } from '../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { Semaphore } from '../../../src/system/concurrency.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { aChain } from '../../support/chains.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

const { clusterId, logId, segments } = aChain();
const { logletId } = segments[0];

function randomEntries() {
  return Array.from({ length: LARGE_OBJECT_BYTES / 4_096 }, (_, index) => {
    const payload = randomBytes(4_096);
    return { position: BigInt(index), payload, crc: crc32c(payload) };
  });
}

async function storeObject(repository = new MemoryRepository()) {
  const open = (methods = {}) => new LogArchive({ repository: withMethods(repository, methods), clusterId });
  const object = await open().putObject(logId, logletId, randomEntries());
  const key = objectKey(clusterId, logId, logletId, object);
  const { from, to } = object;
  const downloads = new Semaphore(1);
  return {
    repository,
    key,
    object,
    intact: Buffer.from(await repository.get(key)),
    /** Other entries, with valid checksums. */
    forged: encodeDataObject({ clusterId, logId, logletId, from, to }, randomEntries()),
    check: (methods = {}, isThorough = false) =>
      checkObject(open(methods), { logId, logletId, object }, { isThorough, downloads }),
    read: () => open().readObject(logId, logletId, object),
  };
}

const DAMAGE = {
  flip: (bytes, at) => bytes.fill(bytes[at] ^ 16, at, at + 1),
  zero: (bytes, at, length) => bytes.fill(0, at, Math.min(bytes.length, at + length)),
  truncate: (bytes, at) => bytes.subarray(0, at),
  extend: (bytes, _, length) => Buffer.concat([bytes, Buffer.alloc(length)]),
  misplace: (bytes, at, length) =>
    Buffer.concat([bytes.subarray(0, at), bytes.subarray(0, length), bytes.subarray(at + length)]),
};

test('finds accidental damage at every place of a large object', async () => {
  const { repository, key, intact, check } = await storeObject();
  expect(await check()).toBe('read');
  const places = fc.oneof(fc.nat(300), fc.nat(intact.length - 1));
  await fc.assert(
    fc.asyncProperty(
      fc.constantFrom(...Object.keys(DAMAGE)),
      places,
      fc.integer({ min: 1, max: 65_536 }),
      async (kind, at, length) => {
        const damaged = DAMAGE[kind](Buffer.from(intact), at, length);
        await repository.put(key, damaged);
        expect(await check()).toBe(damaged.equals(intact) ? 'read' : 'damaged');
      },
    ),
  );
  await repository.delete(key);
  expect(await check()).toBe('damaged');
});

test('accepts the digest that the store reports, unless the check is thorough', async () => {
  const { repository, key, object, intact, check } = await storeObject();
  const storedDigest = async () => object.sha256;
  await repository.put(key, DAMAGE.flip(intact, 5_000));
  expect(await check({ storedDigest })).toBe('reported');
  expect(await check({ storedDigest }, true)).toBe('damaged');
});

test('verifies an object completely if the store reports another digest', async () => {
  const { repository, key, forged, check } = await storeObject();
  const storedDigest = async () => sha256(forged);
  expect(await check({ storedDigest })).toBe('read');
  await repository.put(key, forged);
  expect(await check({ storedDigest })).toBe('damaged');
});

test('downloads an object if the store cannot report its digest, and fails if the store is down', async () => {
  const { check } = await storeObject();
  const failing = (failure) => () =>
    Promise.reject(new PortError(failure, { subject: 'request', message: 'a test' }));
  for (const failure of ['denied', 'unavailable'])
    expect(await check({ storedDigest: failing(failure) })).toBe('read');
  const down = failing('unavailable');
  await expect(check({ storedDigest: down, get: down })).rejects.toMatchObject({ failure: 'unavailable' });
});

test('downloads wait for their turn, but a request for a digest does not', async () => {
  const { object, check } = await storeObject();
  const get = vi.fn(() => new Promise(() => {}));
  void check({ get });
  void check({ get }, true);
  void check({ get, storedDigest: async () => 'another digest' });
  await nextTurn();
  expect(await check({ storedDigest: async () => object.sha256 })).toBe('reported');
  expect(get).toHaveBeenCalledOnce();
});

test('a forged object in an unsigned repository passes the check, but is never returned to a reader', async () => {
  const { repository, key, forged, check, read } = await storeObject();
  await repository.put(key, forged);
  expect(await check()).toBe('read');
  await expect(read()).rejects.toMatchObject({ failure: 'corrupt' });
});

test('finds a forged object in a signed repository, whatever the store reports', async () => {
  const { key: own } = PrivateKey.generate();
  const signed = new SignedRepository(new MemoryRepository(), { trusted: [own], own });
  const { key, object, forged, check } = await storeObject(signed);
  await signed.put(key, forged);
  expect(await check({ storedDigest: async () => object.sha256 })).toBe('damaged');
});
