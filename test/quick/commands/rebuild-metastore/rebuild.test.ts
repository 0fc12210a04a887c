import { describe, expect, it } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRebuild } from '../../../../src/commands/rebuild-metastore/native/apply.ts';
import { PortError } from '../../../../src/core/errors.ts';
import type { LogId } from '../../../../src/core/ids.ts';
import { logId, recoveryId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { FIRST_GENERATION } from '../../../../src/core/native/generation.ts';
import { raiseFence } from '../../../../src/engines/native/registers/rebuild.ts';
import { claimKey } from '../../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import type { Journal } from '../../../../src/runs/journal.ts';
import type { World } from '../../../support/cluster.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { killBefore } from '../../../support/journals.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { applied, operationsOn, planned } from '../../../support/recovery.ts';

const RULES = [{ durability: { kind: 'all' }, minNodesetSize: 3, minZones: 0 }] as const;

/** A log of `segments` segments with two entries in each. */
async function grown(segments: number, world: World = {}) {
  const cluster = await TestCluster.start({ nextRules: RULES, ...world });
  const client = cluster.client();
  for (let segment = 0; segment < segments; segment += 1) {
    if (segment > 0) await client.reconfigure();
    await client.append(payloads(`${segment}a`, `${segment}b`));
  }
  return { cluster, client };
}

describe('rebuilding a lost MetaStore from the loglets', () => {
  it('restores an active log without sealing it, so clients with the old chain can still append', async () => {
    const { cluster, client } = await grown(4);
    const into = new MemoryMetaStore();
    const before = await cluster.metaStore.get(LOG);
    const ops = operationsOn(cluster);
    const plan = await planned(ops, { into });
    expect(plan.logs[0]).toMatchObject({ verdict: 'proven', decision: 'install', lastSegment: 'active' });
    await applied(ops, plan, { into });
    await client.append(payloads('after'));
    const chain = await into.get(LOG);
    expect(chain?.segments.map((one) => one.logletId)).toEqual(before?.segments.map((one) => one.logletId));
    expect(await texts(cluster.client({ metaStore: into }))).toEqual([
      '0a',
      '0b',
      '1a',
      '1b',
      '2a',
      '2b',
      '3a',
      '3b',
      'after',
    ]);
  });

  it('retries the register write when the first attempt times out without effect', async () => {
    const { cluster } = await grown(2);
    const into = new MemoryMetaStore();
    const write = into.compareAndSet.bind(into);
    let writes = 0;
    into.compareAndSet = async (...args) => {
      writes += 1;
      if (writes > 1) return await write(...args);
      throw new PortError('outcomeUnknown', { subject: 'the register', message: 'timeout' });
    };
    const ops = operationsOn(cluster);
    const [result] = await applied(ops, await planned(ops, { into }), { into });
    expect(result).toMatchObject({ writable: true });
  });

  it('seals and extends a log whose last loglet lost a server, and keeps every entry', async () => {
    const { cluster } = await grown(3);
    const [first] = await cluster.members();
    first?.kill();
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster);
    const plan = await planned(ops, { into });
    expect(plan.logs[0]).toMatchObject({ verdict: 'proven', lastSegment: 'sealed', endProof: 'no host' });
    const [result] = await applied(ops, plan, { into });
    expect(result).toMatchObject({ writable: true });
    const client = cluster.client({ metaStore: into });
    await client.append(payloads('after'));
    expect(await texts(client)).toEqual(['0a', '0b', '1a', '1b', '2a', '2b', 'after']);
  });

  it('leaves a log unproven when the unreachable servers could hold a successor', async () => {
    const { cluster } = await grown(2);
    for (const name of ['s1', 's2', 's3']) cluster.server(name).kill();
    const plan = await planned(operationsOn(cluster));
    expect(plan.logs[0]).toMatchObject({ verdict: 'unproven', decision: 'refuse' });
    expect(plan.logs[0]?.needs).toContain('--old-metastore-destroyed');
  });

  it('proves the chain from the repository when only one server of the last loglet is reachable', async () => {
    const { cluster } = await grown(3, { snapshots: 'required' });
    const members = await cluster.members();
    for (const server of cluster.servers.values()) if (server !== members[0]) server.kill();
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster);
    const plan = await planned(ops, { into });
    expect(plan.logs[0]).toMatchObject({ verdict: 'proven', endProof: 'repository fence' });
    const without = await planned(ops, { into, extra: { useRepository: false } });
    expect(without.logs[0]).toMatchObject({ verdict: 'unproven' });
    const [result] = await applied(ops, plan, { into });
    expect(result).toMatchObject({ writable: false });
  });

  it('continues from the surviving servers when the operator accepts loss, and records the loss in the chain', async () => {
    const { cluster } = await grown(2, {
      durability: { kind: 'majority' },
      nextRules: [{ durability: { kind: 'majority' }, minNodesetSize: 3, minZones: 0 }],
    });
    const [, second, third] = await cluster.members();
    second?.kill();
    third?.kill();
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster);
    const refused = await planned(ops, { into });
    expect(refused.logs[0]).toMatchObject({ decision: 'refuse', lastSegment: 'unsealable' });
    expect(refused.logs[0]?.wouldSettle).toContainEqual([second?.serverId]);
    const request = { into, consent: { acceptLoss: new Set([LOG]) } };
    const plan = await planned(ops, request);
    expect(plan.logs[0]?.decision).toBe('install');
    await applied(ops, plan, request);
    const chain = await into.get(LOG);
    expect(chain?.segments.at(-2)?.loss).toMatchObject({ from: 4n });
    expect(chain?.segments.at(-2)?.loss?.fencedOutside).toEqual([second?.serverId, third?.serverId].sort());
    const client = cluster.client({ metaStore: into });
    await client.append(payloads('after'));
    expect((await texts(client)).at(-1)).toBe('after');
  });

  it('records no loss when it is resumed after the unreachable servers have returned', async () => {
    const { cluster } = await grown(1, {
      durability: { kind: 'majority' },
      nextRules: [{ durability: { kind: 'majority' }, minNodesetSize: 3, minZones: 0 }],
    });
    const away = (await cluster.members()).slice(1);
    for (const server of away) server.kill();
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster);
    const plan = await planned(ops, {
      into,
      consent: { acceptLoss: new Set([LOG]), acceptUnproven: new Set([LOG]) },
    });
    const apply = (journal: Journal) => applyRebuild({ cluster: ops, plan, into, extra: {}, journal });
    const resumed = await killBefore(ops, `log ${LOG}: install`, apply);
    for (const server of away) server.restart();
    await expect(apply(resumed)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    await applied(ops, await planned(ops, { into }), { into });
    expect((await into.get(LOG))?.segments.filter(({ loss }) => loss !== undefined)).toEqual([]);
  });

  it('has nothing to do when the register is correct', async () => {
    const { cluster } = await grown(2);
    const plan = await planned(operationsOn(cluster), { into: cluster.metaStore });
    expect(plan.logs[0]?.decision).toBe('nothing to do');
    expect(plan.actions).toEqual([]);
  });

  it('moves every log to the new generation, including one whose register is correct', async () => {
    const { cluster } = await grown(2);
    const other = logId('2');
    await cluster.client({ logId: other }).create({ clusterId: CLUSTER_ID });
    const into = new MemoryMetaStore();
    await into.compareAndSet(other, undefined, await mustHave(cluster.metaStore, other));
    const ops = operationsOn(cluster, { metaStore: into });
    const plan = await planned(ops, { into });
    expect(plan.logs.map((log) => log.decision)).toEqual(['install', 'install']);
    await applied(ops, plan, { into });
    const client = cluster.client({ logId: other, metaStore: into });
    expect(await client.reconfigure()).toMatchObject({ outcome: 'installed' });
  });

  it('produces the same plan id for the same evidence', async () => {
    const { cluster } = await grown(3);
    const ops = operationsOn(cluster);
    const random = {
      ...cluster.random,
      ulid: () => '01HF7YAT00000000000000AAAA',
      uuid: () => '',
      below: () => 0,
    };
    const [first, second] = [await planned({ ...ops, random }), await planned({ ...ops, random })];
    expect(second.planId).toBe(first.planId);
  });
});

