import { mkdtemp, readdir, rm, truncate } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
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
    ['period.open', 3, '1 MiB'],
    ['1.json.set-aside', 3, '1 MiB'],
    ['repository.json', 3, '1 MiB'],
    ['clusters/c/generations/1.json', 3, '1 MiB'],
    ['clusters/c/retention/1.json', 3, '1 MiB'],
    ['restate-bases/1/origin.json', 3, '1 MiB'],
    ['restate-bases/1/promotion-2.json', 3, '1 MiB'],
    ['clusters/c/config/a.json', 70, '64 MiB'],
    ['restate-records/1/1/checkpoints/1.json', 70, '64 MiB'],
    ['clusters/c/origin.json', 600, '512 MiB'],
    ['clusters/c/logs/retention/1-A/1.json', 600, '512 MiB'],
    ['clusters/c/data/config/parts/a.json', 600, '512 MiB'],
    ['period-1.index', 500, '256 MiB'],
    ['1-2.batch', 500, '256 MiB'],
    ['1-2.records', 1_900, '1024 MiB'],
  ])('%s is damaged if it is padded to %i MiB', async (name, mebibytes, limit) => {
    const repository = await open();
    await repository.put(name, Buffer.alloc(165));
    expect(await repository.get(name)).toHaveLength(165);
    const folder = dirname(join(dir, name));
    const [stored] = (await readdir(folder)).filter((one) => one !== '.tmp');
    await truncate(join(folder, stored), mebibytes * MIB);
    // A failed assertion would print all bytes of the object.
    await expect(repository.get(name).then(() => 'read')).rejects.toMatchObject({
      failure: 'corrupt',
      detail: `it is larger than ${limit}`,
    });
  });
});
