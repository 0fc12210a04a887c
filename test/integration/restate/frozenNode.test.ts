import { expect, test } from 'vitest';
import { shareSandbox } from '../../support/restate/sharedSandbox.ts';
import { eventually, isDone, type RestateSandbox } from '../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin'], (begun) => {
  sandbox = begun;
});

test('a frozen node is sent nothing that would change something, wherever it is among the addresses', async () => {
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.stopLoad();
  await sandbox.settled();
  for (const frozen of ['n1', 'n2', 'n3']) {
    await sandbox.cli.must(0, 'sandbox', 'pause', frozen);
    const { registers } = sandbox.cluster;
    await eventually(`a write beside ${frozen}`, () => isDone(registers.proveWritable()));
    await sandbox.reconfigure(0);
    expect(await sandbox.cluster.partitions()).toHaveLength(3);
    await sandbox.cli.must(0, 'sandbox', 'resume', frozen);
    await sandbox.until(sandbox.startLoad(), 20);
    await sandbox.stopLoad();
  }
  expect(await sandbox.panics()).toEqual([]);
});

test('one that never wakes is given up, and no new node comes: the logs go on without it', async () => {
  await sandbox.settled();
  // Where a leader moves, Restate makes a new segment by itself.
  const lost = await sandbox.followerOnly();
  await sandbox.cli.must(0, 'sandbox', 'kill', lost);
  await eventually(`a write without ${lost}`, () => isDone(sandbox.cluster.registers.proveWritable()));
  await sandbox.cli.must(0, 'repair', '--replace', lost, '--apply', '--yes');
  for (const segments of (await sandbox.chains()).logs.values())
    expect(segments.at(-1)).toHaveProperty('nodeset.length', 2);
  await sandbox.check();
});
