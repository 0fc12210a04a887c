import { readdir, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { connect } from '../../../../src/connect.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { FollowerProcess, RARE_CHECKS } from '../../../support/follower.ts';
import { Spoiler } from '../../../support/spoiledRepository.ts';

const SERVERS = ['s1', 's2', 's3'];
const unfolded = (text: string): string => text.replace(/\s+/g, ' ');

/** Starts a cluster with two logs, and replaces the sandbox's configuration with one from `init`. */
async function start() {
  const sandbox = await CliSandbox.up('--servers', '3', '--logs', '2');
  onTestFinished(() => sandbox.down());
  const { logServers, metaStore } = await sandbox.json(0, 'sandbox', 'status');
  const repository = `${sandbox.dir}.repo`;
  await sandbox.must(
    0,
    ...['init', '--name', 'orders', '--address', logServers[0].url, '--metastore', metaStore.endpoints[0]],
    ...logServers.slice(1).flatMap(({ id, url }) => ['--server', `${id}=${url}`]),
    ...['--repository', `file://${repository}`, '--out', sandbox.file('made.yaml')],
  );
  await rename(sandbox.file('made.yaml'), sandbox.file('vlog-dr.yaml'));
  for (const log of ['1', '2']) await sandbox.here(0, ['log', 'append', log], 'a\nb\nc\n');
  const overwrite = async (pattern: RegExp): Promise<void> => {
    const keys = await new Spoiler(repository, 1).list(pattern);
    expect(keys).not.toEqual([]);
    for (const key of keys) await writeFile(join(repository, key), Buffer.alloc(200));
  };
  return { sandbox, overwrite };
}

async function startFollower(sandbox: CliSandbox): Promise<FollowerProcess> {
  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'));
  onTestFinished(() => follower.kill());
  await expect
    .poll(async () => (await sandbox.run(['assess'])).stdout, { timeout: 60_000 })
    .toMatch(/^Archive/m);
  return follower;
}

test('without any option, a backup of two busy logs brings back every earlier entry after a total loss', async () => {
  const { sandbox } = await start();
  const cluster = await connect({ config: sandbox.file('vlog-dr.yaml') });
  const acknowledged = { 1: 3, 2: 3 };
  let isBusy = true;
  const writers = ['1', '2'].map(async (name) => {
    while (isBusy) {
      await cluster.log(name).append(Buffer.from(`entry ${acknowledged[name]}`));
      acknowledged[name] += 1;
    }
  });
  await expect.poll(() => Math.min(...Object.values(acknowledged)), { timeout: 60_000 }).toBeGreaterThan(10);
  const before = { ...acknowledged };
  const backUp = async () => {
    for (const command of ['backup', 'backups verify', 'restore-point create', 'backups verify'])
      await sandbox.must(0, ...command.split(' '));
  };
  await backUp().finally(() => {
    isBusy = false;
  });
  await Promise.all(writers);
  await cluster.close();
  expect(await sandbox.here(0, ['backups', 'list'])).toContain('--retention 7d');

  await sandbox.must(0, 'sandbox', 'wipe', ...SERVERS);
  await sandbox.must(0, 'sandbox', 'start', ...SERVERS);
  await sandbox.must(0, 'sandbox', 'lose-metastore');
  await sandbox.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
  for (const name of ['1', '2'])
    expect(await sandbox.here(0, ['log', 'read', name])).toContain(`entry ${before[name] - 1}\n`);

  // The moments of the lost cluster do not restore the entries of the new one.
  await sandbox.must(0, 'backups', 'verify');
  await sandbox.here(0, ['log', 'append', '1'], 'later\n');
  await sandbox.must(0, 'backup');
  await expectLostMomentsReported(sandbox);

  const { id } = parse(await sandbox.text('vlog-dr.yaml')).cluster;
  const names = await readdir(`${sandbox.dir}.repo`, { recursive: true });
  const inherited = names.find((name) => name.endsWith('.entries') && !name.includes(id));
  await writeFile(join(`${sandbox.dir}.repo`, inherited), '');
  expect(await sandbox.here(3, ['assess'])).toContain('ARCHIVE_DAMAGED');
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'assess');
});

async function expectLostMomentsReported(sandbox: CliSandbox): Promise<void> {
  const { id } = parse(await sandbox.text('vlog-dr.yaml')).cluster;
  for (const folder of [`moments/${id}`, `clusters/${id}/batches`])
    await rm(join(`${sandbox.dir}.repo`, folder), { recursive: true, force: true });
  expect(unfolded(await sandbox.here(3, ['backups', 'verify']))).toContain(
    '`restore --to latest` would refuse',
  );
  expect(await sandbox.here(3, ['assess'])).toMatch(/ARCHIVE_MISSING.*^Next: `vlog-dr backup[` ]/ms);
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'backups', 'verify');
  await sandbox.must(0, 'assess');
}

