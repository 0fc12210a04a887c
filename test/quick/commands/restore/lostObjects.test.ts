import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRestore } from '../../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan, restoreKind } from '../../../../src/commands/restore/native/log/plan.ts';
import { applySeal } from '../../../../src/commands/seal/native/apply.ts';
import { planSeal } from '../../../../src/commands/seal/native/plan.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { prepareDataBackup } from '../../../../src/engines/native/backup/repairData.ts';
import { observeSeal } from '../../../../src/engines/native/registers/seal.ts';
import { repositoryIdentity } from '../../../../src/repository/identity.ts';
import { readLinks } from '../../../../src/repository/native/lineage/graph.ts';
import { findDamagedLeftovers } from '../../../../src/repository/native/moments/periods.ts';
import { findClaimed } from '../../../../src/repository/native/resolve/claims.ts';
import { lockNewestBackup } from '../../../../src/repository/native/snapshots/locks.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, texts } from '../../../support/cluster.ts';
import { newJournal, replaceDisk } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

async function deleteKeys({ world: { repository } }: RestoredSite, pattern: RegExp): Promise<void> {
  const keys = (await toArray(repository.list(''))).filter((key) => pattern.test(key));
  expect(keys).not.toEqual([]);
  for (const key of keys) await repository.delete(key);
}

/** Loses the servers' disks but not the MetaStore, and runs `restore LOG`. */
async function restoreLog(site: RestoredSite): Promise<string> {
  site.killFollower();
  const { cluster, archive } = site.open();
  for (const id of site.world.servers.keys()) await replaceDisk(site.world, cluster, id);
  const plan = await observeAndPlan({ cluster, archive }, LOG, new Set([LOG]));
  await applyRestore({ cluster, archive, plan, journal: newJournal(cluster).journal });
  return (await texts(site.log())).join('');
}

test('the repaired copy of an inherited object stays readable when the record of the inheritance expires', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.restore();
  await site.archive('X');
  await deleteKeys(site, new RegExp(`${CLUSTER_ID}/.*entries$`));
  await prepareDataBackup(site.open().cluster);
  await deleteKeys(site, /\.inherited$/);
  expect(await site.codes()).toEqual([]);
  site.lose();
  expect(await site.restore()).toBe('abcdefgX');
});

test('the restore of one log uploads an object that only a copy still has', async () => {
  const site = await RestoredSite.withHistory();
  const copy = await site.beside();
  await copy.restore('latest', { asCopy: true });
  await copy.archive('X');
  await site.compact();
  await deleteKeys(site, /\.(open|batch)$/);
  await site.world.repository.delete((await site.listObjects())[1]);
  await prepareDataBackup(copy.open().cluster);
  expect(await restoreLog(site)).toBe('abcdefg');
  await deleteKeys(site, new RegExp(copy.configured));
  expect((await texts(site.log())).join('')).toBe('abcdefg');
});

test('the restore of one log is not complete if a whole segment is in no backup', async () => {
  const site = await RestoredSite.start();
  for (const entry of ['a', 'b']) {
    await site.archive(entry);
    await site.compact();
    await site.log().reconfigure({});
  }
  await site.archive('c');
  await site.compact();
  await deleteKeys(site, /\.(open|batch)$/);
  await site.world.repository.delete((await site.listObjects())[0]);
  site.killFollower();
  const { cluster, archive } = site.open();
  for (const id of site.world.servers.keys()) await replaceDisk(site.world, cluster, id);
  const consent = { acceptLoss: new Set([LOG]), metaStoreDown: false };
  const state = await observeSeal(cluster, { logId: LOG });
  const seal = planSeal({ cluster: { id: cluster.clusterId, name: cluster.name }, state, consent });
  await applySeal({ cluster, plan: seal, journal: newJournal(cluster).journal });
  const plan = await observeAndPlan({ cluster, archive }, LOG, new Set([LOG]));
  const { text, exit } = await restoreKind.apply(plan, { cluster, journal: newJournal(cluster).journal });
  expect([plan.verdict, exit]).toEqual(['partial', 3]);
  expect(text).toContain('none of the missing entries of segment 0');
});

