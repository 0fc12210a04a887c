import { rm } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';

test('appends and backups work before the history is copied, and survive new keys and a second total loss', async () => {
  const lab = new NativeLab(
    await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO', '--repo-mode', 'required'),
  );
  const { sandbox } = lab;
  onTestFinished(() => sandbox.down());
  const backUpAndLose = async () => {
    await lab.must('restore-point create');
    await lab.replaceDisks('s1 s2 s3');
    await lab.must('sandbox lose-metastore');
  };
  await lab.append(20);
  await backUpAndLose();
  await lab.killAt('copy the history', 'restore --to latest --append-first');
  await lab.append(5);
  expect(String((await lab.assess()).next.command)).toMatch(/^vlog-dr repair/);

  const { key, file } = await sandbox.json(0, 'keys', 'create');
  await lab.configure((config) => Object.assign(config.repository, { keys: { trusted: [key], file } }));
  await lab.must('keys revoke unsigned --apply --yes');
  await backUpAndLose();
  await sandbox.must(0, 'restore', '--to', 'latest', '--append-first', '--apply', '--yes');
  expect(await lab.listObjects(/\.entries/)).toHaveLength(2);

  await rm(lab.repository, { recursive: true });
  await sandbox.must(0, 'verify', '--acked', lab.file('acked.jsonl'));
});
