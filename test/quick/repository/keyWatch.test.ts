import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadAnyConfig } from '../../../src/cli/configFile.ts';
import { openConfiguredRepository } from '../../../src/engines/common/openRepository.ts';
import { newIdentity } from '../../../src/repository/signed/age.ts';
import { PrivateKey } from '../../../src/repository/signed/key.ts';
import { replaceFile } from '../../../src/system/files.ts';
import { directoryForTest } from '../../support/loopback.ts';
import { collect } from '../../support/snapshots.ts';

const PREFIX = 'restate-bases/7/retention/';
const keyOf = (number) => `${PREFIX}${number}.json`;
const BYTES = Buffer.from('content');

/** Opens a repository with the keys `old`. Each call of `open` stands for another process. */
async function start() {
  const dir = await directoryForTest();
  await mkdir(join(dir, 'repo'));
  const config = join(dir, 'vlog-dr.yaml');
  const createKeys = async (name: string) => {
    const [{ key, pem }, age] = [PrivateKey.generate(), await newIdentity()];
    const [file, identity] = [join(dir, `${name}.pem`), join(dir, `${name}.txt`)];
    await writeFile(file, pem, { mode: 0o600 });
    await writeFile(identity, age.identity, { mode: 0o600 });
    return { trusted: [key.text], file, recipients: [age.recipient], identity };
  };
  const configure = (keys, url = `file://${dir}/repo`) => {
    const cluster = { driver: 'restate', cluster: { name: 'c' }, addresses: ['http://127.0.0.1:1'] };
    return replaceFile(config, JSON.stringify({ ...cluster, stateDir: 'state', repository: { url, keys } }));
  };
  const warnings: string[] = [];
  const clock = { time: 0, now: () => clock.time };
  const context = { clock, reporter: { warn: (message) => warnings.push(message) } };
  const open = async () => openConfiguredRepository(await loadAnyConfig({ config }, {}, dir), true, context);
  const [old, next] = [await createKeys('old'), await createKeys('next')];
  await configure(old);
  return { running: await open(), open, config, configure, old, next, warnings, clock };
}

test('signs and encrypts with the keys that are configured now, and stops trusting a removed key', async () => {
  const { running, open, configure, next } = await start();
  await running.putIfAbsent(keyOf(0), BYTES);
  await configure(next);
  await Promise.all([keyOf(1), keyOf(2)].map((key) => running.putIfAbsent(key, BYTES)));
  expect(await collect(running.list(PREFIX))).toEqual([keyOf(1), keyOf(2)]);
  expect(Buffer.from(await (await open()).get(keyOf(2)))).toEqual(BYTES);
});

test.for([
  ['is empty', ({ config }) => writeFile(config, '')],
  ['has no keys', ({ configure }) => configure(undefined)],
  ['has no recipients', ({ configure, next: { trusted, file } }) => configure({ trusted, file })],
  ['names another repository', ({ configure, next }) => configure(next, 'file:///elsewhere')],
  ['names a missing key file', ({ configure, old }) => configure({ ...old, file: 'missing.pem' })],
])('keeps the previous keys, and warns once, if the configuration %s', async ([, edit]) => {
  const setup = await start();
  const { running, open, configure, old, warnings, clock } = setup;
  await edit(setup);
  await running.putIfAbsent(keyOf(1), BYTES);
  clock.time += 60_000;
  await running.putIfAbsent(keyOf(2), BYTES);
  expect(warnings).toEqual([expect.stringContaining('keys were not reloaded')]);
  await configure(old);
  expect(Buffer.from(await (await open()).get(keyOf(2)))).toEqual(BYTES);
});

test('refuses to write with a key that is no longer trusted, until the next key is usable', async () => {
  const { running, open, configure, next, clock } = await start();
  await chmod(next.file, 0o644);
  await configure(next);
  await expect(running.putIfAbsent(keyOf(1), BYTES)).rejects.toMatchObject({
    failure: 'denied',
    message: expect.stringContaining(next.file),
  });
  await chmod(next.file, 0o600);
  clock.time += 60_000;
  await running.putIfAbsent(keyOf(1), BYTES);
  expect(await collect((await open()).list(PREFIX))).toEqual([keyOf(1)]);
});