test.each([
  ['is empty', (path) => writeFile(path, '')],
  ['is a link to nothing', (path) => rm(path).then(() => symlink('/nonexistent', path))],
])('an object of entries that %s fails both checks until the next backup', async (_, damage) => {
  const { sandbox } = await start();
  await sandbox.must(0, 'backup');
  const repository = `${sandbox.dir}.repo`;
  const name = (await readdir(repository, { recursive: true })).find((one) => one.endsWith('.entries'));
  await damage(join(repository, name));
  expect(await sandbox.here(3, ['assess'])).toContain('ARCHIVE_DAMAGED');
  await sandbox.must(3, 'backups', 'verify');
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'backups', 'verify');
  await sandbox.must(0, 'assess');
  await sandbox.must(0, 'backups', 'test-restore');
});

test('a check fails if no backup can be written, because repository.json is damaged', async () => {
  const { sandbox, overwrite } = await start();
  await sandbox.must(0, 'backup');
  await overwrite(/repository\.json$/);
  expect(unfolded(await sandbox.here(3, ['backups', 'verify']))).toMatch(/repository\.json.*Put it back/);
});

test('a check fails if the entries are backed up, but every moment is gone', async () => {
  const { sandbox } = await start();
  await sandbox.must(0, 'backup');
  await expectLostMomentsReported(sandbox);
});

test('the checks read the data, and say so if it was not saved or not read', async () => {
  const { sandbox, overwrite } = await start();
  await sandbox.must(0, 'backup', '--no-data');
  const assessed = unfolded(await sandbox.here(0, ['assess']));
  expect(assessed).toContain('Backup WARN only the metadata');
  expect(assessed).toContain('Total loss WARN would cost every entry (6 now)');
  expect(await sandbox.here(3, ['backups', 'verify'])).toContain('NO ENTRY');
  expect(await sandbox.here(3, ['backups', 'test-restore'])).toContain('NO ENTRY WAS RESTORED');

  await sandbox.must(0, 'backup');
  expect(await sandbox.here(0, ['backups', 'test-restore'])).toContain('every entry was read back');
  await overwrite(/\.entries$/);
  expect(await sandbox.here(0, ['backups', 'verify', '--no-data'])).toContain('entries not read');
  expect(await sandbox.json(0, 'backups', 'test-restore', '--no-data')).toMatchObject({ isDataUnread: true });
  expect((await sandbox.run(['backups', 'test-restore'])).code).toBe(4);
  expect(await sandbox.here(3, ['assess'])).toMatch(/TEST_RESTORE_FAILED.*^Next: `vlog-dr backup[` ]/ms);
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'backups', 'test-restore');
  await sandbox.must(0, 'assess');
});

test('a test restore reads the entries of a backup that has no moment', async () => {
  const { sandbox, overwrite } = await start();
  expect(await sandbox.here(0, ['backup', '--log', '1,2'])).toContain('does not include this backup');
  await overwrite(/\.entries$/);
  await sandbox.must(4, 'backups', 'test-restore');
  await sandbox.must(3, 'backups', 'verify');
});

test("the library's trim lets the follower archive the entries first", async () => {
  const { sandbox } = await start();
  const follower = await startFollower(sandbox);
  const cluster = await connect({ config: sandbox.file('vlog-dr.yaml') });
  onTestFinished(() => cluster.close());
  const log = cluster.log('1');
  for (let round = 0; round < 3; round += 1) {
    await log.append(Buffer.from('trimmed at once'));
    await log.trim(await log.checkTail());
  }
  expect(await follower.stop()).toBe(0);
  expect(follower.events.filter(({ event }) => event === 'alarm')).toEqual([]);
});

test('a check reports a damaged retention', async () => {
  const { sandbox, overwrite } = await start();
  await sandbox.must(0, 'backup');
  await overwrite(/retention\/.*\.json$/);
  expect(unfolded(await sandbox.here(3, ['backups', 'verify']))).toMatch(/\/retention\/.*Put it back/);
});

