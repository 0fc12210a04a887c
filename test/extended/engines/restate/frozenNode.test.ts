import { expect, test } from 'vitest';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { eventually, isDone, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin'], (begun) => {
  sandbox = begun;
});

test('writes and reconfigurations avoid a frozen node, at any position in the address list', async () => {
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

test('the logs continue on two nodes when a dead node is given up without a replacement', async () => {
  await sandbox.settled();
  // Choose a node that leads no partition, because Restate creates a new segment by itself when a leader
  // moves.
  const lost = await sandbox.followerOnly();
  await sandbox.cli.must(0, 'sandbox', 'kill', lost);
  await eventually(`a write without ${lost}`, () => isDone(sandbox.cluster.registers.proveWritable()));
  await sandbox.cli.must(0, 'repair', '--replace', lost, '--apply', '--yes');
  for (const segments of (await sandbox.chains()).logs.values())
    expect(segments.at(-1)).toHaveProperty('nodeset.length', 2);
  await sandbox.check();
});
