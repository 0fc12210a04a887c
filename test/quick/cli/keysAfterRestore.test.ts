import { mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { sha256 } from '../../../src/core/canonical.ts';
import { PortError } from '../../../src/core/errors.ts';
import { listRetained, retainObjects } from '../../../src/engines/common/signers.ts';
import { readKeys } from '../../../src/engines/common/signing.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { OWN_PREFIXES } from '../../../src/repository/layout.ts';
import { listLineage, writeOrigin } from '../../../src/repository/restate/bases/origins.ts';
import { ageKeys, newIdentity } from '../../../src/repository/signed/age.ts';
import { EncryptedRepository } from '../../../src/repository/signed/encryptedRepository.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { SignedRepository } from '../../../src/repository/signed/signedRepository.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { runMain } from '../../support/inProcess.ts';
import { collect } from '../../support/snapshots.ts';

/** Cluster 3 was restored from cluster 2, and cluster 2 from cluster 1. Cluster 9 is unrelated. */
const objectOf = (fingerprint) => `restate-records/${fingerprint}/histories/0000000001.json`;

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
  const { code, stdout, stderr } = await runMain(['keys', ...args, '--json'], { cwd: dir });
  const result = JSON.parse(stdout);
  expect(result.error).toBeUndefined();
  return { ...result, code, stderr };
}

