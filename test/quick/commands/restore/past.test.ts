import { expect, test } from 'vitest';
import { observePast } from '../../../../src/commands/restore/native/past/observe.ts';
import { planRestoreAs, restoreAsKind } from '../../../../src/commands/restore/native/past/plan.ts';
import { decodePlanFile } from '../../../../src/commands/shared/savedPlans.ts';
import { NO_EVIDENCE } from '../../../../src/core/evidence.ts';
import { logId } from '../../../../src/core/ids.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { assertCurrent } from '../../../../src/engines/native/registers/currentRegister.ts';
import { encodePlanFile } from '../../../../src/plans/file.ts';
import { readOrigin } from '../../../../src/repository/native/lineage/origins.ts';
import { CLUSTER_ID, LOG, texts } from '../../../support/cluster.ts';
import { Life } from '../../../support/faults.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { planned } from '../../../support/recovery.ts';
import { newJournal } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const PAST = logId('past');

async function trimmedSite() {
  const site = await RestoredSite.start();
  await site.archive('a', 'b');
  await site.log().trim(1n);
  const time = await site.archive('c');
  await site.log().trim(3n);
  await site.archive('d');
  return { site, time };
}

async function plan(site: RestoredSite, wanted: string, request = {}) {
  const observed = await observePast(site.open().cluster, { source: LOG, logId: PAST, wanted, ...request });
  return decodePlanFile(
    'plan.json',
    encodePlanFile({
      plan: planRestoreAs(observed, new Set()),
      evidence: NO_EVIDENCE,
      targetMetaStore: 'registers',
    }),
  ).plan;
}

async function apply(site: RestoredSite, saved, wrap?): Promise<void> {
  const { cluster } = site.open(wrap);
  restoreAsKind.refuseUnlessApplicable(saved);
  await restoreAsKind.apply(saved, { cluster, journal: newJournal(cluster).journal });
}

test("restores a log's past at its old positions, and leaves the cluster and its lineage as they are", async () => {
  const { site, time } = await trimmedSite();
  await apply(site, await plan(site, time));
  expect(await texts(site.log(PAST), { from: 1n })).toEqual(['b', 'c']);
  expect(await texts(site.log())).toEqual(['d']);
  expect((await plan(site, time)).decision).toBe('nothing to do');
  expect(await readOrigin(site.world.repository, site.configured)).toBeUndefined();

  await site.archive('e');
  expect(await site.codes()).toEqual([]);
  site.lose();
  expect(await site.restore()).toBe('de');
  expect(await texts(site.log(PAST))).toEqual(['b', 'c']);
});

test('refuses a name that is taken, and a log that the moment lacks', async () => {
  const { site, time } = await trimmedSite();
  expect(await plan(site, time, { logId: LOG })).toMatchObject({ decision: 'refuse' });
  await expect(plan(site, time, { source: logId('other') })).rejects.toMatchObject({ code: 'E_UNKNOWN_LOG' });
  const saved = await plan(site, time);
  await site.log(PAST).create({ clusterId: CLUSTER_ID });
  await expect(apply(site, saved)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect(await texts(site.log(PAST))).toEqual([]);
});

test('a run that is killed at any call disturbs no other log, and the name can be used for another moment', async () => {
  for (let calls = 1; ; calls += 3) {
    const { site, time } = await trimmedSite();
    const life = new Life(calls, calls % 2 === 0);
    await Promise.allSettled([apply(site, await plan(site, time), (port) => life.of(port))]);
    if (!life.ended) return expect(calls).toBeGreaterThan(20);
    await site.world.clock.sleep(1);

    const isInstalled = (await site.open().cluster.metaStore.get(PAST)) !== undefined;
    if (!isInstalled) {
      await site.archive('e');
      await createNativePoint(site.open());
      await assertCurrent(site.open().cluster);
      expect(
        (await site.codes()).filter((code) => code !== 'RESTORE_UNFINISHED'),
        `${calls} calls`,
      ).toEqual([]);
    }
    const again = await plan(site, isInstalled ? time : 'latest');
    if (again.decision === 'apply') await apply(site, again);
    expect(await texts(site.log(PAST))).toEqual(isInstalled ? ['b', 'c'] : ['d', 'e']);
    const { logs } = await planned({ ...site.open().cluster, metaStore: new MemoryMetaStore() });
    expect(logs.map(({ verdict }) => verdict)).not.toContain('contradiction');
  }
});
