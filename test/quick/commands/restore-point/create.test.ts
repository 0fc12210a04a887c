import { expect, test } from 'vitest';
import { clusterId } from '../../../../src/core/ids.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { operationsOn } from '../../../support/recovery.ts';

async function threeEntries() {
  const world = await TestCluster.start();
  await world.client().append(payloads('a', 'b', 'c'));
  const { repository, clusterId } = world;
  const deps = { archive: new LogArchive({ repository, clusterId }), writtenBy: 'a test' };
  return { world, deps: { ...deps, cluster: operationsOn(world), points: new RestorePoints(repository) } };
}

test('refuses to create a point while the MetaStore lacks a log, because the newest point would then be empty', async () => {
  const { deps } = await threeEntries();
  const cluster = { ...deps.cluster, metaStore: new MemoryMetaStore() };
  await expect(createNativePoint({ ...deps, cluster })).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
  expect(await deps.points.list()).toEqual([]);
});

test('a point and a backup include all acknowledged entries while one server is down', async () => {
  const { world, deps } = await threeEntries();
  const sequencer = await world.sequencer();
  (await world.members()).find((one) => one !== sequencer)?.kill();
  expect(await backupData(deps, [LOG])).toMatchObject([{ outcome: 'done', upTo: 3n, determined: 3n }]);
  const { point } = await createNativePoint(deps);
  expect(point.logs).toMatchObject([{ logId: LOG, from: 0n, end: 3n }]);
});

test('`latest` is the last point created despite clock skew, and is rejected as ambiguous with several clusters', async () => {
  const { world, deps } = await threeEntries();
  const { clock } = deps.cluster;
  const ahead = { now: () => clock.now() + 3 * 3_600_000, sleep: (ms: number) => clock.sleep(ms) };
  await createNativePoint({ ...deps, cluster: { ...deps.cluster, clock: ahead } });
  await world.client().append(payloads('d'));
  const { point } = await createNativePoint(deps);
  expect(await deps.points.find('latest')).toMatchObject({ id: point.id });
  const cluster = { id: clusterId('0b5f3e0e-6d3e-4a8e-9f5c-2d3f0a1b2c3d'), name: 'another' };
  await deps.points.write({ ...point, id: world.random.ulid(), cluster });
  await expect(deps.points.find('latest')).rejects.toMatchObject({ code: 'E_USAGE' });
  expect(await deps.points.find(point.id)).toMatchObject({ id: point.id });
  expect(await deps.points.find('latest', world.clusterId)).toMatchObject({ id: point.id });
});
