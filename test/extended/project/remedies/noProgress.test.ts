import { spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { NativeLab } from '../../../support/remedies/nativeLab.ts';

const BIN = new URL('../../../../bin/vlog-dr.js', import.meta.url).pathname;

test('guide does not propose a playbook that made no progress, until the situation changes', async () => {
  const lab = new NativeLab(await CliSandbox.up('--servers', '3'));
  onTestFinished(() => lab.sandbox.down());
  const listProposals = async (): Promise<string[]> =>
    JSON.parse((await lab.must('guide --json')).stdout).proposals.map(({ playbook }) => playbook);
  const runInVain = async (): Promise<void> => {
    expect(await listProposals()).toContain('under-replicated');
    // The playbook's closing notes contain placeholders, which the sandbox's runner rejects in any output.
    const args = ['playbook', 'run', 'under-replicated', '--yes', '--config', lab.file('vlog-dr.yaml')];
    const { stdout } = spawnSync(process.execPath, [BIN, ...args], { encoding: 'utf8' });
    expect(stdout).toMatch(/still need attention:.*SEGMENT_UNDER_REPLICATED:/s);
    expect(await listProposals()).toEqual(['logservers-lost']);
  };
  const stopServer = async (...logs: string[]): Promise<void> => {
    for (const log of logs) await lab.sandbox.here(0, ['log', 'append', log], 'entry\n');
    await lab.must('sandbox kill s3');
    for (const log of logs) await lab.sandbox.here(0, ['log', 'append', log], 'entry\n');
  };

  // No other server can take the copies of the stopped one.
  await stopServer('1');
  await runInVain();

  // The server is back, so a repair helps.
  await lab.must('sandbox start s3');
  expect(await listProposals()).toContain('under-replicated');

  // The last run has not seen the finding about the second log.
  await lab.must('log create 2');
  await stopServer('1', '2');
  await runInVain();
});
