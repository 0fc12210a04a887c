import { expect, test } from 'vitest';
import { runCli } from '../../../support/cli.ts';
import { validated } from '../../../support/inProcess.ts';

test('the playbook restores the bank from the repository unattended', async () => {
  const ran = await runCli(['drill', 'run', 'restate-point-in-time', '--seed', '7', '--json']);
  expect(validated('drill-run', ran.stdout), ran.stderr).toMatchObject({
    ok: true,
    problems: [],
    verdict: 'proven',
  });
  expect(ran.code).toBe(0);
}, 600_000);
