import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';

async function start(...flags: string[]): Promise<CliSandbox> {
  const sandbox = await CliSandbox.up('--servers', '1', '--repo', 'file:///REPO', ...flags);
  onTestFinished(() => sandbox.down());
  return sandbox;
}

test('restore-in-place restores the log that has a backup, and lists the one that has none', async () => {
  const sandbox = await start('--logs', '2');
  await sandbox.here(0, ['log', 'append', '2'], 'backed up\n');
  await sandbox.must(0, 'backup', '--log', '2');
  await sandbox.here(0, ['log', 'append', '1'], 'too late\n');
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'sandbox', 'wipe', 's1');
  await sandbox.must(0, 'sandbox', 'start', 's1');
  await sandbox.must(0, 'sandbox', 'lose-metastore');

  const playbook = 'restore-in-place';
  const file = sandbox.file('answers.yaml');
  const answers: Record<string, string> = {
    disks: 'gone',
    'rebuild.old-metastore-destroyed': 'old-metastore-destroyed',
  };
  for (const log of ['1', '2'])
    for (const risk of ['accept-loss', 'accept-unproven'])
      answers[`rebuild.${risk}.${log}`] = `${risk} ${log}`;
  await writeFile(file, JSON.stringify({ schemaVersion: 1, playbook, answers }));
  const { stdout } = await sandbox.must(3, 'playbook', 'run', playbook, '--answers', file, '--yes');
  expect(stdout).toMatch(/^INCOMPLETE .*\n +Log 1: /m);
  expect(await sandbox.here(0, ['log', 'read', '2'])).toContain('backed up');
});

test('the advice for a damaged snapshot ends the finding, in a log that requires snapshots', async () => {
  const sandbox = await start('--repo-mode', 'required');
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  const repository = `${sandbox.dir}.repo`;
  const key = (await readdir(repository, { recursive: true })).find((one) => one.endsWith('0002.json')) ?? '';
  await writeFile(join(repository, key), '{}');

  const { stdout, stderr } = await sandbox.must(3, 'playbook', 'run', 'repository-lost', '--yes');
  expect(stdout).toMatch(/^Next: .*reconfigure the log to store a new version/m);
  expect(`${stdout}${stderr}`).toContain(key);
  expect(`${stdout}${stderr}`).not.toContain('Service is back');
  await sandbox.must(0, 'reconfigure', '1', '--apply', '--yes');
  await sandbox.must(0, 'backup');
  await sandbox.must(0, 'assess');
});
