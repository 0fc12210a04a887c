import { expect, onTestFinished, test } from 'vitest';
import { logletName } from '../../../../src/core/restate/logs/loglets.ts';
import { restatectl } from '../../../support/restate/restatectl.ts';
import { eventually, isDone, RestateSandbox } from '../../../support/restate.ts';

/** Asks the nodes for each record of the sealed loglets, and returns the loglets that have one on a single node. */
async function findShort(sandbox: RestateSandbox, names: readonly string[]) {
  const short = [];
  for (const segments of (await sandbox.chains()).logs.values())
    for (const [index, { logletId, base, nodeset }] of segments.slice(0, -1).entries()) {
      const to = segments[index + 1].base - base;
      if (to === 0n) continue;
      const digests = await Promise.all(
        names.map((name) => sandbox.cluster.digest(sandbox.address(name), { logletId, from: 1n, to })),
      );
      const ranges = digests.flat().filter(({ state }) => state !== 'missing');
      const offsets = Array.from({ length: Number(to) }, (_, at) => BigInt(at + 1));
      if (
        offsets.some((offset) => ranges.filter(({ from, to }) => from <= offset && offset <= to).length < 2)
      )
        // A loglet from before the third node joined has no other node to take a copy.
        short.push({ name: logletName(logletId), isCopyable: nodeset.length === 3 });
    }
  return short;
}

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
  await sandbox.reconfigureAll();

  // `repair --replace` would copy the records at once, so the node is given up with Restate's own tool.
  const lost = sandbox.names.findLast((name) => name !== absent) ?? '';
  const id = `N${(await sandbox.idsByName()).get(lost)}`;
  await sandbox.replace(lost);
  for (const args of [
    ['metadata-server', 'remove-node', id],
    ['nodes', 'set-storage-state', '--nodes', id, '--storage-state', 'disabled', '--force'],
    ['nodes', 'set-worker-state', '--nodes', id, '--worker-state', 'disabled', '--force'],
    ['nodes', 'remove', '--nodes', id],
  ])
    await eventually(args.join(' '), () => isDone(restatectl(sandbox.address(absent), ...args)));
  await sandbox.settled();

  const verify = async (): Promise<string[]> => {
    const { problems } = JSON.parse((await cli.run(['verify', '--json'])).stdout);
    return problems.flatMap(({ kind, logletId }) => (kind === 'too few copies' ? logletId : []));
  };
  const short = await findShort(sandbox, sandbox.names);
  expect(short).toContainEqual(expect.objectContaining({ isCopyable: true }));
  expect(await verify()).toEqual(expect.arrayContaining(short.map(({ name }) => name)));

  const uncopyable = short.filter(({ isCopyable }) => !isCopyable);
  const code = uncopyable.length === 0 ? 0 : 3;
  const { applied, unresolved } = await cli.json(code, 'repair', '--apply', '--yes');
  expect([applied, unresolved.length]).toEqual([true, uncopyable.length]);
  expect(await findShort(sandbox, sandbox.names)).toEqual(uncopyable);
  expect(await verify()).toEqual(uncopyable.map(({ name }) => name));
  expect(await cli.json(code, 'repair')).toMatchObject({ decision: 'nothing to do' });
  await sandbox.check();
});
