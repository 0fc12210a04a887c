import { expect, onTestFinished, test } from 'vitest';
import { logletName } from '../../../../src/core/restate/logs/loglets.ts';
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
  // A loglet from before the third node joined has no other node to take a copy. It may or may not have records.
  const narrow = [...(await sandbox.chains()).logs.values()].flatMap(([first]) =>
    first.nodeset.length < 3 ? logletName(first.logletId) : [],
  );
  const short = await verify();
  const uncopyable = short.filter(({ logletId }) => narrow.includes(logletId));
  expect(short.length).toBeGreaterThan(uncopyable.length);
  const { applied, unresolved } = await cli.json(
    uncopyable.length === 0 ? 0 : 3,
    'repair',
    '--apply',
    '--yes',
  );
  expect(applied).toBe(true);
  expect(unresolved).toHaveLength(new Set(uncopyable.map(({ logletId }) => logletId)).size);
  expect(await verify()).toEqual(uncopyable);
  expect(await cli.json(uncopyable.length === 0 ? 0 : 3, 'repair')).toMatchObject({
    decision: 'nothing to do',
  });
  await sandbox.check();
});