async function open(key?, ...others) {
  const raw = await openFileRepository(`file://${dir}/repo`);
  if (key === undefined) return raw;
  const trusted = [key, ...others].map((one) => one.key);
  return new SignedRepository(raw, await readKeys({ trusted, file: key.file }));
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
  expect(await (await open(key)).get(objectOf(9))).toBeUndefined();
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

/** Returns the two keys after the first two steps of a rotation. */
async function beginRotation(write = fill) {
  const first = await keys('create');
  await configure({ trusted: [first.key], file: first.file });
  await write(await open(first));
  const next = await keys('rotate');
  await configure({ trusted: [first.key, next.key], file: next.file });
  return { first, next };
}

const NATIVE_OBJECT = 'clusters/0b8f6c1e-52a7-4d3b-9c41-7e2d5a6f8b90/origin.json';

test('revoking a key keeps all that it has signed, whichever cluster or engine wrote it', async () => {
  const { key: stranger } = PrivateKey.generate();
  const foreign = new SignedRepository(await open(), { trusted: [stranger], own: stranger });
  await foreign.putIfAbsent(objectOf(8), Buffer.from('records'));
  const { first, next } = await beginRotation(async (repository) => {
    await fill(repository);
    await repository.putIfAbsent(NATIVE_OBJECT, Buffer.from('{}'));
  });
  const before = await collect((await open(first)).list(''));
  expect(await keys('revoke', first.key, '--apply', '--yes')).toMatchObject({ code: 0, unused: [] });
  const after = await collect((await open(next)).list(''));
  expect(after.filter((key) => !key.startsWith('kept/'))).toEqual(before);
  await configure({ trusted: [next.key], file: next.file });
  expect(await keys('list')).toMatchObject({ code: 0, kept: before.length });
});

test('starting to sign keeps the unsigned backups of every cluster that a restore relates to this one', async () => {
  const raw = await open();
  await fill(raw);
  // Cluster 4 was restored beside cluster 2, from the data of cluster 5.
  for (const fingerprint of [4, 5]) await raw.putIfAbsent(objectOf(fingerprint), Buffer.from('records'));
  const source = { fingerprint: '5', at: 1 };
  await writeOrigin(raw, { fingerprint: '4', replaces: '1', source, restoredAt: 2 });
  const key = await keys('create');
  await configure({ trusted: [key.key], file: key.file });
  await keys('revoke', 'unsigned', '--apply', '--yes');
  expect(await collect((await open(key)).list('restate-records/'))).toEqual([1, 2, 3, 4, 5].map(objectOf));
});

test('a revocation names an object that it cannot decrypt, keeps the others, and asks for attention', async () => {
  const lost = await newIdentity();
  const { first, next } = await beginRotation();
  const own = await newIdentity();
  const signing = await readKeys({ trusted: [first.key], file: first.file });
  for (const [fingerprint, one] of [
    [6, own],
    [7, lost],
  ]) {
    const encrypted = new EncryptedRepository(await open(), ageKeys([one.recipient], [one]));
    await new SignedRepository(encrypted, signing).putIfAbsent(objectOf(fingerprint), Buffer.from('records'));
  }
  const identity = join(dir, 'identity.txt');
  await writeFile(identity, own.identity, { mode: 0o600 });
  await configure({ trusted: [first.key, next.key], file: next.file, recipients: [own.recipient], identity });
  expect(await keys('revoke', first.key)).toMatchObject({
    code: 3,
    kept: 7,
    unused: [{ name: expect.stringContaining(objectOf(7)), problem: expect.stringContaining('identity') }],
  });
  expect(await keys('revoke', first.key, '--apply', '--yes')).toMatchObject({ code: 3, applied: true });
});

test('a revocation names the objects that were stored too late, even if a list of the revoked key keeps them', async () => {
  const { first, next } = await beginRotation();
  await (await open()).putIfAbsent(objectOf(7), Buffer.from('records'));
  const objects = { [objectOf(7)]: sha256(Buffer.from('records')) };
  const signed = await open(first);
  await retainObjects({ signed }, { revoked: 'unsigned', objects, writtenAt: 1, writtenBy: 'a test' });
  await utimes(join(dir, 'repo', objectOf(7)), new Date('2101-01-01'), new Date('2101-01-01'));
  expect(await keys('revoke', first.key, '--stored-before', '2100-01-01', '--apply', '--yes')).toMatchObject({
    code: 3,
    unused: [{ name: objectOf(7) }],
  });
  expect(await (await open(next)).get(objectOf(7))).toBeUndefined();
});

test('objects that an earlier revocation left out are reported, and revoking the key again keeps them', async () => {
  const { first, next } = await beginRotation();
  const [raw, signed] = [await open(), await open(next, first)];
  const prefixes = ['restate-bases/3/', 'restate-records/3/'];
  const { objects } = await listRetained({ raw, signed, prefixes }, first.key);
  await retainObjects({ signed }, { revoked: first.key, objects, writtenAt: 1, writtenBy: 'a test' });
  await configure({ trusted: [next.key], file: next.file });
  const listed = await runMain(['keys', 'list'], { cwd: dir });
  expect(listed.code).toBe(3);
  expect(listed.stdout).toContain(`vlog-dr keys revoke ${first.key} --apply`);
  expect((await keys('list')).unused).toHaveLength(4);
  const verify = async () => (await runMain(['backups', 'verify'], { cwd: dir })).stdout;
  expect(await verify()).toMatch(/No trusted key signed.*cluster\s+2\b/s);

  await configure({ trusted: [first.key, next.key], file: next.file });
  await keys('revoke', first.key, '--apply', '--yes');
  await configure({ trusted: [next.key], file: next.file });
  expect(await keys('list')).toMatchObject({ code: 0, unused: [] });
  expect(await verify()).not.toContain('No trusted key signed');
});

test('a revocation fails if the account may not list a part of the repository', async () => {
  const { first, next } = await beginRotation();
  const raw = await open();
  const limited = withMethods(raw, {
    async *list(prefix) {
      if (prefix === 'moments/') throw new PortError('denied', { subject: 'list', message: 'AccessDenied' });
      yield* raw.list(prefix);
    },
  });
  const trusted = await readKeys({ trusted: [first.key, next.key], file: next.file });
  const signers = { raw: limited, signed: new SignedRepository(limited, trusted), prefixes: OWN_PREFIXES };
  await expect(listRetained(signers, first.key)).rejects.toMatchObject({
    hint: expect.stringContaining('may list the whole repository'),
  });
});

test('the steps of both kinds of rotation include renewing the copy outside the cluster', async () => {
  const { key, file } = await keys('create');
  await configure({ trusted: [key], file });
  const identity = await keys('create', '--encryption');
  await configure({ trusted: [key], file, recipients: [identity.key], identity: identity.file });
  for (const flags of [[], ['--encryption']])
    expect((await runMain(['keys', 'rotate', ...flags], { cwd: dir })).stdout).toMatch(/off-site\s+copy/);
});
