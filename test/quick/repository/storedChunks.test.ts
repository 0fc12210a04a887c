import { randomBytes } from 'node:crypto';
import { expect, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { hideObjects } from '../../../src/repository/checks/knownDamage.ts';
import { Bases } from '../../../src/repository/restate/bases/bases.ts';
import { StoredChunks } from '../../../src/repository/restate/bases/storedChunks.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

const BYTES = randomBytes(2 * 65_536);
const DIGEST = sha256(BYTES);
const FILE = { name: '1.sst', bytes: BYTES.length, identity: DIGEST, chunks: [DIGEST] };
const OWN = PrivateKey.generate().key;
const IDENTITIES = [await newIdentity(), await newIdentity()];

function open(store: MemoryRepository, recipients: number | undefined): Bases {
  if (recipients === undefined) return new Bases(store, 7n);
  const age = ageKeys(
    IDENTITIES.slice(0, recipients).map(({ recipient }) => recipient),
    IDENTITIES,
  );
  return new Bases(
    new SignedRepository(new EncryptedRepository(store, age), { trusted: [OWN], own: OWN }),
    7n,
  );
}

test.each([
  ['plain', undefined, undefined],
  ['signed', 0, 0],
  ['encrypted', 1, 1],
  ['newly encrypted', 0, 1],
  ['re-keyed', 2, 1],
])('reuses a chunk without a read, unless its size is wrong (%s)', async (_, before, now) => {
  const store = new MemoryRepository();
  await open(store, before).writeChunk(BYTES, DIGEST);
  const bases = open(store, now);
  const get = vi.spyOn(store, 'get');
  const intact = await StoredChunks.list(bases);
  expect([intact.holdsFile(FILE), await intact.store(BYTES, DIGEST)]).toEqual([true, true]);
  expect(get).not.toHaveBeenCalled();

  const [name] = await toArray(store.list(bases.chunksPrefix));
  await store.put(name, (await store.get(name)).subarray(0, -1));
  const damaged = await StoredChunks.list(bases);
  expect([damaged.holdsFile(FILE), await damaged.store(BYTES, DIGEST)]).toEqual([false, true]);
  expect(sha256(await bases.readChunk(DIGEST))).toBe(DIGEST);
});

test('a chunk that two views hide is replaced in both', async () => {
  const store = new MemoryRepository();
  const key = new Bases(store, 7n).chunkKey(DIGEST);
  await store.put(key, new Uint8Array());
  const bases = new Bases(hideObjects(hideObjects(store, new Set([key])), new Set([key])), 7n);
  expect(await bases.writeChunk(BYTES, DIGEST)).toBe(true);
  expect(await bases.storedChunks()).toEqual(new Set([DIGEST]));
});
