import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { BackupsPruneResult } from '../../../../src/engines/common/backupReports.ts';
import { openFileRepository } from '../../../../src/repository/backends/file.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { DataFollowerProcess } from '../../../support/restate/dataFollower.ts';
import { keysWith } from '../../../support/restateRecords.ts';

const DAY = 86_400_000;
let sandbox: CliSandbox;

// The tests share one native cluster, and run in order.
beforeAll(async () => {
  sandbox = await CliSandbox.up('--servers', '1', '--logs', '2', '--repo', 'file:///REPO');
  await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '12', '--reconfigure-every', '3');
});
afterAll(() => sandbox.down());

async function findKeys(part: string): Promise<string[]> {
  return await keysWith(await openFileRepository(`file://${sandbox.dir}.repo`), part);
}

/**
 * Runs a follower until it has created this many restore points, and returns the ids of the points that it
 * deleted.
 */
async function follow(points: number, ...flags: string[]): Promise<string[]> {
  const follower = new DataFollowerProcess(sandbox.file('vlog-dr.yaml'), '--restore-points', '1s', ...flags);
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('restorePoint', points);
  await follower.stop();
  return follower.seen('restorePoint').flatMap(({ deleted }) => deleted);
}

const prune = (code: number, ...flags: string[]) =>
  sandbox.json<BackupsPruneResult>(code, 'backups', 'prune', ...flags);

test('a follower that is stopped at once has stored its retention', async () => {
  const follower = new DataFollowerProcess(sandbox.file('vlog-dr.yaml'), '--retention', '20d');
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('started');
  await follower.stop();
  expect(await sandbox.json(0, 'backups', 'list')).toMatchObject({
    retention: { keepPointsForMs: 20 * DAY },
  });
});

test('a restarted follower uses the stored retention, and an option shortens it', async () => {
  expect(await follow(2, '--keep-points', '1', '--retention', '30d')).toEqual([]);
  expect(await follow(1)).toEqual([]);
  expect(await sandbox.json(0, 'backups', 'list')).toMatchObject({
    retention: { keepPoints: 1, keepPointsForMs: 30 * DAY },
  });
  expect(await follow(2, '--retention', '1s')).not.toEqual([]);
});

test('a prune on a machine whose clock is a year ahead deletes nothing extra', async () => {
  expect((await prune(0, '--keep', '1')).logs[0]?.deleted).not.toEqual([]);
  const now = Date.now;
  const ahead = vi.spyOn(Date, 'now').mockImplementation(() => now() + 365 * DAY);
  onTestFinished(() => ahead.mockRestore());
  const { stdout } = await sandbox.must(0, 'backups', 'prune', '--keep', '1', '--older-than', '30');
  expect(stdout).toMatch(/counted from the newest backup.*nothing to delete/s);
});

test('a confirmed prune stores its options', async () => {
  await prune(0, '--keep', '500', '--apply', '--yes');
  expect(await sandbox.json(0, 'backups', 'list')).toMatchObject({ retention: { keepSnapshots: 500 } });
});

test('a prune says that it skips the entries while a restore point is damaged, and exits with 3', async () => {
  await writeFile(join(`${sandbox.dir}.repo`, (await findKeys('restore-points/'))[0] ?? ''), '{');
  expect((await prune(3, '--data')).logs[0]?.dataSkipped).toContain('restore point is damaged');
});

test('a prune says that it skips a log with a damaged snapshot, prunes the others, and exits with 3', async () => {
  await writeFile(join(`${sandbox.dir}.repo`, (await findKeys('/logs/2/')).at(-1) ?? ''), '{');
  const before = await findKeys('/logs/1/');
  const { stdout } = await sandbox.must(3, 'backups', 'prune', '--keep', '1', '--apply', '--yes');
  expect(stdout).toMatch(/SKIPPED log 2: .* is damaged/);
  expect((await findKeys('/logs/1/')).length).toBeLessThan(before.length);
});

test('a prune without options deletes nothing while the stored retention is damaged', async () => {
  await writeFile(join(`${sandbox.dir}.repo`, (await findKeys('/retention/'))[0] ?? ''), '{');
  expect((await prune(3)).logs[0]?.skipped).toContain('stored retention');
});
