import { writeFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { CliSandbox } from '../../support/cli.ts';

const SERVERS = ['s1', 's2', 's3'];

test('after all disks are lost, guide proposes a playbook that lists the restore point and refers to cluster-lost', async () => {
  const sandbox = await CliSandbox.up('--servers', String(SERVERS.length), '--repo', 'file:///REPO');
  try {
    await sandbox.must(0, 'sandbox', 'load', '--log', '1', '--entries', '20');
    await sandbox.must(0, 'restore-point', 'create', '--name', 'before-the-loss');
    await sandbox.must(0, 'sandbox', 'wipe', ...SERVERS);
    await sandbox.must(0, 'sandbox', 'start', ...SERVERS);
    await sandbox.must(0, 'sandbox', 'lose-metastore');

    const playbook = 'all-disks-lost';
    const guided = await sandbox.run(['guide', '--json', '--no-input']);
    expect(JSON.parse(guided.stdout).proposals[0]).toMatchObject({ playbook });

    const answers = sandbox.file('answers.json');
    await writeFile(answers, JSON.stringify({ schemaVersion: 1, playbook, answers: { disks: 'gone' } }));
    const ran = await sandbox.run(['playbook', 'run', playbook, '--answers', answers, '--yes', '--no-input']);
    const output = `${ran.stdout}${ran.stderr}`;
    // The logs are not restored yet, so the run must not exit with 0.
    expect(ran.code, output).toBe(3);
    expect(output).toContain('before-the-loss');
    expect(output.replace(/\s+/g, ' ')).toContain('vlog-dr playbook run cluster-lost');
  } finally {
    await sandbox.down();
  }
});
