import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { applyAdmit, observeAdmit } from '../../../src/commands/admit/apply.ts';
import { planAdmit } from '../../../src/commands/admit/plan.ts';
import { planFence } from '../../../src/commands/fence/plan.ts';
import { applyRetire, observeRetire } from '../../../src/commands/retire/apply.ts';
import type { RetireConsent, RetirePlan } from '../../../src/commands/retire/draft.ts';
import { planRetire } from '../../../src/commands/retire/plan.ts';
import { PortError } from '../../../src/core/errors.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { FIRST_GENERATION } from '../../../src/core/native/generation.ts';
import { type Cluster, newLogIn } from '../../../src/engines/native/cluster.ts';
import { observe } from '../../../src/engines/native/observe/observe.ts';
import type { LogServer } from '../../../src/log/logServer.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { Rng } from '../../simulation/sim/rng.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster, type World } from '../../support/cluster.ts';
import { around } from '../../support/faults.ts';
import { aJournal, killedEverywhere } from '../../support/journals.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { memoryJournal } from '../../support/memoryJournal.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';

const S = (id: string) => serverId(id);

async function admitPlan(ops: Cluster, id: string) {
  return planAdmit(await observeAdmit(ops, S(id)));
}

async function retirePlan(
  ops: Cluster,
  id: string,
  consent: Partial<RetireConsent> = {},
): Promise<RetirePlan> {
  return planRetire(await observeRetire(ops, S(id), { acceptLoss: new Set(), destroyed: false, ...consent }));
}

async function retire(ops: Cluster, id: string, consent: Partial<RetireConsent> = {}): Promise<void> {
  const plan = await retirePlan(ops, id, consent);
  expect(plan).toMatchObject({ decision: 'apply' });
  await applyRetire({ cluster: ops, plan, journal: aJournal(ops) });
}

/** Starts a cluster whose last loglet is on s1, s2 and s3. Server s5 is a member of an earlier loglet. */
async function withoutLast(world: World = {}): Promise<TestCluster> {
  const cluster = await TestCluster.start(world);
  await cluster.client().reconfigure({ servers: ['s3', 's4', 's5'].map(S) });
  await cluster.client().append(payloads('a', 'b'));
  await cluster.client().reconfigure({ servers: ['s1', 's2', 's3'].map(S) });
  return cluster;
}

/**
 * Like `withoutLast`, but each new loglet has two copies: the earlier one on s4 and s5, the last one on s1
 * and s2.
 */
async function withTwoCopies(): Promise<TestCluster> {
  const rules = [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }] as const;
  const cluster = await TestCluster.start({ nextRules: rules });
  await cluster.client().reconfigure({ servers: ['s4', 's5'].map(S) });
  await cluster.client().append(payloads('a', 'b'));
  await cluster.client().reconfigure({ servers: ['s1', 's2'].map(S) });
  return cluster;
}

/** Returns the number of members on which the last loglet is activated. */
async function activeOn(cluster: TestCluster): Promise<number> {
  const last = (await cluster.metaStore.get(LOG))?.segments.at(-1);
  const answers = await Promise.all(
    (await cluster.members()).map((member) => member.states(last === undefined ? [] : [last.logletId])),
  );
  return answers.filter(([one]) => one?.answer.ok && one.answer.value.activatedAt !== undefined).length;
}

function wiped(cluster: TestCluster, id: string): void {
  cluster.server(id).wipe();
  cluster.server(id).restart();
}

