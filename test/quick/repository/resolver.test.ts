import { expect, test } from 'vitest';
import { assessNative as assess } from '../../../src/engines/assess/native.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../src/engines/native/backup/createPoint.ts';
import { applyPrune, planPruneBackups } from '../../../src/engines/native/backup/prune.ts';
import { deleteSuperseded } from '../../../src/engines/native/backup/pruneData.ts';
import { prepareDataBackup } from '../../../src/engines/native/backup/repairData.ts';
import { verifyData } from '../../../src/engines/native/backup/verifyData.ts';
import { verifyPoint } from '../../../src/engines/native/observe/verifyPoint.ts';
import { KnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import { reportDamage, watchDamage } from '../../../src/repository/checks/reportDamage.ts';
import { mergeObjects } from '../../../src/repository/native/data/merge.ts';
import { reportArchive } from '../../../src/repository/native/moments/check.ts';
import { applyPeriodPrune } from '../../../src/repository/native/moments/prune.ts';
import { planAllMomentsPrune } from '../../../src/repository/native/moments/retention.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, texts } from '../../support/cluster.ts';
import { RestoredSite } from '../../support/restoredSite.ts';

const FIRST = { appendFirst: true };

async function deleteKeys(site, pattern: RegExp) {
  const keys = (await toArray(site.world.repository.list(''))).filter((key) => pattern.test(key));
  expect(keys).not.toEqual([]);
  for (const key of keys) await site.world.repository.delete(key);
}

async function backUp(site, wrap?) {
  return (await backupData(await prepareDataBackup(site.open(wrap).cluster), [LOG]))[0];
}

async function createPoint(site, name?: string, wrap?) {
  const opened = site.open(wrap);
  return (await createNativePoint({ ...opened, ...(await prepareDataBackup(opened.cluster)) }, name)).point;
}

async function verify(site, id: string) {
  const { points, cluster } = site.open();
  const ref = (await points.list()).find((one) => one.id === id);
  return (await verifyPoint(points, ref, cluster.reporter)).problems;
}

/** Trims the log, and lets every moment and chain snapshot from before the trim expire. */
async function trimAndPrune(site, position) {
  await site.log().reconfigure();
  await site.log().trim(position);
  for (const entry of 'yz') {
    await site.world.clock.sleep(86_400_000);
    await site.archive(entry);
    await site.compact();
  }
  const { cluster, archive } = site.open();
  for (const period of await toArray(planAllMomentsPrune(archive, { now: cluster.clock.now(), keepMs: 0 })))
    await applyPeriodPrune(archive.repository, period);
  return await applyPrune(cluster, await planPruneBackups(cluster, { keep: 1 }, archive), archive);
}

test('a prune keeps the objects that production has inherited through a copy', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  const second = await site.beside({ name: 'second site' });
  await second.restore('latest', { ...FIRST, asCopy: true });
  await second.archive('X');
  await second.compact();
  second.lose();
  await site.restore('latest', { from: second.configured });
  const point = await createPoint(site, 'named');
  await site.archive('Y');
  await deleteKeys(site, new RegExp(`^moments/${second.configured}/`));

  expect((await site.pruneReplaced()).flatMap(({ deleted }) => deleted)).not.toEqual([]);
  expect(await verify(site, point.id)).toEqual([]);
  site.lose();
  expect(await site.restore('named')).toBe('abcdefgX');
});

test.each([
  ['has a moment', true],
  ['has not copied its history', true],
  ['has a moment, and its origin is damaged', true],
  ['has copied its history, and has no moment', false],
])("production's prune, if a copy %s, keeps the inherited objects: %s", async (state, isKept) => {
  const source = await RestoredSite.withHistory();
  const [oldest] = await source.listObjects();
  const copy = await source.beside();
  if (state === 'has not copied its history')
    await copy.killRestore('latest', 'repair', { ...FIRST, asCopy: true });
  else await copy.restore('latest', { ...FIRST, asCopy: true });
  if (state.startsWith('has a moment')) await copy.archive('X');
  for await (const key of source.world.repository.list('restore-points/'))
    if (state.endsWith('damaged')) await source.rot(key);

  const { neededBy } = await trimAndPrune(source, 7n);
  expect((await source.listObjects()).includes(oldest)).toBe(isKept);
  expect(neededBy).toEqual(isKept ? [{ clusterId: copy.configured, objects: 3 }] : undefined);
  expect((await texts(copy.log())).join('')).toMatch(/^abcdefg/);
});

