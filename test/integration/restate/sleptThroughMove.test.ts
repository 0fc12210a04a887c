import { expect, test } from 'vitest';
import { shareSandbox } from '../../support/restate/sharedSandbox.ts';
import { eventually, type RestateSandbox } from '../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd', '--logs', '1'], (begun) => {
  sandbox = begun;
});

test('a survivor slept while its partition moved, and now it moves elsewhere: no node stops itself', async () => {
  const { cli, cluster } = sandbox;
  await sandbox.until(sandbox.startLoad(), 20);
  await sandbox.applied();
  await sandbox.settled();
  const [{ leader, currentReplicaSet = [] } = {}] = (await cluster.partitions()) ?? [];
  const ids = [...(await sandbox.idsByName())];
  const named = (isIt: (id: number) => boolean) => ids.find(([, id]) => isIt(id))?.[0] ?? '';
  const sleeper = named((id) => id === leader?.id);
  const follower = named((id) => id !== leader?.id && currentReplicaSet.includes(id));
  const third = named((id) => !currentReplicaSet.includes(id));
  await cli.must(0, 'sandbox', 'pause', sleeper);
  // The restart closes their connections to the sleeper, which would otherwise read of the move when it wakes.
  await cli.must(0, 'sandbox', 'kill', follower, third);
  await cli.must(0, 'sandbox', 'start', follower, third);
  await eventually(`the partition without ${sleeper}`, async () => {
    const [now] = (await cluster.partitions()) ?? [];
    return now?.currentReplicaSet.every((id) => id !== leader?.id) === true;
  });
  await eventually('a call', async () => (await cluster.answers(0)).state === 'yes');

  await cli.must(0, 'sandbox', 'kill', follower, third);
  await cli.must(0, 'sandbox', 'lose-metastore');
  await cli.must(0, 'sandbox', 'resume', sleeper);
  await cli.must(0, 'sandbox', 'start', third);
  await sandbox.answers(2);
  // Whether the end of the first loglet is proven depends on what the third node had been told.
  const { code, stderr } = await cli.run(['rebuild-metastore', '--accept-unproven', '0', '--apply', '--yes']);
  expect([0, 3], stderr).toContain(code);
  expect(await sandbox.panics()).toEqual([]);
  await cli.must(0, 'sandbox', 'start', follower);
  await sandbox.answers(3);
  await sandbox.until(sandbox.startLoad(), 20);
  expect(await sandbox.panics()).toEqual([]);
});
