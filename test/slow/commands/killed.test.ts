import { expect, it } from 'vitest';
import { applyAdmit, observeAdmit } from '../../../src/commands/admit/apply.ts';
import { planAdmit } from '../../../src/commands/admit/plan.ts';
import { applyFence } from '../../../src/commands/fence/apply.ts';
import { planFence } from '../../../src/commands/fence/plan.ts';
import { applyRebuild } from '../../../src/commands/rebuild-metastore/native/apply.ts';
import { serverId } from '../../../src/core/ids.ts';
import type { Cluster } from '../../../src/engines/native/cluster.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { killedEverywhere, type Story } from '../../support/journals.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

/*
 * Recoveries killed at each of their calls in turn, and resumed: in virtual time, where thousands of kills
 * take a second. Seal, reconfigure, repair and retire have the same test beside their others;
 * The tests in test/slow/project/faults kill real processes at a few records.
 */

/** Six entries in three segments; a member of the last loglet is dead, and the MetaStore is lost. */
async function lost(): Promise<TestCluster> {
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }] as const;
  const cluster = await TestCluster.start({ nextRules });
  for (const entry of ['a', 'b', 'c']) {
    await cluster.client().append(payloads(entry, entry));
    if (entry !== 'c') await cluster.client().reconfigure();
  }
  (await cluster.members())[0]?.kill();
  cluster.metaStore.lose();
  return cluster;
}

/** Appends an entry, then returns the log's entries, its segment bounds and its frozen flag. */
async function readBack(cluster: TestCluster): Promise<unknown> {
  await cluster.client().append(payloads('after'));
  const chain = await cluster.metaStore.get(LOG);
  return [
    await texts(cluster.client()),
    chain?.segments.map(({ start, end }) => [start, end]),
    chain?.frozen,
  ];
}

const rebuild: Story<Awaited<ReturnType<typeof planned>>> = {
  start: lost,
  plan: (ops) => planned(ops, { into: ops.metaStore }),
  apply: (cluster, plan, journal) =>
    applyRebuild({ cluster, into: cluster.metaStore, plan, extra: {}, journal }),
  end: readBack,
};

/** Returns a recovered cluster in which the dead member has restarted, unaware of the recovery. */
async function returned(): Promise<TestCluster> {
  const cluster = await lost();
  const ops = operationsOn(cluster);
  const into = cluster.metaStore;
  await applied(ops, await planned(ops, { into }), { into });
  for (const server of cluster.servers.values()) if (!server.running) server.restart();
  return cluster;
}

const fencePlan = async (ops: Cluster) =>
  planFence({ observation: await observe(ops), clusterName: ops.name });

const fence: Story<Awaited<ReturnType<typeof fencePlan>>> = {
  start: returned,
  plan: fencePlan,
  apply: (cluster, plan, journal) => applyFence({ cluster, plan, journal }),
  end: async (cluster) => [(await fencePlan(operationsOn(cluster))).decision, await readBack(cluster)],
};

const admitPlan = async (ops: Cluster) => planAdmit(await observeAdmit(ops, serverId('s5')));

const admit: Story<Awaited<ReturnType<typeof admitPlan>>> = {
  start: async () => {
    const cluster = await TestCluster.start();
    cluster.server('s5').wipe();
    cluster.server('s5').restart();
    return cluster;
  },
  plan: admitPlan,
  apply: (cluster, plan, journal) => applyAdmit({ cluster, plan, journal }),
  end: async (cluster) => (await cluster.server('s5').status()).generation?.number,
};

it.each([false, true])(
  'rebuild-metastore, fence and admit reach the same result when killed at any call and resumed (call took effect: %s)',
  async (happens) => {
    for (const { calls, ends } of [
      await killedEverywhere(rebuild, happens),
      await killedEverywhere(fence, happens),
      await killedEverywhere(admit, happens),
    ]) {
      expect(calls).toBeGreaterThan(5);
      expect([...ends]).toHaveLength(1);
    }
  },
);