test("a prune keeps a restored cluster's upload while its source has no other copy of those entries", async () => {
  const site = await RestoredSite.withHistory();
  const point = await createPoint(site, 'named');
  const [oldest] = await site.listObjects();
  site.lose();
  await site.restore();
  await site.world.repository.delete(oldest);
  await backUp(site);
  await site.archive('X');

  await trimAndPrune(site, 7n);
  expect(await verify(site, point.id)).toEqual([]);
});

test('a backup counts the lost object that it has uploaded again', async () => {
  const site = await RestoredSite.withHistory();
  await site.log().reconfigure();
  await backUp(site);
  await site.world.repository.delete((await site.listObjects())[0]);
  const { sentObjects, sentBytes } = await backUp(site);
  expect(sentObjects).toBe(1);
  expect(sentBytes).toBeGreaterThan(0);
});

test('a prune keeps the chain snapshot that lets a point use another object', async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  await site.log().trim(1n);
  const point = await createPoint(site, 'named');
  await site.world.repository.delete((await site.listObjects())[0]);
  await backUp(site);

  await trimAndPrune(site, 7n);
  expect(await verify(site, point.id)).toEqual([]);
});

test('a copy reads its history from a merged object of its source, and is not called lost', async () => {
  const source = await RestoredSite.withHistory();
  const copy = await source.beside();
  await copy.killRestore('latest', 'repair', { ...FIRST, asCopy: true });
  await source.archive('h');
  await source.compact();
  const { archive } = source.open();
  const [{ logletId }] = await archive.loglets();
  await mergeObjects(archive, { logId: LOG, logletId, from: 0n, to: 8n });
  const aged = archive.withRepository(withMethods(archive.repository, { storedAt: async () => 0 }));
  await deleteSuperseded(aged, [LOG], { storedBefore: Infinity, signal: new AbortController().signal });
  expect(await source.listObjects()).toHaveLength(1);

  expect(await copy.codes()).not.toContain('SEGMENT_LOST');
  expect(await copy.restore('latest', { asCopy: true })).toBe('abcdefg');
  expect(await copy.codes()).not.toContain('SEGMENT_ONLY_IN_REPOSITORY');
});

test.each(['before', 'after'])(
  'a repair %s the loss of the earlier clusters can be restored',
  async (order) => {
    const site = await RestoredSite.withHistory();
    site.lose();
    await site.restore();
    const second = site.configured;
    await site.archive('X');
    await site.compact();
    site.lose();
    await site.restore();
    await site.archive('Y');

    await deleteKeys(site, new RegExp(`^clusters/${CLUSTER_ID}/`));
    if (order === 'before') await backUp(site);
    await deleteKeys(site, new RegExp(`^(clusters|moments)/${second}/`));
    expect(await backUp(site)).toMatchObject({ outcome: 'done' });

    expect((await assess(site.open().cluster)).ifAllLost).toMatchObject({ lostEntries: 0n });
    expect((await verifyData(site.open().archive, LOG)).problems).toEqual([]);
    site.lose();
    expect(await site.restore()).toBe('abcdefgXY');
  },
);

test('a point is not called damaged while a restore can read its entries elsewhere', async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  const point = await createPoint(site);
  const copy = await site.beside();
  await copy.restore(point.id, { asCopy: true });
  await backUp(copy);
  await site.world.repository.delete((await site.listObjects())[0]);

  expect(await verify(site, point.id)).toEqual([]);
  expect((await assess(site.open().cluster)).restorePoint).toMatchObject({ id: point.id, problems: [] });
  await site.world.repository.delete((await copy.listObjects())[0]);
  expect(await verify(site, point.id)).toHaveLength(1);
  expect((await assess(site.open().cluster)).restorePoint.problems).toHaveLength(1);
});

/** A `put` succeeds, but reads keep returning the locked version. */
const locked = (port) => ('putIfAbsent' in port ? withMethods(port, { put: async () => {} }) : port);

