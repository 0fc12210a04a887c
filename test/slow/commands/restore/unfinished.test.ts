import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';

async function interruptRestore(step, options = '--to latest') {
  const lab = new NativeLab(await CliSandbox.up('--servers', '3', '--repo', 'file:///REPO'));
  const { sandbox } = lab;
  onTestFinished(() => sandbox.down());
  await lab.append(20);
  await lab.must('restore-point create');
  await lab.replaceDisks('s1 s2 s3');
  await lab.must('sandbox lose-metastore');
  await lab.killAt(step, `restore ${options}`);
  return lab;
}

test.each(['admit the servers', 'open the logs'])(
  'verify judges no log of a restore that is killed at "%s"',
  async (step) => {
    const { sandbox } = await interruptRestore(step);
    expect((await sandbox.must(6, 'verify')).stderr).toContain('E_RESTORING');

    await sandbox.must(0, 'restore', '--to', 'latest', '--apply', '--yes');
    expect(await sandbox.json(0, 'verify')).toMatchObject({ checked: { logs: 1, positions: 20 } });
  },
);

test.each(['1', 'other'])(
  'a restore whose MetaStore was lost stays unfinished after log %s is created',
  async (created) => {
    const lab = await interruptRestore('log 1: restore');
    const { sandbox } = lab;
    await lab.must('sandbox lose-metastore');
    await lab.must(`log create ${created}`);
    for (const command of [['verify'], ['backup'], ['restore-point', 'create']])
      expect((await sandbox.must(6, ...command)).stderr).toContain('E_RESTORING');
    const { findings, next, ifAllLost } = await lab.assess();
    expect(ifAllLost).toBeUndefined();
    expect(findings[0]).toMatchObject({ code: 'RESTORE_UNFINISHED', severity: 'critical' });

    if (created === '1') {
      expect(findings[0].message).toContain('on empty directories');
      await lab.replaceDisks('s1 s2 s3');
      await lab.must('sandbox lose-metastore');
    }
    const [command] = /restore --to \w+/.exec(created === '1' ? findings[0].message : next.command);
    await sandbox.must(0, ...command.split(' '), '--apply', '--yes');
    expect(await sandbox.json(0, 'verify')).toMatchObject({ checked: { positions: 20 } });
  },
);

test('an operator can keep the new logs instead of a restore whose MetaStore was lost', async () => {
  const lab = await interruptRestore('log 1: restore');
  await lab.must('sandbox lose-metastore');
  await lab.must('log create 1');
  await lab.sandbox.must(0, 'backup', '--as-production');
  expect(await lab.listProblems()).toEqual([]);
  await lab.sandbox.must(0, 'verify');
});

test('a resumed restore does not say that a cluster accepts appends after another total loss', async () => {
  const lab = await interruptRestore('copy the history', '--to latest --append-first');
  await lab.replaceDisks('s1 s2 s3');
  await lab.must('sandbox lose-metastore');
  const state = ['--state-dir', lab.file('elsewhere')];
  const { runs } = await lab.sandbox.json(0, 'runs', 'list', ...state);
  const { stderr } = await lab.sandbox.must(4, 'runs', 'resume', runs[0].runId, '--yes', ...state);
  expect(stderr).toContain('no longer knows of this restore');
});
