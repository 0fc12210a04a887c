import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';

test('`playbook run` refuses the code of an absent finding, and `playbook show` names its playbooks', async () => {
  const sandbox = await CliSandbox.up('--servers', '3');
  onTestFinished(() => sandbox.down());
  const refused = await sandbox.must(4, 'playbook', 'run', 'FORK', '--dry-run');
  expect(refused.stderr).toContain('has no finding FORK');
  const shown = await sandbox.must(2, 'playbook', 'show', 'FORK');
  expect(shown.stderr).toContain('address it: split-brain.');
});
