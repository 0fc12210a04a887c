import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runMain } from '../../support/inProcess.ts';

it('`playbook list` says that the playbooks which a Restate cluster lacks are for native clusters', async () => {
  const cwd = await mkdtemp(join(tmpdir(), 'vlog-dr-list-'));
  onTestFinished(() => rm(cwd, { recursive: true }));
  const config = {
    driver: 'restate',
    cluster: { name: 'lab', fingerprint: '7' },
    addresses: [`unix:${cwd}/node.sock`],
  };
  await writeFile(join(cwd, 'vlog-dr.yaml'), JSON.stringify(config));
  const { stdout } = await runMain(['playbook', 'list'], { cwd });
  expect(stdout).toContain('restate-metadata-lost');
  expect(stdout).toMatch(/^\d+ more are for native clusters\.$/m);
});
