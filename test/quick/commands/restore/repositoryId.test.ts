import { expect, test } from 'vitest';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { REPOSITORY_KEY } from '../../../../src/repository/native/snapshots/format.ts';
import { LOG, texts } from '../../../support/cluster.ts';
import { replaceDisk, restoreLog } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

/** The servers of the ended segment with `a` have new disks, and the repository has lost its id. */
async function loseSegmentAndId(snapshots): Promise<RestoredSite> {
  const site = await RestoredSite.start(6, { snapshots });
  const { world } = site;
  await site.archive('a');
  const holders = (await world.members()).map(({ serverId }) => serverId);
  await site.log().reconfigure({ servers: [...world.servers.keys()].filter((id) => !holders.includes(id)) });
  await site.archive('b');
  site.killFollower();
  for (const id of holders) await replaceDisk(world, site.open().cluster, id);
  await world.repository.delete(REPOSITORY_KEY);
  return site;
}

test('the restore of one log gives a repository a new id if no log requires the old one', async () => {
  const site = await loseSegmentAndId('best-effort');
  await restoreLog(site.open());
  expect(await texts(site.log())).toEqual(['a', 'b']);
});

test('the restore of one log is refused before any change if a log requires the lost id', async () => {
  const site = await loseSegmentAndId('required');
  await expect(observeAndPlan(site.open(), LOG, new Set())).rejects.toMatchObject({
    code: 'E_WRONG_REPOSITORY',
  });
  expect(await site.world.repository.get(REPOSITORY_KEY)).toBeUndefined();
});