test('the restore of one log gives a repository that has lost its identity a new one', async () => {
  const site = await RestoredSite.withHistory();
  const before = await repositoryIdentity(site.world.repository);
  await deleteKeys(site, /^repository\.json$/);
  expect(await restoreLog(site)).toBe('abcdefg');
  expect([undefined, before]).not.toContain(await repositoryIdentity(site.world.repository));
});

test('an object that is deleted after the plan of --append-first opens no log, and leaves every choice', async () => {
  const site = await RestoredSite.start();
  const early = await site.archive('a');
  await site.compact();
  await site.archive('b');
  await site.compact();
  await deleteKeys(site, /\.(open|batch)$/);
  site.lose();
  const plan = await site.plan('latest', { appendFirst: true });
  await site.world.repository.delete((await site.listObjects())[1]);
  await expect(site.apply(plan)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect(await site.open().cluster.metaStore.list()).toEqual([]);
  expect(await site.restore(early)).toBe('a');
});

test('assess does not count on the restored moment once its entries have expired', async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  site.lose();
  await site.restore();
  expect((await assess(site.open().cluster)).ifAllLost).toMatchObject({ lostEntries: 0n });
  await deleteKeys(site, /\.(entries|batch)$/);
  expect((await assess(site.open().cluster)).ifAllLost).toEqual({ restorableAt: null, lostEntries: 7n });
});

test('locks are extended for the objects that replace a lost one', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.restore();
  const { archive, cluster } = site.open();
  const [{ logletId }] = (await cluster.metaStore.get(LOG)).segments;
  const [object] = await archive.objects(LOG, logletId);
  const entries = [...(await archive.readObject(LOG, logletId, object))];
  for (const entry of entries) await archive.putObject(LOG, logletId, [entry]);
  const [lost] = await site.listObjects(CLUSTER_ID);
  await site.world.repository.delete(lost);
  const extended = [];
  const repository = withMethods(archive.repository, {
    locks: { extend: async (keys) => extended.push(...keys) },
  });
  await lockNewestBackup({ repository, clusterId: site.configured });
  expect(extended).toEqual(expect.arrayContaining(await site.listObjects()));
  expect(extended.filter((key) => key.includes(object.sha256))).toEqual([]);
});

test('a restore whose record may not be read is a link without an origin, and stops a prune', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.restore();
  const failure = new PortError('denied', { subject: 'get', message: 'AccessDenied' });
  const stored = site.open().archive.repository;
  const repository = withMethods(stored, {
    get: (key) => (key.endsWith('.restore') ? Promise.reject(failure) : stored.get(key)),
  });
  expect(await readLinks(repository)).toEqual([
    { clusterId: site.configured, records: expect.any(Array), failure },
  ]);
  await expect(findClaimed(repository, { keys: await site.listObjects(CLUSTER_ID) })).rejects.toBe(failure);
});

test('a cluster that was backed up stays the current one when the record of its finished restore is lost', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.restore();
  await site.archive('X');
  await deleteKeys(site, /-replacement\.restore$/);
  site.lose();
  expect(await site.restore()).toBe('abcdefgX');
});

test('a missing inherited object is reported under the key at which it was stored', async () => {
  const site = await RestoredSite.withHistory();
  const [key] = await site.listObjects();
  site.lose();
  await site.restore();
  await site.archive('X');
  await site.world.repository.delete(key);
  expect((await assess(site.open().cluster)).archive.problems).toMatchObject([{ key, state: 'missing' }]);
});

test('a damaged batch of a compacted period is found, and costs nothing', async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  const key = (await site.listArchiveKeys(CLUSTER_ID)).findLast((one) => one.endsWith('.batch'));
  await site.rot(key);
  expect(await findDamagedLeftovers(site.open().archive)).toMatchObject([{ key }]);
  site.lose();
  expect(await site.restore()).toBe('abcdefg');
});
