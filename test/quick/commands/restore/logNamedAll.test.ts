import { expect, test } from 'vitest';
import { logId } from '../../../../src/core/ids.ts';
import { CLUSTER_ID } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

test('a consent for an intact log named `all` does not cover another log', async () => {
  const site = await RestoredSite.withHistory();
  await site.log(logId('all')).create({ clusterId: CLUSTER_ID });
  await site.archive('h');
  await site.rot((await site.listObjects())[0]);
  site.lose();
  expect(await site.plan('latest', { acceptLoss: { names: ['all'], has: () => true } })).toMatchObject({
    decision: 'refuse',
    needs: ['--accept-loss 1'],
    given: [],
  });
});
