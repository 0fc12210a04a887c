import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import type { BackupsListResult } from '../../../../src/engines/common/backupReports.ts';
import { CliSandbox } from '../../../support/cli.ts';
import { FollowerProcess } from '../../../support/follower.ts';
import { KeyRing } from '../../../support/keyRing.ts';

test('the commands for backups cover the signed and encrypted archive of a killed follower', async () => {
  const sandbox = await CliSandbox.up('--servers', '3', '--logs', '2', '--repo', 'file:///REPO');
  onTestFinished(() => sandbox.down());
  await new KeyRing(sandbox).create();
  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), ['--data', '--metrics-port', '0']);
  onTestFinished(() => follower.kill());
  const { metrics, repository } = await follower.until('started');
  const awaitMoment = async (): Promise<string> => {
    const readTime = async () =>
      (await sandbox.hereJson<BackupsListResult>(0, 'backups', 'list')).archive?.restorable.at(-1)?.until ??
      0;
    await expect.poll(readTime, { timeout: 60_000, interval: 500 }).toBeGreaterThan(Date.now());
    return new Date(await readTime()).toISOString();
  };
  const empty = await awaitMoment();
  for (const log of ['1', '2']) await sandbox.here(0, ['log', 'append', log], 'a\nb\nc\n');
  await sandbox.here(0, ['log', 'trim', '1', '--to', '3', '--apply', '--yes']);
  // A moment uses the chains that were read before it, so only the second one is sure to know of the trim.
  await awaitMoment();
  const last = await awaitMoment();
  const scraped = await (await fetch(metrics)).text();
  for (const line of ['archive_records_total 6', 'archive_gaps_total 0', 'backed_up 1'])
    expect(scraped).toContain(`\nvlog_dr_${line}\n`);
  await follower.kill();

  const restore = async (...flags: string[]) =>
    (await sandbox.hereJson(0, 'backups', 'test-restore', ...flags)).logs;
  expect(await restore('--record')).toMatchObject([
    { from: '3', end: '3' },
    { from: '0', end: '3' },
  ]);
  expect(await restore('--point', empty)).toMatchObject([{ end: '0' }, { end: '0' }]);
  await sandbox.here(0, ['backups', 'prune', '--data', '--keep', '1', '--apply', '--yes']);
  expect(await sandbox.here(0, ['backups', 'verify', '--data'])).toContain('Restorable: any moment from');
  await sandbox.here(0, ['backup', '--data', '--stop-following']);
  await sandbox.here(0, ['log', 'append', '2'], 'd\n');
  expect(await sandbox.here(0, ['assess'])).toContain('would cost 1 entry: a restore returns to');

  const dir = fileURLToPath(repository);
  // The loss of a later batch would cost no entry.
  const batch = (await readdir(dir, { recursive: true })).sort().find((name) => name.includes('-6.batch'));
  await writeFile(join(dir, batch), 'damaged');
  expect(await sandbox.here(3, ['backups', 'verify'])).toMatch(/DAMAGED\s+\S+\.batch/);
  await sandbox.here(4, ['backups', 'test-restore', '--point', last]);
});
