import { describe, expect, test } from 'vitest';
import { formatTime } from '../../../../src/core/moment.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { prepareDataBackup } from '../../../../src/engines/native/backup/repairData.ts';
import { reportDamage } from '../../../../src/repository/checks/reportDamage.ts';
import { objectKey } from '../../../../src/repository/native/data/format.ts';
import { CLUSTER_ID, LOG } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

async function findFirstObject(site) {
  const { cluster, archive } = site.open();
  const [{ logletId }] = (await cluster.metaStore.get(LOG)).segments;
  const [object] = await archive.objects(LOG, logletId);
  return { archive, logletId, object, key: objectKey(archive.clusterId, LOG, logletId, object) };
}

/** The follower does this some time after a compaction. Until then, the batches would replace a missing object. */
async function deleteBatches(site) {
  for (const key of await site.listArchiveKeys(CLUSTER_ID))
    if (/\.(open|batch)$/.test(key)) await site.world.repository.delete(key);
}

/** The restored cluster's own moments must not depend on the object that its restore could not read. */
async function expectTwoRestores(site, options, entries) {
  site.lose();
  expect(await site.restore('latest', options)).toBe(entries);
  await site.archive('X');
  site.lose();
  expect(await site.restore()).toBe(`${entries}X`);
}

describe.each(['moment', 'point'])('the restore of a %s', (kind) => {
  async function takeCut(site) {
    await site.archive('h');
    await site.compact();
    await deleteBatches(site);
    if (kind === 'point') await createNativePoint(site.open());
  }

  test.each([
    ['missing', {}],
    ['missing', { appendFirst: true }],
    ['damaged', {}],
    ['damaged', { readsUpTo: 0 }],
    ['known to be damaged', { appendFirst: true }],
  ])('uses the upload of an earlier restore for an object that is %s, with %o', async (fault, options) => {
    const site = await RestoredSite.withHistory();
    await takeCut(site);
    const original = await findFirstObject(site);
    site.lose();
    await site.restore();
    const inherited = await findFirstObject(site);
    const { cluster } = site.open();
    const report = ({ archive, key }) => reportDamage(cluster, archive, new Map([[key, 'it is damaged']]));
    if (fault === 'missing') await site.world.repository.delete(original.key);
    else await site.rot(original.key).then(() => report(inherited));
    if (fault === 'known to be damaged') await report(original);
    await prepareDataBackup(cluster);
    await expectTwoRestores(site, options, 'abcdefgh');
  });

  test('uses an inherited object that a cluster from a later moment has uploaded again', async () => {
    const site = await RestoredSite.withHistory();
    await takeCut(site);
    const earlier = formatTime(site.world.clock.now());
    const { key } = await findFirstObject(site);
    await site.world.clock.sleep(5_000);
    await site.archive('i');
    site.lose();
    await site.restore();
    await site.world.repository.delete(key);
    await prepareDataBackup(site.open().cluster);
    site.lose();
    expect(await site.restore(earlier)).toBe('abcdefgh');
  });

  async function damageBesideDuplicate() {
    const site = await RestoredSite.withHistory();
    await site.log().trim(1n);
    await takeCut(site);
    const { archive, logletId, object, key } = await findFirstObject(site);
    await archive.putObject(LOG, logletId, [...(await archive.readObject(LOG, logletId, object))].slice(1));
    await site.rot(key);
    return site;
  }

  test.each([{}, { readsUpTo: 0 }])(
    'uses a duplicate if it is the first to find damage, with %o',
    async (options) => {
      await expectTwoRestores(await damageBesideDuplicate(), options, 'bcdefgh');
    },
  );

  test('needs a chain snapshot that shows the kind of the loglet only if it has digests', async () => {
    const site = await damageBesideDuplicate();
    const { repository } = site.world;
    for await (const key of repository.list(`clusters/${CLUSTER_ID}/logs/`)) await repository.delete(key);
    site.lose();
    const { decision, logs } = await site.plan();
    expect([decision, logs[0].unreadable]).toEqual(
      kind === 'point' ? ['refuse', [{ from: 1n, to: 2n }]] : ['apply', undefined],
    );
  });
});

test('a restore takes no entries that a copy of an earlier moment has appended', async () => {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.compact();
  await site.archive('b');
  await site.compact();
  const copy = await site.beside();
  await copy.restore(time, { asCopy: true });
  await copy.archive('X');
  await copy.compact();
  await site.world.repository.delete((await site.listObjects()).find((key) => /\/0+1-0+2-/.test(key)));
  await deleteBatches(site);
  site.lose();
  expect(await site.plan()).toMatchObject({
    decision: 'refuse',
    logs: [{ unreadable: [{ from: 1n, to: 2n }] }],
  });
});
