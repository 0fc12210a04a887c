import { describe, expect, it, vi } from 'vitest';
import { applyReconfigure } from '../../../../src/commands/reconfigure/apply.ts';
import type { ReconfigurePlan } from '../../../../src/commands/reconfigure/draft.ts';
import { planReconfigure } from '../../../../src/commands/reconfigure/plan.ts';
import { logId, serverId } from '../../../../src/core/ids.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import {
  observeReconfigure,
  type RequestedChange,
} from '../../../../src/engines/native/reconfigure/observe.ts';
import { LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { aJournal, killedEverywhere } from '../../../support/journals.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { operationsOn } from '../../../support/recovery.ts';

async function reconfigurePlan(ops: Cluster, wish: RequestedChange = {}): Promise<ReconfigurePlan> {
  const cluster = { id: ops.clusterId, name: ops.name };
  return planReconfigure({ cluster, state: await observeReconfigure(ops, LOG, wish), wish });
}

async function lastOf(cluster: TestCluster) {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  return lastSegment(chain);
}

/** Applies a request while a writer wins the race for each of the command's installs that `wins` selects. */
async function raceWithWriter(wish: RequestedChange, wins: (install: number) => boolean) {
  const cluster = await TestCluster.start();
  const ops = operationsOn(cluster);
  const plan = await reconfigurePlan(ops, wish);
  const written: string[] = [];
  const compareAndSet = cluster.metaStore.compareAndSet.bind(cluster.metaStore);
  let [installs, isWriting] = [0, false];
  vi.spyOn(cluster.metaStore, 'compareAndSet').mockImplementation(async (...args) => {
    if (!isWriting && wins(++installs)) {
      isWriting = true;
      written.push(`entry ${installs}`);
      await cluster.client().append(payloads(`entry ${installs}`));
      isWriting = false;
    }
    return compareAndSet(...args);
  });
  const result = await applyReconfigure({ cluster: ops, plan, journal: aJournal(ops) });
  expect(written).not.toEqual([]);
  expect(await texts(cluster.client())).toEqual(written);
  return result;
}

describe('reconfigure, when a writer that meets the seal installs its own loglet first', () => {
  it.each([
    [{ kind: 'striped' }, [1, 2]],
    [{ durability: { kind: 'majority' } }, [1]],
    [{ durability: { kind: 'majority' } }, [2]],
  ])('still reaches %j after losing the installs %j', async (wish, lost) => {
    const result = await raceWithWriter(wish, (install) => lost.includes(install));
    expect(result).toMatchObject({ outcome: 'installed', asWished: true });
  });

  it("keeps the writer's loglet if it satisfies the request", async () => {
    const result = await raceWithWriter({ kind: 'native' }, () => true);
    expect(result).toMatchObject({ outcome: 'superseded', asWished: true, segments: 2 });
  });

  it('gives up if the writer always wins', async () => {
    const result = await raceWithWriter({ kind: 'striped' }, () => true);
    expect(result).toMatchObject({ outcome: 'superseded', asWished: false, segments: 9 });
  });
});

describe('reconfigure', () => {
  it('moves the log to exactly the named servers, where appends continue', async () => {
    const cluster = await TestCluster.start();
    await cluster.client().append(payloads('a'));
    const ops = operationsOn(cluster);
    const servers = ['s2', 's4', 's5'].map(serverId);
    const plan = await reconfigurePlan(ops, { servers });
    const result = await applyReconfigure({ cluster: ops, plan, journal: aJournal(ops) });
    expect(result).toMatchObject({ outcome: 'installed', asWished: true, start: 1n });
    expect((await lastOf(cluster)).nodeset.map((member) => member.serverId).sort()).toEqual(servers);
    await cluster.client().append(payloads('b'));
    expect(await texts(cluster.client())).toEqual(['a', 'b']);
  });

  it('changes the durability policy in two steps when the last loglet does not allow the new one', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    const plan = await reconfigurePlan(ops, { durability: { kind: 'majority' } });
    expect(plan).toMatchObject({ prepare: true, decision: 'apply' });
    const result = await applyReconfigure({ cluster: ops, plan, journal: aJournal(ops) });
    expect(result).toMatchObject({ asWished: true, durability: { kind: 'majority' }, segments: 3 });
  });

  it('refuses when the last loglet cannot be sealed or the new one cannot be placed', async () => {
    const cluster = await TestCluster.start({ durability: { kind: 'majority' } });
    const ops = operationsOn(cluster);
    for (const member of (await cluster.members()).slice(0, 2)) member.kill();
    const plan = await reconfigurePlan(ops);
    expect(plan).toMatchObject({ decision: 'refuse', last: { sealable: false }, actions: [] });
    expect(await reconfigurePlan(ops, { nodesetSize: 9 })).toMatchObject({ decision: 'refuse' });
    await expect(reconfigurePlan(ops, { servers: [serverId('s9')] })).rejects.toMatchObject({
      code: 'E_UNKNOWN_SERVER',
    });
  });

  it('rejects the plan as out of date when the loglet it was made for is no longer the last one', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    const plan = await reconfigurePlan(ops, { exclude: [serverId('s2')] });
    const journal = aJournal(ops);
    await cluster.client().reconfigure();
    await expect(applyReconfigure({ cluster: ops, plan, journal })).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
    });
  });

  it('distinguishes a lost register from an unknown log', async () => {
    const cluster = await TestCluster.start();
    const lost = operationsOn(cluster, { metaStore: new MemoryMetaStore() });
    await expect(reconfigurePlan(lost)).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
    await expect(observeReconfigure(lost, logId('other'), {})).rejects.toMatchObject({
      code: 'E_UNKNOWN_LOG',
    });
  });

  it.each([false, true])(
    'reaches the requested state when killed at any call and resumed (the last call took effect: %s)',
    async (happens) => {
      const { ends, calls } = await killedEverywhere(
        {
          start: async () => {
            const cluster = await TestCluster.start();
            await cluster.client().append(payloads('a'));
            return cluster;
          },
          plan: (ops) => reconfigurePlan(ops, { servers: ['s3', 's4', 's5'].map(serverId) }),
          apply: async (ops, plan, journal) => {
            const result = await applyReconfigure({ cluster: ops, plan, journal });
            expect(result.asWished).toBe(true);
          },
          end: async (cluster) => {
            await cluster.client().append(payloads('b'));
            const { start, nodeset, index } = await lastOf(cluster);
            return { index, start, nodeset, read: await texts(cluster.client()) };
          },
        },
        happens,
      );
      expect(calls).toBeGreaterThan(10);
      expect([...ends]).toHaveLength(1);
    },
  );
});
