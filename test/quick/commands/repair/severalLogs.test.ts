import { expect, it } from 'vitest';
import { applyAdmit, observeAdmit } from '../../../../src/commands/admit/apply.ts';
import { planAdmit } from '../../../../src/commands/admit/plan.ts';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import { planRepair } from '../../../../src/commands/repair/native/plan.ts';
import { logId, serverId } from '../../../../src/core/ids.ts';
import { observeCluster } from '../../../../src/engines/native/observe/clusterState.ts';
import { CLUSTER_ID, payloads, TestCluster } from '../../../support/cluster.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { operationsOn } from '../../../support/recovery.ts';

it.each([2n, 3n, 4n])('repairs all logs when one is trimmed to %s after planning', async (to) => {
  const cluster = await TestCluster.empty({ servers: 3 });
  const ops = operationsOn(cluster);
  const logs = ['1', '2', '3'].map((id) => cluster.client({ logId: logId(id) }));
  for (const log of logs) {
    await log.create({ clusterId: CLUSTER_ID });
    for (const text of ['a', 'b', 'c']) {
      await log.append(payloads(text, text));
      await log.reconfigure();
    }
  }
  cluster.server('s1').wipe();
  cluster.server('s1').restart();
  const journal = () => memoryJournal({ runId: ops.random.ulid(), clock: ops.clock }).journal;
  const admit = planAdmit(await observeAdmit(ops, serverId('s1')));
  await applyAdmit({ cluster: ops, plan: admit, journal: journal() });
  for (const log of logs) await log.reconfigure();

  const plan = planRepair({
    cluster: { id: ops.clusterId, name: ops.name },
    observed: await observeCluster(ops),
  });
  expect(plan.logs).toHaveLength(3);
  await logs[1]?.trim(to);
  const result = await applyRepair({ cluster: ops, plan, journal: journal() });
  expect(result).toMatchObject({ failed: [], left: [], again: false });
  const { findings } = await assess(ops);
  expect(findings.filter(({ code }) => code === 'SEGMENT_UNDER_REPLICATED')).toEqual([]);
});
