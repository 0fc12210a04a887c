import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { FollowerProcess, RARE_CHECKS } from '../../../support/follower.ts';
import { RestateSandbox } from '../../../support/restate.ts';
import { Spoiler } from '../../../support/spoiledRepository.ts';

test('without any option, a backup brings back every payment after the loss of every disk', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--servers', '1');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const { localRunDir, nodes } = parse(await cli.text('vlog-dr.yaml'));
  await cli.must(
    0,
    ...['init', '--driver', 'restate', '--address', sandbox.address('n1'), '--out', cli.file('made.yaml')],
    ...['--repository', `file://${cli.dir}.repo`],
  );
  // This lets the restore start the sandbox's node, which an operator would do by hand.
  const made = parse(await cli.text('made.yaml'));
  await writeFile(cli.file('vlog-dr.yaml'), stringify({ ...made, localRunDir, nodes }));
  await sandbox.until(sandbox.startLoad({ isPaced: false }), 20);
  await sandbox.stopLoad();

  await cli.must(0, 'backup', '--no-data');
  expect((await cli.run(['assess'])).stdout).toMatch(/Total loss +WARN +would cost all work/);
  await cli.must(3, 'backups', 'verify');
  await cli.must(0, 'backup');
  expect((await cli.must(0, 'backups', 'verify')).stderr).toContain('reading the data');

  await cli.must(0, 'sandbox', 'wipe', 'n1');
  const { stdout, stderr } = await cli.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
  expect(stdout + stderr).toMatch(/REPLACES: cluster \d+\./);
  await sandbox.check();
});

test.each([
  ['a backup', 'backup'],
  ['another point', 'restore-point create'],
])(
  'a check fails if the documents of a restore point are gone, and only %s precedes it',
  async (_, earlier) => {
    const sandbox = await RestateSandbox.up('builtin', '--servers', '3', '--repo', 'file:///REPO');
    onTestFinished(() => sandbox.down());
    const { cli } = sandbox;
    const repository = `${cli.dir}.repo`;
    const work = async () => {
      await sandbox.until(sandbox.startLoad({ isPaced: false }), 10);
      await sandbox.stopLoad();
    };
    await work();
    await cli.must(0, ...earlier.split(' '));
    const older = await readdir(repository, { recursive: true });
    await work();
    await cli.must(0, 'restore-point', 'create');
    await cli.must(0, 'backups', 'verify');

    for (const name of await readdir(repository, { recursive: true }))
      if (/^restore-points\/.*json$|\/bases\/.*json$/.test(name) && !older.includes(name))
        await rm(join(repository, name));
    expect((await cli.must(3, 'backups', 'verify')).stdout).toMatch(/later\s+restore\s+point/);
    await cli.must(0, 'backup');
    await cli.must(0, 'backups', 'verify');
  },
);

test('a follower that is stopped at once exits with 0 only if it has left something to restore', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--servers', '1', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const follow = () => {
    const follower = new FollowerProcess(cli.file('vlog-dr.yaml'));
    onTestFinished(() => follower.kill());
    return follower;
  };
  const early = follow();
  await early.until('history');
  const code = await early.stop();
  const isRestorable = (await cli.run(['backups', 'test-restore'])).code === 0;
  expect(code).toBe(isRestorable ? 0 : 3);

  await cli.must(0, 'backup');
  const later = follow();
  await later.until('history');
  expect(await later.stop()).toBe(0);
});

test('a follower exits with 3 if its base was deleted after its last check, and its advice replaces it', async () => {
  const sandbox = await RestateSandbox.up('builtin', '--servers', '1', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  const follower = new FollowerProcess(cli.file('vlog-dr.yaml'), RARE_CHECKS);
  onTestFinished(() => follower.kill());
  await follower.until('base');
  await follower.firstCheck();
  const spoiler = new Spoiler(`${cli.dir}.repo`, 1);
  await spoiler.spoil((await spoiler.list(/\/bases\//)).at(-1), 'remove');
  expect(await follower.stop()).toBe(3);
  expect(await follower.until('alarm')).toMatchObject({ kind: 'backupDamaged' });

  await cli.must(3, 'backups', 'verify');
  await cli.must(0, 'backup');
  await cli.must(0, 'backups', 'test-restore');
});
