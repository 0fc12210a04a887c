import { expect, test } from 'vitest';
import { assess } from '../../../../../src/commands/assess/native.ts';
import { DAY_MS, HOUR_MS } from '../../../../../src/core/quantities.ts';
import { ContentReader } from '../../../../../src/engines/common/follow/checks/contentReader.ts';
import { Archiver } from '../../../../../src/engines/native/archive/archiver.ts';
import { prepareDataBackup } from '../../../../../src/engines/native/backup/repairData.ts';
import { verifyCut } from '../../../../../src/engines/native/observe/verifyPoint.ts';
import { KnownDamage } from '../../../../../src/repository/checks/knownDamage.ts';
import { reportDamage, watchDamage } from '../../../../../src/repository/checks/reportDamage.ts';
import { readCatalogue, withCatalogue } from '../../../../../src/repository/native/catalogue/store.ts';
import { logletOfKey, objectOfKey } from '../../../../../src/repository/native/data/format.ts';
import { reportArchive } from '../../../../../src/repository/native/moments/check.ts';
import { singleKey } from '../../../../../src/repository/native/moments/format.ts';
import { listHeldSpans, listLoglet } from '../../../../../src/repository/native/moments/stored.ts';
import { DataOutline } from '../../../../../src/repository/native/resolve/dataIndex.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { SMALL_PAGES, startAgedSite } from '../../../../support/agedSite.ts';
import { CLUSTER_ID, payloads } from '../../../../support/cluster.ts';
import { runUntilMoment } from '../../../../support/nativeArchive.ts';

async function measure(periods: number) {
  const aged = await startAgedSite(periods, {
    limits: { ...SMALL_PAGES, pageKeys: 100 },
  });
  const { site, bucket, openView } = aged;
  await aged.catalogue();
  await aged.createPoint();
  const archiver = new Archiver({ ...site.open(), archive: openView() });
  const compact = async () => {
    await site.log().append(payloads('new'));
    await runUntilMoment(archiver);
    bucket.takeCost();
    await archiver.writer.close();
  };
  const work = {
    start: async () => expect((await runUntilMoment(archiver)).momentAt).toBeDefined(),
    firstCompaction: compact,
    compaction: compact,
    assess: async () => expect(await site.codes()).toEqual([]),
    list: async () => expect((await reportArchive(openView())).archive.restorable).toHaveLength(1),
    prune: () => aged.planPrune(),
    point: () => aged.createPoint(undefined, 'scheduled'),
    assessOfLoss: async () => {
      site.lose();
      expect(await site.codes()).toContain('CLUSTER_LOST');
    },
  };
  const costs = {};
  for (const [name, run] of Object.entries(work)) {
    bucket.takeCost();
    await run();
    costs[name] = bucket.takeCost();
  }
  return costs;
}

test('routine work costs about the same after ten times as many periods', async () => {
  const young = await measure(216);
  const old = await measure(2_160);
  for (const [name, { requests, names }] of Object.entries(old)) {
    expect.soft(requests, name).toBeLessThanOrEqual(1.5 * young[name].requests);
    expect.soft(names, name).toBeLessThanOrEqual(1.5 * young[name].names);
  }
  expect(old.compaction.requests).toBeLessThanOrEqual(3);
}, 120_000);

async function startCatalogued() {
  const aged = await startAgedSite(100);
  await aged.catalogue();
  const { catalogue } = await readCatalogue(aged.archive);
  expect(Math.min(catalogue.periods.length, catalogue.loglets[0].pages.length)).toBeGreaterThan(3);
  const report = async (location) => ({ ...(await reportArchive(location)).archive, checkedAt: undefined });
  return {
    ...aged,
    objects: await aged.listKeys('.entries'),
    indexes: await aged.listKeys('.index'),
    remove: (keys: string[]) => Promise.all(keys.map((key) => aged.repository.delete(key))),
    expectTrueReport: async () => expect(await report(aged.openView())).toEqual(await report(aged.archive)),
  };
}

test.each([
  ['the oldest object', 0, 1],
  ['the older half', 0, 50],
  ['the newer half', 50, 100],
  ['all objects', 0, 100],
])('an outdated catalogue does not hide the loss of %s', async (_, from, to) => {
  const aged = await startCatalogued();
  await aged.remove(aged.objects.slice(from, to));
  expect(await aged.site.codes()).toContain('ARCHIVE_DAMAGED');
  await aged.expectTrueReport();
});