it('a rebuild does not wait for a retired server, even for a log created after the retirement', async () => {
  const cluster = await TestCluster.start({
    servers: 6,
    nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }],
  });
  await cluster.client().reconfigure({ servers: ['s1', 's3', 's6'].map(S) });
  cluster.server('s2').kill();
  await retire(operationsOn(cluster), 's2', { destroyed: true });
  await cluster.client().reconfigure({ servers: ['s1', 's3', 's4'].map(S) });

  const logServers = new Map([...cluster.servers].filter(([id]) => id !== 's2'));
  const ops = operationsOn(cluster, { logServers });
  const later = cluster.client({ logId: logId('3'), logServers });
  await later.create({ ...(await newLogIn(ops)), servers: ['s1', 's3', 's4'].map(S) });
  for (const log of [cluster.client(), later]) await log.append(payloads('a'));
  for (const id of ['s4', 's5']) cluster.server(id).kill();
  cluster.metaStore.lose();
  const plan = await planned(ops, { into: cluster.metaStore });
  expect(plan.logs.map(({ verdict, needs }) => ({ verdict, needs }))).toEqual([
    { verdict: 'proven', needs: [] },
    { verdict: 'proven', needs: [] },
  ]);
});

describe('admit', () => {
  it('admits a new store at the generation of the last recovery', async () => {
    const cluster = await TestCluster.start();
    const into = new MemoryMetaStore();
    const before = operationsOn(cluster);
    await applied(before, await planned(before, { into }), { into });
    const ops = operationsOn(cluster, { metaStore: into });
    wiped(cluster, 's5');
    const plan = await admitPlan(ops, 's5');
    expect(plan).toMatchObject({ decision: 'apply', generation: { number: 2 } });
    await applyAdmit({ cluster: ops, plan, journal: aJournal(ops) });
    expect(await cluster.server('s5').status()).toMatchObject({ generation: plan.generation });
    expect(await admitPlan(ops, 's5')).toMatchObject({ decision: 'nothing to do' });
  });

  it('refuses when the highest generation cannot be determined', async () => {
    const cluster = await TestCluster.start();
    wiped(cluster, 's5');
    cluster.server('s4').kill();
    const lost = operationsOn(cluster, { metaStore: new MemoryMetaStore() });
    expect(await admitPlan(lost, 's5')).toMatchObject({ decision: 'refuse' });
    // If all servers answer, they establish the generation without the MetaStore.
    cluster.server('s4').restart();
    expect(await admitPlan(lost, 's5')).toMatchObject({ decision: 'apply', generation: FIRST_GENERATION });
  });

  it('refuses a new store under the name of a retired server', async () => {
    const cluster = await withoutLast();
    const ops = operationsOn(cluster);
    await retire(ops, 's5');
    wiped(cluster, 's5');
    const plan = await admitPlan(ops, 's5');
    expect(plan.decision).toBe('refuse');
    expect(plan.problems.join()).toContain('permanently retired');
  });

  it('rejects the plan when the disk was replaced after planning', async () => {
    const cluster = await TestCluster.start();
    const ops = operationsOn(cluster);
    wiped(cluster, 's5');
    const plan = await admitPlan(ops, 's5');
    wiped(cluster, 's5');
    await expect(applyAdmit({ cluster: ops, plan, journal: aJournal(ops) })).rejects.toMatchObject({
      code: 'E_PLAN_OUT_OF_DATE',
    });
    expect((await cluster.server('s5').status()).generation).toBeUndefined();
  });

  it('keeps its plan while clients reconfigure, but not if a source of the generation becomes unreachable', async () => {
    const cluster = await TestCluster.start({ snapshots: 'required' });
    const ops = operationsOn(cluster);
    wiped(cluster, 's5');
    const plan = await admitPlan(ops, 's5');
    expect(plan.toldBy).toContainEqual(expect.stringMatching(/^snapshot/));
    await cluster.client().reconfigure();
    const apply = () => applyAdmit({ cluster: ops, plan, journal: aJournal(ops) });
    cluster.server('s4').kill();
    await expect(apply()).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    cluster.server('s4').restart();
    await apply();
    expect((await cluster.server('s5').status()).generation).toEqual(plan.generation);
  });

  it('admits the first store of an unused cluster only if every server answers', async () => {
    const cluster = await TestCluster.empty();
    for (const id of ['s1', 's2', 's3', 's4', 's5']) wiped(cluster, id);
    const ops = operationsOn(cluster);
    expect(await admitPlan(ops, 's1')).toMatchObject({
      decision: 'apply',
      generation: FIRST_GENERATION,
      assumptions: [expect.stringMatching(/^This cluster has never been used/)],
    });
    cluster.server('s4').kill();
    expect(await admitPlan(ops, 's1')).toMatchObject({ decision: 'refuse' });
  });

  it('admits the first store if the repository directory is missing, but not if it is empty, as an unmounted one would be', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-admit-'));
    const url = `file://${join(dir, 'backups')}`;
    const repository = await openFileRepository(url, { create: false });
    const cluster = await TestCluster.empty();
    for (const id of ['s1', 's2', 's3', 's4', 's5']) wiped(cluster, id);
    const ops = operationsOn(cluster);
    const { clusterId, clock, random } = ops;
    const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' });
    const decision = async () => (await admitPlan({ ...ops, snapshots }, 's1')).decision;
    expect(await decision()).toBe('apply');
    await mkdir(join(dir, 'backups'));
    expect(await decision()).toBe('refuse');
    await rm(dir, { recursive: true });
  });

  it('admits the first store if the bucket is empty, but not if it is unreachable', async () => {
    const cluster = await TestCluster.empty();
    for (const id of ['s1', 's2', 's3', 's4', 's5']) wiped(cluster, id);
    const ops = operationsOn(cluster);
    const { clusterId, clock, random } = ops;
    const planWith = (repository) =>
      admitPlan(
        { ...ops, snapshots: new Snapshots({ repository, clusterId, clock, random, writtenBy: 'a test' }) },
        's1',
      );
    expect(await planWith(new MemoryRepository())).toMatchObject({ decision: 'apply' });
    const list = () => {
      throw new PortError('unavailable', { subject: 'list', message: 'no answer' });
    };
    expect(await planWith(Object.assign(new MemoryRepository(), { list }))).toMatchObject({
      decision: 'refuse',
      problems: [expect.stringContaining('Make the repository readable')],
    });
  });
});

