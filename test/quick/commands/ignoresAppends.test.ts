import { expect, test } from 'vitest';
import { isRebuildNeeded } from '../../../src/commands/rebuild-metastore/native/draft.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../src/core/native/reconstruct/consent.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { strandLog } from '../../../src/lab/sandbox/disasters.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { operationsOn } from '../../support/recovery.ts';

test('replacing a member rebuilds a lost or outdated register, but not that of a stuck log', async () => {
  const world = await TestCluster.start();
  const cluster = operationsOn(world);
  const needsRebuild = async (metaStore: MemoryMetaStore, ignoresAppends = true) =>
    isRebuildNeeded({
      observation: await observe(cluster, {}, metaStore),
      clusterName: cluster.name,
      consent: NO_CONSENT,
      recoveryId: recoveryId(cluster.random.ulid()),
      ignoresAppends,
    });
  await world.client().append(payloads('a'));
  const old = new MemoryMetaStore();
  await old.compareAndSet(LOG, undefined, await world.metaStore.get(LOG));
  await strandLog({ cluster }, LOG);
  expect(await needsRebuild(world.metaStore, false)).toBe(true);
  expect(await needsRebuild(world.metaStore)).toBe(false);

  await world.client().append(payloads('b'));
  expect(await needsRebuild(old)).toBe(true);
  expect(await needsRebuild(new MemoryMetaStore())).toBe(true);
});
