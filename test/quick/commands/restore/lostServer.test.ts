import { describe, expect, test } from 'vitest';
import { texts } from '../../../support/cluster.ts';
import { applied, planned } from '../../../support/recovery.ts';
import { wipe } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

describe.each([
  ['a partial', 'repair', 3],
  ['a complete', 'compareAndSet', 0],
])('if the loss of a disk makes a restore leave %s loglet behind', (_, method, after) => {
  async function loseDisk() {
    const site = await RestoredSite.withHistory();
    site.lose();
    await site.killRestore('latest', method, { after });
    wipe(site.world, 's2');
    return site;
  }

  async function loseAndRebuildMetaStore(site) {
    site.lose([]);
    const { cluster } = site.open();
    const request = { into: cluster.metaStore, extra: { useRepository: true } };
    const plan = await planned(cluster, request);
    expect(plan.logs).toMatchObject([{ verdict: 'proven' }]);
    await applied(cluster, plan, request);
  }

  test('the restored cluster is healthy, and its MetaStore can be rebuilt', async () => {
    const site = await loseDisk();
    await site.restore();
    await site.archive('X');
    expect(await site.codes()).toEqual([]);
    await loseAndRebuildMetaStore(site);
    expect((await texts(site.log())).join('')).toBe('abcdefgX');
  });

  test('that loglet is no fork after the restored segment was trimmed', async () => {
    const site = await loseDisk();
    await site.restore();
    for (const entry of 'XYZUVWXYZUVW') {
      await site.archive(entry);
      await site.log().reconfigure();
    }
    await site.log().trim(18n);
    await site.archive('!');
    expect(await site.codes()).toEqual([]);
    await loseAndRebuildMetaStore(site);
  });

  test('a rebuild finds no fork before the log is opened', async () => {
    const site = await loseDisk();
    await site.killRestore('latest', 'compareAndSet');
    await loseAndRebuildMetaStore(site);
    expect(await site.restore()).toBe('abcdefg');
  });
});

test('a restore says so if a missing server leaves the history with fewer copies', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.killRestore('latest', 'repair', { after: 3 });
  for (const id of [...site.world.servers.keys()].slice(2)) site.world.server(id).kill();
  await site.restore();
  expect(site.world.warnings.join()).toContain('The history of log 1 is stored on fewer servers');
});
