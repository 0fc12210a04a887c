import { readdir, rm, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connectTo } from '../../../../bench/harness/cluster.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import { openLog } from '../../../../src/engines/native/connection.ts';
import { agedEntry, appendAged } from '../../../support/agedArchive.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { LOG } from '../../../support/cluster.ts';
import { FollowerProcess } from '../../../support/follower.ts';
import { KeyRing } from '../../../support/keyRing.ts';

const OBJECTS = 520;
const PATIENTLY = { timeout: 90_000, interval: 300 };

test('an old signed and encrypted archive is catalogued, repaired, merged and pruned', async () => {
  const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await new KeyRing(sandbox).create();
  await sandbox.here(0, ['backup']);
  const { connection, disconnect } = await connectTo(sandbox.file('vlog-dr.yaml'));
  onTestFinished(disconnect);
  const log = openLog(connection, LOG);
  await appendAged(log, OBJECTS);
  const { logletId } = lastSegment(await log.refresh());
  for (let position = 0; position < OBJECTS; position += 1)
    await connection.cluster.archive.putObject(LOG, logletId, [agedEntry(position)]);
  const dir = join(
    `${sandbox.dir}.repo`,
    'clusters',
    connection.cluster.clusterId,
    'data/1/objects',
    logletId,
  );
  const listObjects = async () => (await readdir(dir)).filter((name) => /^\d/.test(name)).sort();
  const countFrom = async (position: number) =>
    (await listObjects()).filter((name) => Number.parseInt(name, 10) === position).length;
  const readBackedUpEnd = async () => (await sandbox.hereJson(0, 'assess')).logs[0].data.upTo;
  // No moment covers these objects until the follower has run.
  const catalogue = async () =>
    expect(await sandbox.here(3, ['backups', 'verify'])).toContain('has no moment');

  await catalogue();
  await rm(join(dir, (await listObjects())[300]));
  // No follower would renew the catalogue, so `assess` does not rely on it.
  expect(await readBackedUpEnd()).toBe('300');
  await catalogue();

  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), ['--data', '--verify-every', '2s']);
  onTestFinished(() => follower.kill());
  await expect.poll(() => countFrom(300), PATIENTLY).toBeGreaterThan(0);
  await expect.poll(() => countFrom(0), PATIENTLY).toBeGreaterThan(1);
  await expect.poll(() => sandbox.here(0, ['backups', 'list']), PATIENTLY).toContain('any moment from');
  await follower.kill();

  for (const name of await listObjects()) await utimes(join(dir, name), 1, 1);
  await sandbox.here(0, ['backups', 'verify']);
  await sandbox.here(0, ['backups', 'prune', '--data', '--apply', '--yes']);
  expect(await countFrom(1)).toBe(0);
  await sandbox.here(0, ['backups', 'verify', '--data']);
  const { logs } = await sandbox.hereJson(0, 'backups', 'test-restore', '--point', 'latest');
  expect(logs).toMatchObject([{ from: '0', end: String(OBJECTS) }]);
});
