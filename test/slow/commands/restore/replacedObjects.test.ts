import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { eventually } from '../../../support/restate.ts';
import { Spoiler } from '../../../support/spoiledRepository.ts';

/** Backs up ten entries as one object, and trims two, so that no server can supply that very object again. */
async function setUp() {
  const sandbox = await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await sandbox.here(0, ['sandbox', 'load', '--entries', '10']);
  await sandbox.here(0, ['backup', '--log', '1']);
  await sandbox.here(0, ['log', 'trim', '1', '--to', '2', '--apply', '--yes']);
  const repository = `${sandbox.dir}.repo`;
  const find = async (pattern: RegExp) =>
    join(repository, (await new Spoiler(repository, 1).list(pattern))[0]);
  const entries = await sandbox.here(0, ['log', 'read', '1']);
  expect(entries.trim().split('\n')).toHaveLength(8);
  return { sandbox, find, entries };
}

async function loseEverything(sandbox: CliSandbox) {
  await sandbox.here(0, ['sandbox', 'wipe', 's1', 's2', 's3']);
  await sandbox.must(0, 'sandbox', 'start', 's1', 's2', 's3');
  await sandbox.must(0, 'sandbox', 'lose-metastore');
}

async function archiveMoment(sandbox: CliSandbox) {
  const follower = new DataFollowerProcess(sandbox.file('vlog-dr.yaml'), '--data');
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await eventually('a moment', async () => /^Archive/m.test((await sandbox.run(['assess'])).stdout));
  await follower.stop();
}

test('a restore point uses the entries that were uploaded in place of a lost object', async () => {
  const { sandbox, find, entries } = await setUp();
  await sandbox.here(0, ['restore-point', 'create', '--name', 'old']);
  await rm(await find(/\.entries$/));
  expect(await sandbox.here(3, ['backups', 'verify', '--data'])).toContain('vlog-dr backup');
  await sandbox.here(0, ['backup', '--data']);
  await sandbox.here(0, ['backups', 'verify', '--data']);
  await sandbox.here(0, ['restore-point', 'verify', 'old']);
  await loseEverything(sandbox);
  await sandbox.here(0, ['restore', '--to', 'old', '--apply', '--yes']);
  expect(await sandbox.here(0, ['log', 'read', '1'])).toBe(entries);
});

test('a moment uses the entries that were uploaded in place of an emptied object', async () => {
  const { sandbox, find, entries } = await setUp();
  await archiveMoment(sandbox);
  await writeFile(await find(/\.entries$/), '');
  expect(await sandbox.here(0, ['backups', 'verify', '--no-data'])).toContain('NOT READ');
  await sandbox.here(3, ['backups', 'verify', '--data']);
  await sandbox.here(0, ['backup', '--data']);
  await loseEverything(sandbox);
  expect(await sandbox.here(3, ['assess'])).toMatch(/^Archive +OK +restorable/m);
  await sandbox.here(0, ['restore', '--to', 'latest', '--append-first', '--apply', '--yes']);
  expect(await sandbox.here(0, ['log', 'read', '1'])).toBe(entries);
});

test('assess reports a damaged archive after a total loss', async () => {
  const { sandbox, find } = await setUp();
  await archiveMoment(sandbox);
  await loseEverything(sandbox);
  await rm(await find(/\.entries$/));
  const report = await sandbox.here(3, ['assess']);
  expect(report).toMatch(/^Archive +WARN +nothing is restorable/m);
  expect(report).toContain('ARCHIVE_DAMAGED');
});
