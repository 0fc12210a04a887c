import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { planAdmit } from '../../../src/commands/admit/plan.ts';
import { planFence } from '../../../src/commands/fence/plan.ts';
import { planRebuild } from '../../../src/commands/rebuild-metastore/native/plan.ts';
import { planReconfigure } from '../../../src/commands/reconfigure/plan.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { planSeal } from '../../../src/commands/seal/native/plan.ts';
import { anyPlanSchema, decodePlanFile } from '../../../src/commands/shared/savedPlans.ts';
import { evidenceOptionsSchema, NO_EVIDENCE } from '../../../src/core/evidence.ts';
import { recoveryId } from '../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../src/core/native/reconstruct/consent.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { observeReconfigure } from '../../../src/engines/native/reconfigure/observe.ts';
import { observeSeal } from '../../../src/engines/native/registers/seal.ts';
import { encodePlanFile } from '../../../src/plans/file.ts';
import { withPlanId } from '../../../src/plans/plan.ts';
import { LOG, payloads, TestCluster } from '../../support/cluster.ts';
import { operationsOn, planned } from '../../support/recovery.ts';
import { listExamples } from '../../support/schemaExamples.ts';

/** Returns plans for a cluster in which there is work to do. */
async function planOnCluster() {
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
  return plans.map((plan) => ({ plan, evidence, targetMetaStore: 'registers' }));
}

it('round-trips the plans of a cluster with their evidence', async () => {
  for (const kept of await planOnCluster())
    expect(decodePlanFile('a file', encodePlanFile(kept))).toEqual(kept);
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
  const kept = { plan, evidence: NO_EVIDENCE, targetMetaStore: 'registers' };
  expect(decodePlanFile('a file', encodePlanFile(kept))).toEqual(kept);
});

describe.each(anyPlanSchema.options.map((schema) => [schema.shape.kind.value, schema]))(
  'a saved %s plan',
  (kind, schema) => {
    const [example, ...alterations] = listExamples(
      z.strictObject(schema.shape).omit({ planId: true }),
      kind,
    ).filter((one) => schema.safeParse(withPlanId(one)).success);
    const [evidence, ...otherEvidence] = listExamples(evidenceOptionsSchema);
    const saved = { plan: schema.parse(withPlanId(example)), evidence, targetMetaStore: 'http://a.test' };
    const text = encodePlanFile(saved);
    const file = JSON.parse(text);

    /** Every altered file still fits its schema, so only a digest can reject it. */
    function expectWrongDigest(altered: object): void {
      expect(() => decodePlanFile('a file', JSON.stringify(altered))).toThrow(
        'does not match its own digest',
      );
    }

    it('round-trips with every optional field', () => {
      expect(decodePlanFile('a file', text)).toEqual(saved);
    });

    it('is rejected if any value is changed, added or removed', () => {
      const { planId, fileDigest, targetMetaStore } = file;
      expect(alterations.length).toBeGreaterThan(10);
      for (const plan of alterations)
        expectWrongDigest({ ...plan, planId, evidence, targetMetaStore, fileDigest });
      for (const other of otherEvidence) expectWrongDigest({ ...file, evidence: other });
      for (const other of ['http://b.test', undefined])
        expectWrongDigest({ ...file, targetMetaStore: other });
    });

    it('is rejected if only one of its two digests was computed again', () => {
      const renamed = { ...example, cluster: { ...example.cluster, name: 'another' } };
      expectWrongDigest({ ...file, ...withPlanId(renamed) });
      expectWrongDigest(JSON.parse(encodePlanFile({ ...saved, plan: { ...renamed, planId: file.planId } })));
    });
  },
);

it('refuses a plan of force-new-cluster that does not state what is on the hosts', () => {
  const text = readFileSync(new URL('../../support/plans/forceNewCluster.json', import.meta.url), 'utf8');
  const {
    hostStates: _,
    planId: __,
    fileDigest: ___,
    evidence,
    targetMetaStore,
    ...older
  } = JSON.parse(text);
  const saved = encodePlanFile({ plan: withPlanId(older), evidence, targetMetaStore });
  expect(() => decodePlanFile('a file', saved)).toThrow('was written by a release before 0.8.0');
});

it('rejects text that is not a plan, and a plan with an extra field', async () => {
  const [kept] = await planOnCluster();
  if (kept === undefined) throw new Error('no plan');
  const more = JSON.stringify({ ...JSON.parse(encodePlanFile(kept)), more: 1 });
  for (const text of ['', '{}', '[]', 'null', '{"kind":"seal"}', more])
    expect(() => decodePlanFile('a file', text)).toThrow(/Nothing was changed/);
});
