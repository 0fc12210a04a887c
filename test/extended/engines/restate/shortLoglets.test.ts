import { expect, onTestFinished, test } from 'vitest';
import { eventually, isDone, RestateSandbox } from '../../../support/restate.ts';

test('`repair` copies the records that `verify` finds on one node only', async () => {
  const sandbox = await RestateSandbox.up('builtin');
  onTestFinished(() => sandbox.down());
  const { cli } = sandbox;
  await sandbox.settled();
  const absent = await sandbox.followerOnly();
  await cli.must(0, 'sandbox', 'kill', absent);
  await sandbox.until(sandbox.startLoad(), 10);
  await sandbox.stopLoad();
  await cli.must(0, 'sandbox', 'start', absent);
  await sandbox.settled();
  const lost = sandbox.names.findLast((name) => name !== absent) ?? '';
  await sandbox.replace(lost);
  await eventually(`a write without ${lost}`, () => isDone(sandbox.cluster.registers.proveWritable()));
  await cli.must(0, 'repair', '--replace', lost, '--apply', '--yes');

  const verify = async () =>
    JSON.parse((await cli.run(['verify', '--json'])).stdout).problems.filter(({ logletId }) => logletId);
  expect(await verify()).toContainEqual(
    expect.objectContaining({ kind: 'too few copies', next: 'vlog-dr repair' }),
  );
  expect(await cli.json(0, 'repair', '--apply', '--yes')).toMatchObject({ applied: true, unresolved: [] });
  expect(await verify()).toEqual([]);
  expect(await cli.json(0, 'repair')).toMatchObject({ decision: 'nothing to do' });
  await sandbox.check();
});
