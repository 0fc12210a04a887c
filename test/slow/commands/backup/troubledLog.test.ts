import { expect, onTestFinished, test } from 'vitest';
import { CliSandbox } from '../../../support/cli.ts';
import { FollowerProcess } from '../../../support/follower.ts';

const PATIENTLY = { timeout: 90_000, interval: 500 };

test('the entries that followed the loss of another log are restored with a consent for that log', async () => {
  const sandbox = await CliSandbox.up(
    '--servers',
    '3',
    '--logs',
    '2',
    '--min-nodeset-size',
    '1',
    '--repo',
    'file:///REPO',
  );
  onTestFinished(() => sandbox.down());
  await sandbox.must(0, 'reconfigure', '1', '--servers', 's1,s2', '--apply', '--yes');
  await sandbox.must(0, 'reconfigure', '2', '--servers', 's3', '--apply', '--yes');
  await sandbox.here(0, ['log', 'append', '1'], 'early\n');
  const follower = new FollowerProcess(sandbox.file('vlog-dr.yaml'), ['--data']);
  onTestFinished(() => follower.kill());
  const readCost = async () => JSON.parse((await sandbox.run(['assess', '--json'])).stdout).ifAllLost;
  await expect
    .poll(readCost, PATIENTLY)
    .toMatchObject({ restorableAt: expect.any(Number), lostEntries: '0' });

  await sandbox.must(0, 'sandbox', 'kill', 's3');
  await expect.poll(() => sandbox.here(0, ['restore-point', 'list']), PATIENTLY).toContain('incomplete');
  await sandbox.here(0, ['log', 'append', '1'], 'late\n');
  await expect
    .poll(readCost, PATIENTLY)
    .toMatchObject({ lostEntries: '1', newer: { incomplete: ['2'], lostEntries: '0' } });
  await follower.kill();

  await sandbox.must(0, 'sandbox', 'lose-metastore');
  for (const verb of ['wipe', 'start']) await sandbox.must(0, 'sandbox', verb, 's1', 's2', 's3');
  expect((await sandbox.run(['restore', '--to', 'latest'])).stdout).toMatch(/--accept-loss\s+2/);
  await sandbox.must(3, 'restore', '--to', 'latest', '--accept-loss', '2', '--apply', '--yes');
  expect(await sandbox.here(0, ['log', 'read', '1'])).toMatch(/early.*late/s);
});
