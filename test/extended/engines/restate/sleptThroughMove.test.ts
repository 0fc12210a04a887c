import { expect, test } from 'vitest';
import { EPOCH_PREFIX } from '../../../../src/core/restate/values.ts';
import { encodeEpoch } from '../../../../src/engines/restate/format/encode.ts';
import { REPLICATION } from '../../../support/restate/evidence.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import { eventually, expectContinued, isDone, type RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['etcd', '--logs', '1'], (begun) => {
  sandbox = begun;
});

test('no node panics when a survivor missed a partition move and writes a conflicting replica set to the empty store', async () => {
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
  // Restart the other nodes to close their connections to the paused node. Otherwise it would learn of the
  // move when it resumes.
  await cli.must(0, 'sandbox', 'kill', follower, third);
  await cli.must(0, 'sandbox', 'start', follower, third);
  await eventually(`the partition without ${sleeper}`, async () => {
    const [now] = (await cluster.partitions()) ?? [];
    return now?.currentReplicaSet.every((id) => id !== leader?.id) === true;
  });
  // A move is written to the log only when the next leader takes over.
  await cli.must(0, 'sandbox', 'kill', follower, third);
  await cli.must(0, 'sandbox', 'start', follower, third);
  await eventually('a call', async () => (await cluster.answers(0)).state === 'yes');
  const [{ currentVersion = 0 } = {}] = (await cluster.partitions()) ?? [];

  const truth = await sandbox.chains();
  await cli.must(0, 'sandbox', 'kill', follower, third);
  await cli.must(0, 'sandbox', 'lose-metastore');
  // Simulate what the paused node does by itself in some runs: it recreates the register, and assigns the
  // same version to a different replica set.
  const replicaSet = ids.flatMap(([name, id]) => (name === follower ? [] : [id]));
  const anew = {
    partitionId: 0,
    version: 4,
    epoch: 2n,
    replicaSet,
    currentVersion,
    replication: REPLICATION,
  };
  const value = { version: anew.version, bytes: encodeEpoch(anew, 1n) };
  await eventually('the etcd', () => isDone(cluster.registers.fill(new Map([[`${EPOCH_PREFIX}0`, value]]))));
  await cli.must(0, 'sandbox', 'resume', sleeper);
  await eventually('the second move', async () => {
    await isDone(cluster.rereadEpochs());
    return ((await cluster.partitions())?.[0]?.currentVersion ?? 0) >= currentVersion;
  });
  await cli.must(0, 'sandbox', 'start', third);
  await sandbox.answers(2);
  const { code, stderr } = await cli.run([
    'rebuild-metastore',
    '--accept-unproven',
    'all',
    '--apply',
    '--yes',
  ]);
  expect(code, stderr).toBe(3);
  expectContinued(await sandbox.chains(), truth);
  expect(await sandbox.panics()).toEqual([]);
  await cli.must(0, 'sandbox', 'start', follower);
  await sandbox.answers(3);
  await sandbox.check();
  expect(await sandbox.panics()).toEqual([]);
});
