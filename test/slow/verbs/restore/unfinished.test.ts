import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';

test.each(['admit the servers', 'open the logs'])(
  'verify judges no log of a restore that is killed at "%s"',
  async (step) => {
    const lab = new NativeLab(await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO'));
    const { sandbox } = lab;
    onTestFinished(() => sandbox.down());
    await lab.append(20);
    await lab.must('restore-point create');
    await lab.replaceDisks('s1 s2 s3');
    await lab.must('sandbox lose-metastore');
    await lab.killAt(step, 'restore --to latest');
    expect((await sandbox.must(6, 'verify')).stderr).toContain('E_RESTORING');

    await sandbox.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
    expect(await sandbox.json(0, 'verify')).toMatchObject({ checked: { logs: 1, positions: 20 } });
  },
);
