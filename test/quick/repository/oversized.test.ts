import { mkdtemp, readdir, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';

const { key: own } = PrivateKey.generate();
const identity = await newIdentity();

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-oversized-'));
});
afterEach(() => rm(dir, { recursive: true }));

describe.each(['plain', 'signed', 'encrypted'])('in a repository that is %s', (kind) => {
  async function open() {
    const files = await openFileRepository(`file://${dir}`);
    if (kind === 'plain') return files;
    const age = kind === 'encrypted' ? ageKeys([identity.recipient], [identity]) : undefined;
    return new SignedRepository(new EncryptedRepository(files, age), { trusted: [own], own });
  }

  test.each([
    [`0-1-0000000165-${'a'.repeat(64)}.entries`, 2, 'the 165 bytes that its name states'],
    ['0000000000000002.json', 1_900, '512 MiB'],
    ['000002-replacement.restore', 1_900, '512 MiB'],
    ['1-2.batch', 500, '256 MiB'],
    ['1-2.records', 1_900, '1024 MiB'],
  ])('%s is damaged if it is padded to %i MiB', async (name, mebibytes, limit) => {
    const repository = await open();
    await repository.put(`a/${name}`, Buffer.alloc(165));
    expect(await repository.get(`a/${name}`)).toHaveLength(165);
    const [stored] = await readdir(join(dir, 'a'));
    await truncate(join(dir, 'a', stored), mebibytes * MIB);
    await expect(repository.get(`a/${name}`)).rejects.toMatchObject({
      failure: 'corrupt',
      detail: `it is larger than ${limit}`,
    });
  });
});