test.each([1, 15, 50, 100])(
  'the catalogue lists none of the moments of %i expired periods',
  async (count) => {
    const aged = await startCatalogued();
    await aged.remove(aged.indexes.slice(0, count));
    await aged.expectTrueReport();
  },
);

test.each([
  ['the next survey', (aged) => aged.catalogue()],
  ['a day without one', (aged) => aged.clock.sleep(DAY_MS + 1)],
])('a loss within a page is reported after %s, and the report is dated until then', async (_, pass) => {
  const aged = await startCatalogued();
  const listedAt = aged.clock.now();
  await aged.clock.sleep(1_000);
  await aged.remove([aged.objects[50], aged.indexes[30]]);
  expect((await assess(aged.site.open().cluster)).archive.olderCheckedAt).toBe(listedAt);
  expect((await reportArchive(aged.openView())).archive.checkedAt).toBe(listedAt);
  await pass(aged);
  expect(await aged.site.codes()).toContain('ARCHIVE_DAMAGED');
  await aged.expectTrueReport();
});

test('without a follower, a loss within a page is reported at once', async () => {
  const aged = await startCatalogued();
  const periodId = aged.indexes.at(-1).split('/').at(-1).slice(0, 26);
  await aged.repository.putIfAbsent(singleKey(CLUSTER_ID, periodId), Buffer.from('{}'));
  expect(await aged.site.codes()).not.toContain('ARCHIVE_DAMAGED');
  await aged.remove([aged.objects[50]]);
  expect(await aged.site.codes()).toContain('ARCHIVE_DAMAGED');
});

test('a copy of the repository is not judged by the catalogue of the original', async () => {
  const aged = await startCatalogued();
  await aged.remove([aged.objects[50]]);
  const repository = withCatalogue(withMethods(aged.repository, { url: 'memory:copy' }), aged.clock);
  expect((await reportArchive({ repository, clusterId: CLUSTER_ID })).archive.problems).toHaveLength(1);
});

test('a period that outlasts later ones does not vouch for them', async () => {
  const aged = await startCatalogued();
  await aged.remove(aged.indexes.slice(1, 30));
  await aged.expectTrueReport();
});

test.each([0, 1])(
  'a requested point replaces an object that was lost within a page, after %i points',
  async (earlier) => {
    const aged = await startCatalogued();
    if (earlier) await aged.createPoint();
    await aged.remove([aged.objects[50]]);
    const { id } = await aged.createPoint();
    aged.site.lose();
    expect(await aged.site.restore(id)).toBe(aged.text);
  },
);

test('a loss that a scheduled point notices is reported, and the next point repairs it', async () => {
  const aged = await startCatalogued();
  await aged.remove([aged.objects[50]]);
  await expect(aged.createPoint(undefined, 'scheduled')).rejects.toThrow('not in the repository');
  expect(await aged.site.codes()).toContain('ARCHIVE_DAMAGED');
  await aged.createPoint(undefined, 'scheduled');
  expect(await aged.site.codes()).toEqual([]);
});

test('the originals substitute for a damaged merged object of trimmed entries, and a backup repairs it', async () => {
  const aged = await startCatalogued();
  await aged.upkeep();
  const [merged] = (await aged.listKeys('.entries')).filter((key) => !aged.objects.includes(key));
  const point = await aged.createPoint();
  await aged.site.log().reconfigure();
  await aged.site.log().trim(100n);
  await aged.repository.put(merged, Buffer.from('rotten'));
  const damage = watchDamage(aged.repository);
  expect((await verifyCut(damage.repository, point)).problems).toEqual([]);
  const { cluster } = aged.site.open();
  await damage.save(cluster);
  expect((await KnownDamage.read(aged.repository, CLUSTER_ID)).problems).toMatchObject([{ key: merged }]);
  await prepareDataBackup(cluster);
  const { logId, logletId } = logletOfKey(merged);
  expect(await aged.archive.isIntact(logId, logletId, objectOfKey(merged))).toBe(true);
});

