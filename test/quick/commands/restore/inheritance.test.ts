import { describe, expect, test } from 'vitest';
import { applyPrune, planPruneBackups } from '../../../../src/engines/native/backup/prune.ts';
import { prepareDataBackup } from '../../../../src/engines/native/backup/repairData.ts';
import { verifyData } from '../../../../src/engines/native/backup/verifyData.ts';
import { isInRange } from '../../../../src/repository/keyRange.ts';
import { objectOfKey } from '../../../../src/repository/native/data/format.ts';
import { ObjectChecker } from '../../../../src/repository/native/data/objectChecker.ts';
import { toLocation, writeInheritance } from '../../../../src/repository/native/inheritance/record.ts';
import { withInheritance } from '../../../../src/repository/native/inheritance/view.ts';
import { applyPeriodPrune } from '../../../../src/repository/native/moments/prune.ts';
import { planAllMomentsPrune } from '../../../../src/repository/native/moments/retention.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

async function restoredSite(options = {}) {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.restore('latest', options);
  return site;
}

/** Trims the log, and lets every backup from before the trim expire. */
async function trimAndPrune(site, position) {
  await site.compact();
  await site.log().trim(position);
  for (const entry of 'yz') {
    await site.world.clock.sleep(86_400_000);
    await site.archive(entry);
    await site.compact();
  }
  const { cluster, archive } = site.open();
  for (const period of await toArray(planAllMomentsPrune(archive, { now: cluster.clock.now(), keepMs: 0 })))
    await applyPeriodPrune(archive.repository, period);
  await applyPrune(cluster, await planPruneBackups(cluster, { keep: 1 }, archive), archive);
}

describe.each([{}, { appendFirst: true }])('a restore with %o', (options) => {
  test('uploads only the entries of open batches, and survives two more losses and a prune', async () => {
    const site = await restoredSite(options);
    await site.archive('X');
    expect(await site.listObjects()).toEqual([expect.stringMatching(/\/0+6-0+7-/)]);
    site.lose();
    expect(await site.restore('latest', options)).toBe('abcdefgX');
    await site.archive('Y');
    expect((await site.pruneReplaced()).map(({ deleted }) => deleted.length > 0)).toEqual([true, true]);
    expect(await site.codes()).toEqual([]);
    site.lose();
    expect(await site.restore('latest', options)).toBe('abcdefgXY');
  });

  test('does not inherit the entries that follow its moment in one object', async () => {
    const site = await RestoredSite.start();
    const time = await site.archive('a');
    await site.archive('b');
    await site.compact();
    site.lose();
    await site.restore(time, options);
    await site.archive('X');
    expect(await site.codes()).toEqual([]);
    site.lose();
    expect(await site.restore()).toBe('aX');
  });
});

test('a second total loss before anything is copied loses no archived entry', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.killRestore('latest', 'repair', { appendFirst: true });
  await site.archive('X');
  site.lose();
  expect(await site.restore()).toBe('abcdefgX');
});

test('inherited objects are deleted once the restored cluster has trimmed them', async () => {
  const site = await restoredSite();
  await site.archive('X');
  const before = await site.listObjects(CLUSTER_ID);
  await trimAndPrune(site, 3n);
  expect(await site.listObjects(CLUSTER_ID)).toEqual(before);
  await site.pruneReplaced();
  expect(await site.listObjects(CLUSTER_ID)).toEqual(before.slice(1));
  site.lose();
  expect(await site.restore()).toBe('defgXyz');
});

test.each([
  [false, true],
  [true, false],
])('if asCopy is %s, the prune of a source that still runs keeps the objects: %s', async (asCopy, isKept) => {
  const source = await RestoredSite.withHistory();
  const [oldest] = await source.listObjects();
  await (await source.beside()).restore('latest', { asCopy });
  await trimAndPrune(source, 4n);
  expect((await source.listObjects()).includes(oldest)).toBe(isKept);
});

test('a backup replaces a lost inherited object', async () => {
  const site = await restoredSite();
  await site.archive('X');
  await site.world.repository.delete((await site.listObjects(CLUSTER_ID))[1]);
  expect(await site.codes()).toContain('ARCHIVE_DAMAGED');
  await prepareDataBackup(site.open().cluster);
  expect(await site.codes()).toEqual([]);
  site.lose();
  expect(await site.restore()).toBe('abcdefgX');
});

