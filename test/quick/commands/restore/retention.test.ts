import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { DAY_MS } from '../../../../src/core/quantities.ts';
import { choosePruneRetention, FollowerRetention } from '../../../../src/engines/clusters/retention.ts';
import { listRetentionKeys, updateRetention } from '../../../../src/repository/retentionPolicy.ts';
import { silentReporter, withMethods } from '../../../../src/system/ports.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const MONTH_MS = 30 * DAY_MS;

async function follow(site, options = {}, wrap?) {
  const { repository, clock } = site.world;
  const { metaStore } = site.open(wrap).cluster;
  const retention = new FollowerRetention(
    { repository, clock, metaStore, reporter: silentReporter },
    options,
  );
  return (await retention.read(site.configured)).keepMs;
}

/** The lost cluster kept its backups for a month. The repository does not know of the restored one yet. */
async function restoreReadOnly() {
  const site = await RestoredSite.start();
  await site.archive('a');
  await follow(site, { keepPointsForMs: MONTH_MS });
  site.lose();
  await site.apply(await site.plan(), site.readOnly);
  return site;
}

test('a restored cluster inherits the retention before the repository knows its origin', async () => {
  const site = await restoreReadOnly();
  expect(await follow(site)).toBe(MONTH_MS);
  await site.archive('b');
  expect(await follow(site)).toBe(MONTH_MS);
});

test('a prune before the first backup does not hide the inherited retention', async () => {
  const site = await restoreReadOnly();
  const prune = await choosePruneRetention(silentReporter, site.world.repository, site.configured, {
    keep: 5,
  });
  await prune.store();
  await site.archive('b');
  expect(await follow(site)).toBe(MONTH_MS);
});

test('no default is stored while the MetaStore cannot say whether the cluster was restored', async () => {
  const site = await restoreReadOnly();
  const getRestore = () =>
    Promise.reject(new PortError('unavailable', { subject: 'etcd', message: 'no answer' }));
  const wrap = (port) => ('getRestore' in port ? withMethods(port, { getRestore }) : port);
  await expect(follow(site, {}, wrap)).rejects.toThrow(PortError);
  expect(await listRetentionKeys(site.world.repository, site.configured)).toEqual([]);
});

test('the default that 0.7.0 stored for a restored cluster applies until an option replaces it', async () => {
  const site = await restoreReadOnly();
  await updateRetention(site.world.repository, [site.configured], () => ({
    keepPoints: 100,
    keepPointsForMs: DAY_MS,
  }));
  expect(await follow(site)).toBe(DAY_MS);
  await follow(site, { keepPointsForMs: MONTH_MS });
  expect(await follow(site)).toBe(MONTH_MS);
});