describe('a planned rebuild', () => {
  const claimed = { number: 2, recoveryId: recoveryId('01HF7YAT00000000000000AAAA') };

  it.each([
    ['the repository is not initialized yet', undefined, {}],
    ['another claim is damaged', 3, {}],
    ['use of the repository is turned off', undefined, { extra: { useRepository: false } }],
  ])(
    'succeeds after an interrupted run claimed a generation number, when %s',
    async (_, damaged, request) => {
      const { cluster } = await grown(2);
      const { clock, random } = cluster;
      const repository = new MemoryRepository();
      const parts = { repository, clusterId: CLUSTER_ID, clock, random, writtenBy: 'a test' };
      const ops = operationsOn(cluster, { snapshots: new Snapshots(parts) });
      await ops.snapshots?.claimGeneration(claimed);
      if (damaged !== undefined) await repository.put(claimKey(CLUSTER_ID, damaged), new Uint8Array(3));
      const into = new MemoryMetaStore();
      const plan = await planned(ops, { into, ...request });
      expect(plan.generation.number).toBe((damaged ?? 2) + 1);
      expect(await applied(ops, plan, { into, ...request })).toMatchObject([{ writable: true }]);
    },
  );

  it('recovers the other logs when only the trim point of one log survives, and that log is reported as lost', async () => {
    const { cluster } = await grown(2);
    await cluster.server('s1').trim(FIRST_GENERATION, logId('2'), 7n);
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster, { metaStore: into });
    const plan = await planned(ops, { into });
    expect(plan.logs).toMatchObject([{ decision: 'install' }, { decision: 'nothing left', needs: [] }]);
    expect(await applied(ops, plan, { into })).toMatchObject([{ logId: LOG, writable: true }]);
    const { findings, next } = await assess(ops);
    expect(findings[0]).toMatchObject({ code: 'SEGMENT_LOST', logId: '2', next: null });
    expect(next).toBeNull();
    expect((await planned(ops, { into })).actions).toEqual([]);
    // An unreachable server might still hold the whole log.
    cluster.server('s2').kill();
    expect((await assess(ops)).findings).toContainEqual(
      expect.objectContaining({ code: 'SEGMENT_UNREADABLE', logId: '2', servers: ['s2'] }),
    );
  });

  it('recovers the other logs when the creation of one was interrupted, and the creation can be retried', async () => {
    const { cluster } = await grown(2);
    const other = logId('2');
    const down = new MemoryMetaStore();
    down.compareAndSet = () =>
      Promise.reject(new PortError('unavailable', { subject: 'the register', message: 'down' }));
    const create = (metaStore: MemoryMetaStore) =>
      cluster.client({ logId: other, metaStore }).create({ clusterId: CLUSTER_ID });
    await expect(create(down)).rejects.toThrow();
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster, { metaStore: into });
    const plan = await planned(ops, { into });
    expect(plan.logs).toMatchObject([{ decision: 'install' }, { decision: 'nothing left' }]);
    await applied(ops, plan, { into });
    await expect(create(into)).resolves.toMatchObject({ logId: other });
  });
});

