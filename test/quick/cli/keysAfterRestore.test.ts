import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { readKeys } from '../../../src/engines/common/signing.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { listLineage, writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { runMain } from '../../support/inProcess.ts';

/** Cluster 3 was restored from cluster 2, and cluster 2 from cluster 1. Cluster 9 is unrelated. */
const objectOf = (fingerprint) => `restate-records/${fingerprint}/records`;

let dir = '';
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'vlog-dr-keys-'));
  await configure();
});
afterEach(() => rm(dir, { recursive: true }));

async function configure(keys?) {
  const config = {
    driver: 'restate',
    cluster: { name: 'orders', fingerprint: '3' },
    addresses: ['http://127.0.0.1:1'],
    repository: { url: `file://${dir}/repo`, keys },
    stateDir: join(dir, 'state'),
  };
  await writeFile(join(dir, 'vlog-dr.yaml'), stringify(config));
}

async function keys(...args) {
  const { stdout, stderr } = await runMain(['keys', ...args, '--json'], { cwd: dir });
  const result = JSON.parse(stdout);
  expect(result.error).toBeUndefined();
  return { ...result, stderr };
}

async function open(key?) {
  const raw = await openFileRepository(`file://${dir}/repo`);
  return key ? new SignedRepository(raw, await readKeys({ trusted: [key.key], file: key.file })) : raw;
}

async function fill(repository) {
  for (const fingerprint of [1, 2, 3, 9])
    await repository.putIfAbsent(objectOf(fingerprint), Buffer.from('records'));
  for (const [fingerprint, replaces] of [
    ['3', '2'],
    ['2', '1'],
  ])
    await writeOrigin(repository, {
      fingerprint,
      replaces,
      source: { fingerprint: replaces, at: 1 },
      restoredAt: 2,
    });
}

async function expectWholeHistory(repository) {
  const readable = [];
  for await (const { fingerprint } of listLineage(repository, 3n))
    if (await repository.get(objectOf(fingerprint))) readable.push(fingerprint);
  expect(readable).toEqual([3n, 2n, 1n]);
  expect(await repository.get(objectOf(9))).toBeUndefined();
}

test('revoking a key keeps the backups of the clusters that restores have replaced', async () => {
  const first = await keys('create');
  await configure({ trusted: [first.key], file: first.file });
  await fill(await open(first));
  const next = await keys('rotate');
  await configure({ trusted: [first.key, next.key], file: next.file });
  await keys('revoke', first.key, '--apply', '--yes');
  await expectWholeHistory(await open(next));
});

test('starting to sign keeps the unsigned backups of the clusters that restores have replaced', async () => {
  await fill(await open());
  const key = await keys('create');
  await configure({ trusted: [key.key], file: key.file });
  await keys('revoke', 'unsigned', '--apply', '--yes');
  await expectWholeHistory(await open(key));
});

test('a damaged origin is reported, and does not prevent revoking a key', async () => {
  await fill(await open());
  await writeFile(join(dir, 'repo/restate-bases/2/origin.json'), '{');
  const key = await keys('create');
  await configure({ trusted: [key.key], file: key.file });
  const revoked = await keys('revoke', 'unsigned', '--apply', '--yes');
  expect(revoked.stderr).toContain('restate-bases/2/origin.json');
  expect(await (await open(key)).get(objectOf(2))).toBeDefined();
});
