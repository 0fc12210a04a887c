import { describe, expect, it } from 'vitest';
import { applyFence } from '../../../../src/commands/fence/apply.ts';
import { planFence } from '../../../../src/commands/fence/plan.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { lastSegment } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observe } from '../../../../src/engines/native/observe/observe.ts';
import type { LogServer } from '../../../../src/log/logServer.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { around, Killed } from '../../../support/faults.ts';
import { aJournal } from '../../../support/journals.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

const RULES = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }] as const;

async function fencePlan(ops: Cluster) {
  return planFence({ observation: await observe(ops), clusterName: ops.name });
}

/**
 * Rebuilds the MetaStore while one server is down, then restarts that server, which is unaware of the
 * recovery.
 */
async function recoveredBehindItsBack() {
  const cluster = await TestCluster.start({ nextRules: RULES });
  await cluster.client().append(payloads('a'));
  const [away] = await cluster.members();
  if (away === undefined) throw new Error('no member');
  away.kill();
  const into = new MemoryMetaStore();
  const ops = operationsOn(cluster);
  await applied(ops, await planned(ops, { into }), { into });
  away.restart();
  return { cluster, away, ops: operationsOn(cluster, { metaStore: into }) };
}

describe('a server that returns after a recovery', () => {
  it('is moved to the new generation and then refuses the old control plane', async () => {
    const { cluster, away, ops } = await recoveredBehindItsBack();
    const old = (await cluster.metaStore.get(LOG))?.generation;
    const plan = await fencePlan(ops);
    expect(plan.servers.filter((server) => server.state === 'behind').map((one) => one.id)).toEqual([
      away.serverId,
    ]);
    const result = await applyFence({ cluster: ops, plan, journal: aJournal(ops) });
    expect(result.fenced).toEqual([away.serverId]);
    if (old === undefined) throw new Error('no generation');
    expect(await away.adopt(old)).toMatchObject({ ok: false, refusal: { code: 'staleGeneration' } });
    expect(await fencePlan(ops)).toMatchObject({ decision: 'nothing to do' });
  });

  it('has its stray loglet sealed and quarantined, while the log stays usable', async () => {
    const { cluster, away, ops } = await recoveredBehindItsBack();
    const orphan = await strayOn(cluster, away);
    const plan = await fencePlan(ops);
    expect(plan.quarantine).toMatchObject([{ logletId: orphan, because: 'an earlier generation made it' }]);
    await applyFence({ cluster: ops, plan, journal: aJournal(ops) });
    const [held] = await away.states([orphan]);
    expect(held?.answer).toMatchObject({ ok: true, value: { sealed: true } });
    const client = cluster.client({ metaStore: ops.metaStore });
    await client.append(payloads('b'));
    expect(await texts(client)).toEqual(['a', 'b']);
  });

  it('is reported as not admitted if it has a new disk, and the fence does not admit it', async () => {
    const { away, ops } = await recoveredBehindItsBack();
    away.wipe();
    away.restart();
    const plan = await fencePlan(ops);
    expect(plan.servers.find((server) => server.id === away.serverId)).toMatchObject({
      state: 'not admitted',
    });
    expect(plan.decision).toBe('nothing to do');
    expect((await away.status()).generation).toBeUndefined();
  });
});

describe('a fence', () => {
  it('does not interfere with a reconfiguration in progress', async () => {
    const cluster = await TestCluster.start();
    const dying = seenThrough(
      cluster.servers,
      (server): LogServer =>
        around(server, (name, call) => {
          if (name === 'activate') throw new Killed();
          return call();
        }),
    );
    const stopped = around(cluster.metaStore, (name, call) => {
      if (name === 'compareAndSet') throw new Killed();
      return call();
    });
    await cluster
      .client({ logServers: dying, metaStore: stopped })
      .reconfigure()
      .catch(() => undefined);
    const plan = await fencePlan(operationsOn(cluster));
    expect(plan).toMatchObject({ decision: 'nothing to do', quarantine: [] });
  });

  it('refuses to propagate the generation of an unfinished recovery', async () => {
    const cluster = await TestCluster.start();
    const [first] = await cluster.members();
    await first?.adopt({ number: 2, recoveryId: operationsOn(cluster).random.ulid() as never });
    const plan = await fencePlan(operationsOn(cluster));
    expect(plan.decision).toBe('refuse');
    expect(plan.problems.join()).toContain('a recovery is unfinished');
  });
});

/** The old control plane extends the old chain on the server that is not fenced yet. */
async function strayOn(cluster: TestCluster, away: LogServer) {
  const chain = await cluster.metaStore.get(LOG);
  const held = chain && (await away.states([lastSegment(chain).logletId]))[0]?.answer;
  if (chain === undefined || held === undefined || !held.ok) throw new Error('it has no loglet');
  const { descriptor } = held.value;
  const logletId = cluster.random.ulid() as typeof descriptor.logletId;
  const { storeId, location } = await away.status();
  const nodeset = [{ serverId: serverId(away.serverId), storeId, location }];
  const stray = { ...descriptor, logletId, index: descriptor.index + 1, nodeset };
  const answer = await away.provision(chain.generation, stray);
  if (!answer.ok) throw new Error(answer.refusal.code);
  return logletId;
}
