import { expect, test } from 'vitest';
import { backupNow } from '../../../../../src/engines/native/backup/backupChains.ts';
import { backupData } from '../../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../../src/engines/native/backup/createPoint.ts';
import { applyPrune, planPruneBackups } from '../../../../../src/engines/native/backup/prune.ts';
import { verifyBackups } from '../../../../../src/engines/native/backup/verifyBackups.ts';
import { objectsIn } from '../../../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../../../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../../../../../src/repository/native/snapshots/snapshots.ts';
import { RestorePoints } from '../../../../../src/repository/restorePoints.ts';
import { LOG, payloads, TestCluster } from '../../../../support/cluster.ts';
import { operationsOn } from '../../../../support/recovery.ts';
import { collect } from '../../../../support/snapshots.ts';

test('backup verification accepts pruned objects, but fails when an object above the trim point is missing', async () => {
  const world = await TestCluster.start();
  const { clusterId, clock, random, repository } = world;
  const archive = new LogArchive({ repository, clusterId, objectBytes: 20 });
  const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' });
  const cluster = operationsOn(world, { archive, snapshots });
  const deps = { ...cluster, snapshots };
  for (const text of 'abcdef') await world.client().append(payloads(text));
  await world.client().reconfigure();
  await backupNow(deps);
  await backupData({ cluster, archive }, [LOG]);
  await world.client().trim(4n);
  await backupNow(deps);
  const objects = async () => (await collect(archive.names(LOG))).filter(({ kind }) => kind === 'object');
  const before = await objects();
  await applyPrune(deps, await planPruneBackups(deps, { keep: 1 }, archive), archive);
  const left = await objects();
  expect(left.length).toBeLessThan(before.length);
  expect(await verifyBackups(deps, { archive })).toMatchObject({ ok: true });
  await archive.remove(left.at(-1)?.key ?? '');
  expect(await verifyBackups(deps, { archive })).toMatchObject({ ok: false });
});

test("a prune deletes a restore point's manifest once its segment has been trimmed away", async () => {
  const world = await TestCluster.start();
  const { clusterId, clock, random, repository } = world;
  const archive = new LogArchive({ repository, clusterId });
  const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' });
  const cluster = operationsOn(world, { archive, snapshots });
  const deps = { ...cluster, snapshots };
  const pruneParts = async () => {
    await backupNow(deps);
    await applyPrune(deps, await planPruneBackups(deps, { keep: 1 }, archive), archive);
    return (await collect(archive.names(LOG))).filter(({ kind }) => kind === 'part').length;
  };
  await world.client().append(payloads('a', 'b'));
  await backupData({ cluster, archive }, [LOG]);
  const objects = objectsIn(await collect(archive.names(LOG)));
  const [segment] = (await cluster.metaStore.get(LOG)).segments;
  await archive.putPart(LOG, segment, { span: { from: 0n, to: 2n }, objects });
  await world.client().reconfigure();
  await world.client().append(payloads('c'));
  expect(await pruneParts()).toBe(1);
  await world.client().trim(3n);
  expect(await pruneParts()).toBe(0);
});

test('a prune deletes the manifests of expired restore points, and keeps those that anything may need', async () => {
  const world = await TestCluster.start();
  const { clusterId, clock, random, repository } = world;
  const archive = new LogArchive({ repository, clusterId });
  const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' });
  const cluster = operationsOn(world, { archive, snapshots });
  const deps = { ...cluster, snapshots };
  const points = new RestorePoints(repository);
  for (const name of [undefined, 'kept', undefined, undefined, undefined, undefined]) {
    await world.client().append(payloads('a', 'b'));
    await createNativePoint({ cluster, archive, points, writtenBy: 'a test' }, name);
  }
  const refs = await points.list();
  // The fifth point stands for one that is still being written.
  for (const index of [0, 2, 4]) await points.remove(refs[index]);
  const [segment] = (await cluster.metaStore.get(LOG)).segments;
  const objects = await archive.objects(LOG, segment.logletId);
  await archive.putManifest(LOG, { ...segment, end: 3n }, { spans: [{ from: 0n, to: 2n }], objects });
  await backupNow(deps);
  await applyPrune(deps, await planPruneBackups(deps, { keep: 1 }, archive), archive);
  const parts = (await collect(archive.names(LOG))).filter(({ kind }) => kind === 'part');
  const manifests = await Promise.all(parts.map(({ key, digest }) => archive.manifest(key, digest)));
  expect(new Set(manifests.map(({ end }) => end))).toEqual(new Set([3n, 4n, 8n, 10n, 12n]));
  expect(await verifyBackups(deps, { archive })).toMatchObject({ ok: true });
});