test.each([
  ['an object with one entry', /\/0+6-0+7-.*\.entries$/],
  ['an object with two entries', /\/0+2-0+4-.*\.entries$/],
  ['a manifest', /\/segments\//],
])('a backup replaces %s that cannot be overwritten', async (_, pattern) => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  await site.log().reconfigure();
  await site.log().append(payloads('h'));
  const earlier = await createPoint(site);
  const key = (await toArray(site.world.repository.list(''))).find((one) => pattern.test(one));
  await site.rot(key);
  const { cluster, archive } = site.open();
  const results = new Map();
  expect((await verifyData(archive, LOG, { results })).problems).toMatchObject([{ id: key }]);
  await reportDamage(cluster, archive, results);

  expect(await backUp(site, locked)).toMatchObject({ outcome: 'done' });
  const later = await createPoint(site, undefined, locked);
  const keys = await toArray(site.world.repository.list(''));
  expect(await backUp(site, locked)).toMatchObject({ outcome: 'done', sentObjects: 0 });
  expect(await toArray(site.world.repository.list(''))).toEqual(keys);

  expect((await verifyData(site.open().archive, LOG)).problems).toEqual([]);
  const { logs } = await planPruneBackups(cluster, { keep: 1, storedBefore: Infinity }, archive);
  expect(logs[0].dataSkipped).toBeUndefined();
  for (const { id } of [earlier, later]) {
    const copy = await site.beside();
    expect(await copy.restore(id, { asCopy: true, from: CLUSTER_ID })).toBe('abcdefgh');
  }
});

test('a backup replaces the damaged object that it has read for a merge', async () => {
  const site = await RestoredSite.start();
  const entries = Array.from({ length: 32 }, (_, n) => `${n} `);
  for (const entry of entries) {
    if (entry === entries.at(-1)) await site.rot((await site.listObjects())[5]);
    await site.log().append(payloads(entry));
    expect(await backUp(site)).toMatchObject({ outcome: 'done' });
  }
  expect((await verifyData(site.open().archive, LOG)).problems).toEqual([]);
});

test("damage that is seen in a source's point is recorded for the cluster that has inherited the object", async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  const point = await createPoint(site);
  await deleteKeys(site, /\.(open|batch)$/);
  site.lose();
  await site.restore();
  await site.archive('X');
  await site.rot((await site.listObjects(CLUSTER_ID))[1]);
  expect(await site.codes()).toEqual([]);

  const { cluster, archive } = site.open();
  const watch = watchDamage(archive.repository);
  const points = new RestorePoints(watch.repository);
  const [ref] = await points.list(CLUSTER_ID);
  expect(await verifyPoint(points, ref, cluster.reporter)).toMatchObject({
    id: point.id,
    problems: [expect.any(String)],
  });
  await watch.save(cluster);

  expect((await KnownDamage.read(archive.repository, CLUSTER_ID)).problems).toHaveLength(1);
  expect(await site.codes()).toContain('ARCHIVE_DAMAGED');
  await backUp(site);
  expect(await site.codes()).toEqual([]);
});

test.each([false, true])(
  'a new point uploads an emptied object again (inherited: %s)',
  async (isInherited) => {
    const site = await RestoredSite.withHistory();
    await createPoint(site);
    if (isInherited) {
      site.lose();
      await site.restore();
    }
    for (const key of await site.listObjects(CLUSTER_ID))
      if (key.endsWith('.entries')) {
        await site.world.repository.put(key, new Uint8Array());
        break;
      }
    expect(await verify(site, (await createPoint(site)).id)).toEqual([]);
  },
);

test("a report does not take a restored cluster's name for a damaged object for another copy of it", async () => {
  const site = await RestoredSite.withHistory();
  await site.compact();
  await deleteKeys(site, /\.(open|batch)$/);
  const [oldest] = await site.listObjects();
  const source = { repository: site.open().archive.repository, clusterId: CLUSTER_ID };
  const alone = await reportArchive(source, [oldest]);
  expect(alone.archive.problems).toHaveLength(1);
  site.lose();
  await site.restore();
  expect(await reportArchive(source, [oldest])).toEqual(alone);
});
