import { expect, test, vi } from 'vitest';
import { sealKind } from '../../../../src/commands/seal/native/plan.ts';
import { planForLogs } from '../../../../src/commands/shared/severalLogs.ts';
import { logId } from '../../../../src/core/ids.ts';
import { CLUSTER_ID, LOG, TestCluster } from '../../../support/cluster.ts';
import { operationsOn } from '../../../support/recovery.ts';

test('a seal reads its consents against every log, even if the log named `all` needs no seal', async () => {
  const world = await TestCluster.start({ servers: 3 });
  await world.client({ logId: logId('all') }).create({ clusterId: CLUSTER_ID });
  const [chosen] = (await world.client().chain()).segments;
  const request = { names: [], kind: sealKind, isAsRequested: (last) => last.logletId !== chosen.logletId };
  const planOne = vi.fn().mockRejectedValue(new Error('stop'));
  await expect(planForLogs({}, { cluster: operationsOn(world) }, request, {}, planOne)).rejects.toThrow(
    'stop',
  );
  expect(planOne.mock.calls.map(([, log, known]) => [log, known])).toEqual([[LOG, [LOG, 'all']]]);
});
