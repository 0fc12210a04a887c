import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';
import { mountSmallDisk } from '../../support/smallDisk.ts';

test('a full repository is called full, and a prune makes room in it', async ({ skip, onTestFinished }) => {
  const sandbox = await CliSandbox.up();
  const disk = sandbox.file('small');
  onTestFinished(async () => {
    spawnSync('umount', [disk]);
    await sandbox.down();
  });
  await mkdir(disk);
  if (!mountSmallDisk(disk, '2m')) skip();
  const run = (code: number, line: string) =>
    sandbox.must(code, ...line.split(' '), '--repository', `file://${disk}`);
  for (let round = 0; round < 12; round += 1) {
    await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
    await run(0, 'backup');
  }
  await expect(writeFile(`${disk}/filler`, randomBytes(2 << 20))).rejects.toMatchObject({ code: 'ENOSPC' });
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');

  expect((await run(5, 'backup')).stderr).toContain('The repository is full');
  const { findings } = JSON.parse((await run(3, 'assess --json')).stdout);
  expect(findings.map(({ code }) => code).filter((code) => code.startsWith('REPOSITORY_'))).toEqual([
    'REPOSITORY_FULL',
  ]);
  expect((await run(3, 'doctor')).stdout).not.toContain('restoring the newest backup');

  await run(0, 'backups prune --data --keep 1 --apply --yes');
  await run(0, 'backup');
});
