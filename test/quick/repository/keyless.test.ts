import { expect, test } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import { readRepository } from '../../../src/engines/native/observe/inventories.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { probeRepository, type Repository } from '../../../src/repository/repository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { keyless } from '../../../src/repository/signed/keyless.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { TestCluster } from '../../support/cluster.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect } from '../../support/snapshots.ts';

const BYTES = Buffer.from('{}');

/**
 * Returns a repository, opened without keys, in which cluster `a` has started to sign its objects and `b` has
 * not.
 */
async function upgraded(): Promise<Repository> {
  const below = new MemoryRepository();
  const own = PrivateKey.generate().key;
  const signed = new SignedRepository(below, { trusted: [own], own });
  await below.put('clusters/a/logs/1.json', BYTES);
  await signed.put('clusters/a/logs/2.json', BYTES);
  await below.put('clusters/b/logs/1.json', BYTES);
  return keyless(below);
}

test('refuses to list a signing cluster without a key, instead of showing only its unsigned objects', async () => {
  const repository = await upgraded();
  const refused = { code: 'E_CONFIG', message: expect.stringContaining('has no keys') };
  for (const prefix of ['clusters/a/', 'clusters/a/logs/', 'clusters/'])
    await expect(collect(repository.list(prefix))).rejects.toMatchObject(refused);
  expect(await collect(repository.list('clusters/b/'))).toEqual(['clusters/b/logs/1.json']);
});

test('uses a full or read-only repository as evidence, but does not rely on fencing it', async () => {
  let isFull = false;
  class Filling extends MemoryRepository {
    override async putIfAbsent(key: string, bytes: Uint8Array) {
      if (isFull) throw new PortError('denied', { subject: `put ${key}`, message: 'ENOSPC' });
      return await super.putIfAbsent(key, bytes);
    }
    override probe() {
      return probeRepository(this, 'probe/x');
    }
  }
  const repository = new Filling();
  const { clock, random, clusterId } = await TestCluster.start({
    repository,
    snapshots: 'required',
  });
  const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' });
  isFull = true;
  const { chains, evidence } = await readRepository({ snapshots } as never);
  expect(chains).toHaveLength(1);
  expect(evidence).toMatchObject({ canFence: false, readOnly: expect.stringContaining('ENOSPC') });
});
