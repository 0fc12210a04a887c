import { expect, it } from 'vitest';
import { NO_EVIDENCE } from '../../../src/core/evidence.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../src/core/reconstruct/consent.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { observeSeal } from '../../../src/engines/native/registers/seal.ts';
import { encodePlanFile } from '../../../src/plans/file.ts';
import { planAdmit } from '../../../src/verbs/admit/apply.ts';
import { planFence } from '../../../src/verbs/fence/apply.ts';
import { planRebuild } from '../../../src/verbs/rebuild-metastore/native/apply.ts';
import { planReconfigure } from '../../../src/verbs/reconfigure/apply.ts';
import { planRetire } from '../../../src/verbs/retire/apply.ts';
import { decodePlanFile } from '../../../src/verbs/savedPlans.ts';
import { planSeal } from '../../../src/verbs/seal/native/apply.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn, planned } from '../../support/recovery.ts';

/** Returns one plan of each kind, for a cluster in which there is work to do. */
async function everyKind() {
  const world = await TestCluster.start();
  await world.client().append(payloads('a', 'b'));
  const ops = operationsOn(world);
  const [one] = [...world.servers.keys()];
  if (one === undefined) throw new Error('no server');
  const cluster = { id: ops.clusterId, name: ops.name };
  const observation = await observe(ops);
  const about = { observation, clusterName: ops.name, server: one };
  const consent = { acceptLoss: new Set([LOG]), metaStoreDown: false, destroyed: true };
  const evidence = { ...NO_EVIDENCE, dataDirs: ['/data/s1'], into: 'http://127.0.0.1:1' };
  const plans = [
    await planned(ops),
    planSeal({ cluster, state: await observeSeal(ops, { logId: LOG }), consent }),
    planReconfigure({ cluster, state: await observeReconfigure(ops, LOG, {}), wish: { nodesetSize: 2 } }),
    planFence({ observation, clusterName: ops.name }),
    planAdmit({ ...about, repositoryKnows: false }),
    planRetire({ ...about, consent }),
  ];
  return plans.map((plan) => ({ plan, evidence }));
}

it('round-trips every kind of plan with its evidence', async () => {
  for (const kept of await everyKind()) expect(decodePlanFile('a file', encodePlanFile(kept))).toEqual(kept);
});

it('reads a rebuild plan that has a conditional step', async () => {
  const ops = operationsOn(await TestCluster.start());
  const plan = planRebuild({
    observation: await observe(ops),
    clusterName: ops.name,
    consent: NO_CONSENT,
    recoveryId: recoveryId(ops.random.ulid()),
    renew: true,
  });
  expect(plan.actions.map(({ when }) => when)).toContain('if needed');
  const kept = { plan, evidence: NO_EVIDENCE };
  expect(decodePlanFile('a file', encodePlanFile(kept))).toEqual(kept);
});

it('rejects a plan in which any value was changed', async () => {
  for (const kept of await everyKind()) {
    const text = encodePlanFile(kept);
    const values = [...text.matchAll(/: ("[^"]*"|\d+|true|false)/g)];
    expect(values.length).toBeGreaterThan(10);
    for (const found of values) {
      const [whole, value = ''] = found;
      const other =
        value === 'true' ? 'false' : value === 'false' ? 'true' : value.replace(/[0-9a-zA-Z]/, 'Z');
      if (other === value) continue;
      const changed =
        text.slice(0, found.index) + whole.replace(value, other) + text.slice(found.index + whole.length);
      expect(() => decodePlanFile('a file', changed), whole).toThrow(/not a plan that can be applied/);
    }
  }
});

it('rejects text that is not a plan, and a plan with an extra field', async () => {
  const [kept] = await everyKind();
  if (kept === undefined) throw new Error('no plan');
  const more = JSON.stringify({ ...JSON.parse(encodePlanFile(kept)), more: 1 });
  for (const text of ['', '{}', '[]', 'null', '{"kind":"seal"}', more])
    expect(() => decodePlanFile('a file', text)).toThrow(/Nothing was changed/);
});