test('one damaged copy of the record costs nothing, and two are reported and stop the prune', async () => {
  const site = await restoredSite();
  await site.archive('X');
  const keys = (await toArray(site.world.repository.list(''))).filter((key) => key.endsWith('.inherited'));
  await site.rot(keys[0]);
  expect(await site.codes()).toEqual([]);
  await site.rot(keys[1]);
  expect(await site.codes()).toContain('ARCHIVE_DAMAGED');
  await expect(site.pruneReplaced()).rejects.toThrow('both copies');
});

test('a listing of any range agrees with the complete one', async () => {
  const site = await restoredSite();
  await site.archive('X');
  await site.compact();
  site.lose();
  await site.restore();
  const { repository } = site.open().archive;
  const prefix = `clusters/${site.configured}/data/`;
  const all = await toArray(repository.list(prefix));
  expect(all.filter((key) => key.endsWith('.entries'))).toHaveLength(5);
  const bounds = [undefined, ...all, ...all.map((key) => key.slice(0, key.lastIndexOf('/') + 20))];
  for (const after of bounds)
    for (const before of bounds)
      expect(await toArray(repository.list(prefix, { after, before }))).toEqual(
        all.filter((key) => isInRange(key, { after, before })),
      );
});

test('extending the lock of an inherited object extends those of the stored object and of the record', async () => {
  const site = await restoredSite();
  const extended = [];
  const view = withInheritance(
    withMethods(site.world.repository, { locks: { extend: async (keys) => extended.push(...keys) } }),
  );
  const [first, second, oldest] = await toArray(view.list(`clusters/${site.configured}/data/`));
  await view.locks.extend([oldest]);
  expect(extended).toEqual([oldest, (await site.listObjects(CLUSTER_ID))[0], first, second]);
});

// Release 0.7.0 could give a restored cluster the id of a deleted predecessor.
test('lists the objects of two clusters that have inherited from each other', async () => {
  const site = await restoredSite();
  await site.archive('X');
  const { repository } = site.world;
  const [own] = await site.listObjects();
  const { logId, logletId } = toLocation(own);
  const target = { clusterId: CLUSTER_ID, logId, logletId: logletId.replace(/^.{10}/, '7ZZZZZZZZZ') };
  await writeInheritance(repository, target, site.configured, [{ logletId, object: objectOfKey(own) }]);
  const keys = await toArray(withInheritance(repository).list(`clusters/${CLUSTER_ID}/data/`));
  expect(keys).toContain(own.replace(site.configured, CLUSTER_ID).replace(logletId, target.logletId));
});

describe('a check of three generations', () => {
  async function start() {
    const site = await restoredSite();
    await site.archive('X');
    const ids = [CLUSTER_ID, site.configured];
    site.lose();
    await site.restore();
    /** Returns the objects that were downloaded, and the damaged keys of each cluster, newest first. */
    const check = async () => {
      const downloads = [];
      const get = (key) => {
        if (objectOfKey(key)) downloads.push(key);
        return site.world.repository.get(key);
      };
      const { archive } = site.open((port) =>
        port === site.world.repository ? withMethods(port, { get }) : port,
      );
      const checker = new ObjectChecker(archive);
      const damaged = [];
      for (const id of [site.configured, ...ids.toReversed()]) {
        const results = new Map();
        await verifyData(archive.withCluster(id), LOG, { checker, results });
        damaged.push([...results].flatMap(([key, problem]) => (problem ? key : [])));
      }
      return { downloads, damaged };
    };
    const stored = await Promise.all([...ids, site.configured].map((id) => site.listObjects(id)));
    return { site, check, stored: stored.flat() };
  }

  test('downloads each object once', async () => {
    const { check, stored } = await start();
    const { downloads, damaged } = await check();
    expect([downloads.sort(), damaged]).toEqual([stored.sort(), [[], [], []]]);
  });

  test('reports a damaged object for every heir, and judges a repaired copy by itself', async () => {
    const { site, check, stored } = await start();
    const intact = await site.world.repository.get(stored[0]);
    await site.rot(stored[0]);
    const { damaged } = await check();
    expect(damaged.map((keys) => keys.length)).toEqual([1, 1, 1]);
    const [[own]] = damaged;
    await site.world.repository.putIfAbsent(own, intact);
    expect((await check()).damaged).toEqual([[], ...damaged.slice(1)]);

    await site.world.repository.delete(stored[0]);
    await site.world.repository.putIfAbsent(stored[0], intact);
    await site.rot(own);
    expect((await check()).damaged).toEqual([[own], [], []]);
  });
});