async function mustHave(metaStore: MemoryMetaStore, id: LogId): Promise<Chain> {
  const chain = await metaStore.get(id);
  if (chain === undefined) throw new Error(`no chain of log ${id}`);
  return chain;
}

describe('two recoveries that are unaware of each other', () => {
  it('pick the same generation number, but only one of them passes the fence', async () => {
    const { cluster } = await grown(2);
    const ops = operationsOn(cluster);
    const [one, two] = [await planned(ops), await planned(ops)];
    expect(two.generation.number).toBe(one.generation.number);
    const [lesser, greater] = one.generation.recoveryId < two.generation.recoveryId ? [one, two] : [two, one];
    const [into, other] = [new MemoryMetaStore(), new MemoryMetaStore()];
    await applied(ops, greater, { into });
    await expect(applied(ops, lesser, { into: other })).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    expect(await other.get(LOG)).toBeUndefined();
    // If the recovery with the lower id had checked its plan before the other one finished, the fence would
    // still reject it.
    await expect(raiseFence(ops, lesser)).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
  });
});

describe('the old control plane', () => {
  it('cannot reconfigure the log after a recovery has fenced the servers', async () => {
    const { cluster, client } = await grown(2);
    const into = new MemoryMetaStore();
    const ops = operationsOn(cluster);
    await applied(ops, await planned(ops, { into }), { into });
    await expect(client.reconfigure()).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
  });
});