test('a restore does not believe the catalogue', async () => {
  const aged = await startCatalogued();
  await aged.remove([aged.objects[50]]);
  aged.site.lose();
  expect(await aged.site.plan()).toMatchObject({
    decision: 'refuse',
    logs: [{ unreadable: [{ from: 50n, to: 51n }] }],
  });
});

test.each(['objects', 'indexes'])('known damage of catalogued %s counts at once', async (kind) => {
  const aged = await startCatalogued();
  const key = aged[kind][50];
  await aged.repository.put(key, Buffer.from('rotten'));
  await reportDamage(aged.site.open().cluster, aged.archive, new Map([[key, 'rotten']]));
  expect((await assess(aged.site.open().cluster)).archive.restorable).toEqual(
    (await reportArchive(aged.archive)).archive.restorable,
  );
  await aged.expectTrueReport();
});

test('the background check reads the catalogued objects within its budget', async () => {
  const { repository, objects, openView, site } = await startCatalogued();
  for (const key of objects) await repository.put(key, Buffer.from('rotten'));
  const check = await DataOutline.list({ repository: openView().repository, clusterId: CLUSTER_ID });
  const damage = new KnownDamage(repository);
  const reader = new ContentReader({ ...site.open().cluster, repository, damage });
  const read = () => reader.read(check, 10 * 64 * 1024, new AbortController().signal);
  await read();
  expect(damage.problems.length).toBeLessThanOrEqual(5);
  for (let round = 0; round < 21; round += 1) await read();
  expect(damage.problems).toHaveLength(100);
});

test('a damaged catalogue is ignored and then replaced, and old ones are deleted', async () => {
  const aged = await startCatalogued();
  await aged.repository.put((await readCatalogue(aged.archive)).key, Buffer.from('{'));
  expect(await aged.site.codes()).toEqual([]);
  for (let round = 0; round < 3; round += 1) await aged.catalogue();
  expect((await readCatalogue(aged.archive)).catalogue.loglets).toHaveLength(1);
  expect(await aged.listKeys('/catalogue/')).toHaveLength(2);
});

test('finds what a follower without a catalogue adds: in a gap, at the end and in a new loglet', async () => {
  const aged = await startCatalogued();
  await aged.remove([aged.objects[50]]);
  await aged.catalogue();
  await aged.site.archive('a');
  await aged.site.log().reconfigure();
  await aged.site.archive('b');
  await aged.site.compact();
  expect((await aged.openView().loglets()).map(({ to }) => to).sort()).toEqual([101n, 102n]);
  expect(await aged.site.codes()).toEqual([]);
});

test('an object that is set aside within a page no longer counts', async () => {
  const { archive, objects, openView } = await startCatalogued();
  const loglet = logletOfKey(objects[50]);
  await archive.setAside(loglet.logId, loglet.logletId, [objectOfKey(objects[50])]);
  const stored = await listLoglet(openView(), loglet);
  expect([stored.setAside, listHeldSpans(stored).length]).toEqual([1, 2]);
});

test('points share the manifests of the pages, and can be restored after a prune and without the catalogue', async () => {
  const aged = await startCatalogued();
  await aged.createPoint();
  const before = await aged.listKeys('/parts/');
  await aged.site.log().append(payloads('new'));
  const { id } = await aged.createPoint();
  expect(await aged.listKeys('/parts/')).toHaveLength(before.length + 1);
  await aged.remove(await aged.listKeys('/catalogue/'));
  await aged.clock.sleep(DAY_MS);
  await aged.prune();
  aged.site.lose();
  expect(await aged.site.restore(id)).toBe(`${aged.text}new`);
});

test('a prune deletes the same objects with and without the catalogue', async () => {
  const aged = await startCatalogued();
  await aged.site.log().trim(70n);
  await aged.site.archive('a');
  await aged.site.compact();
  await aged.clock.sleep(HOUR_MS);
  await aged.site.archive('b');
  const planAll = () => Promise.all([0, 5 * HOUR_MS, Infinity].map((keepMs) => aged.planPrune(keepMs)));
  const plans = await planAll();
  expect(plans.map(({ plan }) => plan.logs[0].data.length)).toEqual([70, 0, 0]);
  await aged.remove(await aged.listKeys('/catalogue/'));
  expect(await planAll()).toEqual(plans);
});
