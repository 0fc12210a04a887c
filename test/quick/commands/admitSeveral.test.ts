import { expect, it } from 'vitest';
import { applyAdmit, observeAdmit } from '../../../src/commands/admit/apply.ts';
import { type AdmitPlan, admitPlanSchema, listStores } from '../../../src/commands/admit/draft.ts';
import { planAdmit } from '../../../src/commands/admit/plan.ts';
import { serverId } from '../../../src/core/ids.ts';
import { TestCluster } from '../../support/cluster.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { operationsOn } from '../../support/recovery.ts';

async function withNewDisks(...ids: string[]) {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  const replaceDisk = (id: string) => {
    cluster.server(id).wipe();
    cluster.server(id).restart();
  };
  ids.forEach(replaceDisk);
  return {
    cluster,
    replaceDisk,
    plan: async (...named: string[]) => planAdmit(await observeAdmit(ops, ...named.map(serverId))),
    apply: (plan: AdmitPlan) =>
      applyAdmit({ cluster: ops, plan, journal: memoryJournal({ runId: 'r', clock: ops.clock }).journal }),
    isAdmitted: async (id: string) => (await cluster.server(id).status()).generation !== undefined,
  };
}

it('admits all new stores in one plan, and then has nothing to do', async () => {
  const { plan, apply, isAdmitted } = await withNewDisks('s2', 's5');
  await apply(admitPlanSchema.parse(await plan()));
  expect([await isAdmitted('s2'), await isAdmitted('s5')]).toEqual([true, true]);
  expect(await plan()).toMatchObject({ decision: 'nothing to do' });
});

it('leaves out members, repeated names and servers that were not named', async () => {
  const { plan } = await withNewDisks('s2', 's4', 's5');
  expect(listStores(await plan('s1', 's5', 's2', 's5')).map(({ server }) => server)).toEqual(['s5', 's2']);
});

it('refuses the plan if a named server is unreachable', async () => {
  const { cluster, plan } = await withNewDisks('s2', 's5');
  cluster.server('s5').kill();
  expect(await plan('s2', 's5')).toMatchObject({ decision: 'refuse', server: 's5', actions: [] });
  expect(await plan()).toMatchObject({ decision: 'apply', server: 's2' });
});

it('admits no store if a later one was replaced after planning', async () => {
  const { plan, apply, replaceDisk, isAdmitted } = await withNewDisks('s2', 's5');
  const planned = await plan();
  replaceDisk('s5');
  await expect(apply(planned)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect(await isAdmitted('s2')).toBe(false);
});

it('admits the remaining stores if the first was admitted after planning', async () => {
  const { plan, apply, isAdmitted } = await withNewDisks('s2', 's5');
  const planned = await plan();
  await apply(await plan('s2'));
  await apply(planned);
  expect(await isAdmitted('s5')).toBe(true);
});
