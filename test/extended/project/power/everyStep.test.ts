import { expect, test } from 'vitest';
import { expectRecovered, RECOVERIES, type Recovery } from '../../../support/power/recoveries.ts';
import { PoweredSite } from '../../../support/power/site.ts';
import { describeWith } from '../../../support/programs.ts';

/** Returns false if the recovery has fewer steps. */
async function cutAfterStep(recovery: Recovery, step: number): Promise<boolean> {
  const site = await PoweredSite.up(...recovery.flags);
  try {
    await site.append(40);
    await recovery.cause(site);
    const env = { TEST_AT_RECORD_LIKE: '"type":"done"' };
    const running = site.start(recovery.command, { holdAtRecord: step, env });
    if (!(await running.held)) {
      expect(await running.ended).toMatchObject({ code: 0 });
      return false;
    }
    await site.cutAndBoot(...(recovery.booted ?? []));
    const { runs } = JSON.parse((await site.start('runs list --json').ended).stdout);
    await site.must(`runs resume ${runs.at(-1).runId} --yes`);
    await expectRecovered(site, recovery);
    return true;
  } catch (cause) {
    throw new Error(`The power was cut after step ${step}.`, { cause });
  } finally {
    await site.down();
  }
}

describeWith(['tmpfs', 'mkfs.ext4', 'etcd', 'etcdctl', 'zookeeper'], 'after a power cut at any step', () => {
  test.each(RECOVERIES)(
    '$name can be resumed',
    async (recovery) => {
      let cuts = 0;
      while (await cutAfterStep(recovery, cuts + 1)) cuts += 1;
      console.log(`${recovery.name}: ${cuts} cuts`);
      expect(cuts).toBeGreaterThan(2);
    },
    1_800_000,
  );
});
