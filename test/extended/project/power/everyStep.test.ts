import { expect, test } from 'vitest';
import { countCuts } from '../../../support/power/grid.ts';
import { expectRecovered, RECOVERIES, type Recovery } from '../../../support/power/recoveries.ts';
import { PoweredSite } from '../../../support/power/site.ts';
import { describeWith } from '../../../support/programs.ts';

async function cutAfterStep(recovery: Recovery, step: number): Promise<boolean> {
  const site = await PoweredSite.up(...recovery.flags);
  try {
    await site.append(40);
    await recovery.cause(site);
    if (!(await site.cutAfterStep(recovery.command, step))) return false;
    await site.boot();
    await site.resume();
    await expectRecovered(site, recovery);
    return true;
  } finally {
    await site.down();
  }
}

describeWith(['tmpfs', 'mkfs.ext4', 'etcd', 'etcdctl', 'zookeeper'], 'after a power cut at any step', () => {
  test.each(RECOVERIES)(
    '$name can be resumed',
    async (recovery) => {
      const cuts = await countCuts((step) => cutAfterStep(recovery, step));
      console.log(`${recovery.name}: ${cuts} cuts`);
      expect(cuts).toBeGreaterThan(2);
    },
    1_800_000,
  );
});