/** Delays each LogServer call by a random number of event loop turns. */
function delayed(ops: Cluster, rng: Rng): Cluster {
  const wait = async () => {
    for (let turns = rng.below(12); turns > 0; turns -= 1) await nextTurn();
  };
  const late = (server: LogServer) =>
    around(server, (name, call) =>
      name === 'inventory' ? after(wait, call as () => AsyncIterable<unknown>) : wait().then(call),
    );
  return { ...ops, logServers: seenThrough(ops.logServers, late) };
}

async function* after<T>(wait: () => Promise<void>, call: () => AsyncIterable<T>): AsyncIterable<T> {
  await wait();
  yield* call();
}

describe('retire', () => {
  it('marks the server as retired and records its store in the chain', async () => {
    const cluster = await withoutLast();
    const ops = operationsOn(cluster);
    await retire(ops, 's5');
    expect(await cluster.server('s5').status()).toMatchObject({ retired: true });
    const chain = await cluster.metaStore.get(LOG);
    expect(chain?.retired).toEqual([(await cluster.server('s5').status()).storeId]);
    expect(chain?.segments.at(-1)?.nodeset.map((member) => member.serverId)).not.toContain('s5');
    expect(await retirePlan(ops, 's5')).toMatchObject({ decision: 'nothing to do' });
  });

  it.each([
    { retired: true, verdict: 'proven' },
    { retired: false, verdict: 'unproven' },
  ])(
    'makes a rebuild $verdict when the server and one other server are down (retired: $retired)',
    async ({ retired, verdict }) => {
      const rules = [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }] as const;
      const cluster = await withoutLast({ nextRules: rules });
      const ops = operationsOn(cluster);
      if (retired) await retire(ops, 's5');
      const [member] = await cluster.members();
      cluster.server('s5').kill();
      member?.kill();
      // Two unreachable servers could host an unknown successor, unless one of them is retired.
      expect((await planned(ops)).logs[0]).toMatchObject({ verdict });
    },
  );

  it('refuses when a log could not place its next loglet without the server', async () => {
    const rules = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 3 }] as const;
    const cluster = await TestCluster.start({ servers: 4, zones: 4, nextRules: rules });
    await cluster.client().reconfigure({ servers: ['s1', 's2', 's3'].map(S) });
    const ops = operationsOn(cluster);
    cluster.server('s3').kill();
    expect(await retirePlan(ops, 's4')).toMatchObject({
      decision: 'refuse',
      problems: [expect.stringContaining('all on at least 3 servers in 3 zones')],
    });
    cluster.server('s3').restart();
    await retire(ops, 's4');
    await cluster.client().reconfigure();
  });

  /** Creates two logs. Log 1 cannot be sealed without s2 or s3, but log 2 can. */
  async function twoLogs() {
    const cluster = await TestCluster.empty({ durability: { kind: 'majority' } });
    for (const [log, servers] of Object.entries({ 1: ['s2', 's3', 's4'], 2: ['s3', 's4', 's5'] })) {
      const client = cluster.client({ logId: logId(log) });
      await client.create({ clusterId: CLUSTER_ID });
      await client.reconfigure({ servers: servers.map(S) });
    }
    const loseTwo = () => {
      for (const id of ['s2', 's3']) cluster.server(id).kill();
    };
    const recordedIn = async () => {
      const chains = await Promise.all(['1', '2'].map((id) => cluster.metaStore.get(logId(id))));
      return chains.flatMap((chain) => (chain?.retired.length === 1 ? [chain.logId] : []));
    };
    return { cluster, ops: operationsOn(cluster), loseTwo, recordedIn };
  }

  it('refuses when a log cannot record the retirement because its last loglet is unsealable', async () => {
    const { ops, loseTwo } = await twoLogs();
    loseTwo();
    expect(await retirePlan(ops, 's1')).toMatchObject({
      decision: 'refuse',
      problems: [expect.stringMatching(/^Log 1 cannot record the retirement, .* s2, or s3\.$/)],
    });
  });

  it('records the retirement in the other logs when one log becomes unsealable during the run', async () => {
    const { cluster, ops, loseTwo, recordedIn } = await twoLogs();
    const plan = await retirePlan(ops, 's1');
    const s1 = cluster.server('s1');
    const tell = s1.retire.bind(s1);
    vi.spyOn(s1, 'retire').mockImplementation(async (...args) => {
      const answer = await tell(...args);
      loseTwo();
      return answer;
    });
    const first = memoryJournal({ runId: 'r', clock: ops.clock });
    await expect(applyRetire({ cluster: ops, plan, journal: first.journal })).rejects.toMatchObject({
      code: 'E_UNSEALABLE',
      message: expect.stringMatching(/^s1 is out of service, but this is not yet recorded in log 1: /),
    });
    expect(await recordedIn()).toEqual(['2']);
    cluster.server('s2').restart();
    const { journal } = memoryJournal({ runId: 'r', clock: ops.clock, earlier: first.records });
    await applyRetire({ cluster: ops, plan, journal });
    expect(await recordedIn()).toEqual(['1', '2']);
  });

  it('refuses while the server is in the nodeset of a last loglet', async () => {
    const cluster = await withoutLast();
    const ops = operationsOn(cluster);
    expect(await retirePlan(ops, 's3')).toMatchObject({
      decision: 'refuse',
      logs: [{ inLastNodeset: true }],
      problems: [expect.stringContaining('reconfigure 1 --exclude s3')],
    });
  });

  it('fails when a loglet is placed on the server between the last check and the retire call', async () => {
    const cluster = await withoutLast();
    const s5 = cluster.server('s5');
    const late = new Proxy(s5, {
      get: (server, name: keyof typeof s5) => {
        const own = Reflect.get(server, name, server);
        if (name !== 'retire') return typeof own === 'function' ? own.bind(server) : own;
        return async (...args: Parameters<typeof s5.retire>) => {
          await cluster.client().reconfigure({ servers: ['s3', 's4', 's5'].map(S) });
          return await server.retire(...args);
        };
      },
    });
    const ops = operationsOn(cluster, { logServers: new Map([...cluster.servers, [S('s5'), late]]) });
    await expect(retire(ops, 's5')).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    expect(await s5.status()).toMatchObject({ retired: false });
    expect((await cluster.metaStore.get(LOG))?.retired).toEqual([]);
  });

  it('never retires both holders of an entry when two retirements race', async () => {
    const gone: number[] = [];
    for (let seed = 1; seed <= 150; seed += 1) {
      const rng = new Rng(seed, 'calls');
      const cluster = await withTwoCopies();
      const leaving = ['s4', 's5'].map(async (id) => {
        const ops = delayed(operationsOn(cluster), rng);
        await applyRetire({ cluster: ops, plan: await retirePlan(ops, id), journal: aJournal(ops) });
      });
      for (const left of await Promise.allSettled(leaving))
        if (left.status === 'rejected') expect(left.reason).toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
      const all = await Promise.all(['s4', 's5'].map((id) => cluster.server(id).status()));
      gone.push(all.filter(({ retired }) => retired).length);
    }
    expect(new Set(gone)).toEqual(new Set([0, 1]));
  });

  it('refuses while the server has the only copy of some entries, unless their loss is accepted', async () => {
    const cluster = await withoutLast();
    for (const id of ['s3', 's4']) cluster.server(id).kill();
    const ops = operationsOn(cluster);
    const plan = await retirePlan(ops, 's5');
    expect(plan).toMatchObject({
      decision: 'refuse',
      needs: ['--accept-loss 1'],
      logs: [{ onlyHere: [{ from: 0n, to: 2n }] }],
    });
    expect(await retirePlan(ops, 's5', { acceptLoss: new Set([LOG]) })).toMatchObject({ decision: 'apply' });
  });

  it('retires an unreachable server only with --destroyed', async () => {
    const cluster = await withoutLast();
    const ops = operationsOn(cluster);
    const { storeId } = await cluster.server('s5').status();
    cluster.server('s5').kill();
    expect(await retirePlan(ops, 's5')).toMatchObject({ decision: 'refuse', needs: ['--destroyed'] });
    await retire(ops, 's5', { destroyed: true });
    expect((await cluster.metaStore.get(LOG))?.retired).toEqual([storeId]);
    // A fence no longer waits for the server.
    const { servers } = planFence({ observation: await observe(ops), clusterName: ops.name });
    expect(servers.find(({ id }) => id === 's5')).toEqual({ id: 's5', state: 'retired' });
  });

  it('makes reads report entries as lost instead of unreachable once all their servers are retired', async () => {
    const cluster = await withoutLast();
    await cluster.client().reconfigure({ servers: ['s1', 's2'].map(S) });
    for (const id of ['s3', 's4', 's5']) cluster.server(id).kill();
    const read = async () => {
      for await (const _ of cluster.client().read({ from: 0n, to: 1n })) return 'read';
      return 'nothing';
    };
    const accepted = { destroyed: true, acceptLoss: new Set([LOG]) };
    for (const id of ['s3', 's4', 's5']) {
      await expect(read()).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
      await retire(operationsOn(cluster), id, accepted);
    }
    await expect(read()).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  });

  it.each([false, true])(
    'reaches the same result when killed at any call and resumed (call took effect: %s)',
    async (happens) => {
      const { ends, calls } = await killedEverywhere(
        {
          start: () => withoutLast(),
          plan: (ops) => retirePlan(ops, 's5'),
          apply: (ops, plan, journal) => applyRetire({ cluster: ops, plan, journal }),
          end: async (cluster) => {
            const { retired, storeId } = await cluster.server('s5').status();
            const chain = await cluster.metaStore.get(LOG);
            // Check this before the append: the retirement only counts once the loglet that records it is
            // activated.
            const active = await activeOn(cluster);
            const appended = await cluster.client().append(payloads('c'));
            return [retired, chain?.retired.includes(storeId), chain?.segments.length, active, appended];
          },
        },
        happens,
      );
      expect(calls).toBeGreaterThan(10);
      expect([...ends]).toHaveLength(1);
    },
  );
});