test.each([
  ['its markers remain', /\.(batch|index)$/, false],
  ['one marker remains', /\.(batch|index|single)$/, false],
  ['a follower has run before', /\.(batch|index)$/, true],
  ['only its entries remain', /\.(batch|index|single|open)$/, false],
  ['only its entries remain beside the moments of a follower', /\.(batch|index|single|open)$/, true],
])('a check fails if the newest backup has lost its moment, and %s', async (_, lost, wasFollowed) => {
  const { sandbox } = await start();
  const repository = `${sandbox.dir}.repo`;
  if (wasFollowed) await (await startFollower(sandbox)).kill();
  await sandbox.must(0, 'backup');
  const older = await readdir(repository, { recursive: true });
  await sandbox.here(0, ['log', 'append', '1'], 'later\n');
  await sandbox.must(0, 'backup');
  for (const name of await readdir(repository, { recursive: true }))
    if (lost.test(name) && !older.includes(name)) await rm(join(repository, name));
  // A copy of a repository does not keep the times of its objects.
  for (const name of await readdir(repository, { recursive: true }))
    await utimes(join(repository, name), 1, 1);
  expect(unfolded(await sandbox.here(3, ['backups', 'verify']))).toContain('The newest backup has no moment');
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'backups', 'verify');
});

test.each([
  ['a moment', ['backup']],
  ['a restore point', ['restore-point', 'create']],
])('a check fails while a backup of one log is newer than %s', async (_, record) => {
  const { sandbox } = await start();
  await sandbox.must(0, ...record);
  await sandbox.must(0, 'backup', '--log', '1');
  await sandbox.must(0, 'backups', 'verify');
  await sandbox.here(0, ['log', 'append', '1'], 'later\n');
  await sandbox.must(0, 'backup', '--log', '1');
  expect(unfolded(await sandbox.here(3, ['backups', 'verify']))).toContain('The newest backup has no moment');
  await sandbox.must(0, ...record);
  await sandbox.must(0, 'backups', 'verify');
});

test('a follower that is stopped during a backlog exits with 0 only if a total loss would cost nothing', async () => {
  const { sandbox } = await start();
  await sandbox.must(0, 'backup');
  await sandbox.here(0, ['log', 'append', '1'], `${'x'.repeat(1_000_000)}\n`.repeat(150));
  const early = new FollowerProcess(sandbox.file('vlog-dr.yaml'));
  await early.until('started');
  const code = await early.stop();
  const { ifAllLost } = JSON.parse((await sandbox.run(['assess', '--json'])).stdout);
  const isBehind = ifAllLost.lostEntries !== '0';
  expect([code, early.stderr.includes('before the latest work was backed up')]).toEqual([
    isBehind ? 3 : 0,
    isBehind,
  ]);

  await sandbox.must(0, 'backup');
  const later = await startFollower(sandbox);
  await later.until('following');
  expect(await later.stop()).toBe(0);
  await sandbox.must(0, 'backups', 'verify');
});

test('a follower exits with 3 if objects were deleted after its last check, and its advice replaces them', async () => {
  const { sandbox } = await start();
  await sandbox.must(0, 'backup');
  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), RARE_CHECKS);
  onTestFinished(() => follower.kill());
  await follower.firstCheck();
  const spoiler = new Spoiler(`${sandbox.dir}.repo`, 1);
  // Until its first moment, the follower would simply archive the entries again.
  await expect.poll(() => spoiler.list(/\.batch$/), { timeout: 60_000 }).not.toHaveLength(1);
  const objects = await spoiler.list(/\/data\//);
  expect(objects).not.toEqual([]);
  for (const key of objects) await spoiler.spoil(key, 'remove');
  expect(await follower.stop()).toBe(3);
  expect(await follower.until('alarm')).toMatchObject({ kind: 'backupDamaged' });
  expect(unfolded(follower.stderr)).toMatch(/Run `vlog-dr backups verify .*, and then `vlog-dr backup /);

  await sandbox.must(3, 'backups', 'verify');
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'backups', 'test-restore');
});

test('a follower that is stopped just after it has replaced an object exits with 0', async () => {
  const { sandbox } = await start();
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'backup');
  const spoiler = new Spoiler(`${sandbox.dir}.repo`, 1);
  await spoiler.spoil((await spoiler.list(/\.entries$/))[0], 'remove');
  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), RARE_CHECKS);
  onTestFinished(() => follower.kill());
  await follower.until('alarm', ({ kind }) => kind === 'backupDamaged');
  await expect.poll(() => follower.stderr, { timeout: 60_000 }).toContain('uploaded again');
  expect(await follower.stop()).toBe(0);
  await sandbox.must(0, 'backups', 'verify');
});
