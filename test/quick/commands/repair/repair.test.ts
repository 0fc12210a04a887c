import { describe, expect, it } from 'vitest';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import type { RepairPlan } from '../../../../src/commands/repair/native/draft.ts';
import { planRepair } from '../../../../src/commands/repair/native/plan.ts';
import { decodePlanFile } from '../../../../src/commands/shared/savedPlans.ts';
import { NO_EVIDENCE } from '../../../../src/core/evidence.ts';
import { identityOf } from '../../../../src/core/native/chain.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observeCluster } from '../../../../src/engines/native/observe/clusterState.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import type { LogServer } from '../../../../src/log/logServer.ts';
import { entryKey } from '../../../../src/log/server/groupCommit.ts';
import { encodePlanFile } from '../../../../src/plans/file.ts';
import { LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { around, Killed, Life } from '../../../support/faults.ts';
import type { MemoryLogServer } from '../../../support/memory/logServer.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { operationsOn } from '../../../support/recovery.ts';

/**
 * Builds a log in which one member of segment 0 has only the first entry and was down when the segment was
 * sealed. That member is running again, and segment 1 is open.
 */
async function lagging(...entries: string[]) {
  const cluster = await TestCluster.start({ servers: 4 });
  const client = cluster.client();
  await client.append(payloads('a', 'b', ...entries));
  const sequencer = await cluster.sequencer();
  const away = (await cluster.members()).find((member) => member !== sequencer);
  if (away === undefined) throw new Error('no member');
  const [segment] = (await register(cluster)).segments;
  if (segment === undefined) throw new Error('no segment');
  // Remove the member's last entries, as if the last write had never reached it and only the others had
  // acknowledged.
  truncate(away, segment.logletId, 1n);
  away.kill();
  await client.reconfigure();
  await client.append(payloads('c'));
  away.restart();
  return { cluster, away, segment };
}

function truncate(
  server: MemoryLogServer,
  logletId: Parameters<MemoryLogServer['disk']['damage']>[0],
  at: bigint,
) {
  const record = server.disk.loglets.get(logletId);
  if (record === undefined) throw new Error('not held');
  for (let position = at; position < record.localTail; position += 1n)
    server.disk.entries.delete(entryKey(record.copy, position));
  server.disk.loglets.set(logletId, { ...record, localTail: at, knownCommitted: record.start });
}

async function register(cluster: TestCluster) {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('the register is empty');
  return chain;
}

async function planned(cluster: Cluster): Promise<RepairPlan> {
  const plan = planRepair({
    cluster: { id: cluster.clusterId, name: cluster.name },
    observed: await observeCluster(cluster),
  });
  // Encode and decode the plan, as if it had been saved to a file and read by `apply`.
  return decodePlanFile(
    'plan.json',
    encodePlanFile({ plan, evidence: NO_EVIDENCE, targetMetaStore: 'registers' }),
  ).plan as RepairPlan;
}

function apply(cluster: Cluster, plan: RepairPlan, journal = newJournal(cluster)) {
  return applyRepair({ cluster, plan, journal: journal.journal });
}

function newJournal({ random, clock }: Cluster) {
  return memoryJournal({ runId: random.ulid(), clock });
}

it('repair clears the damage mark of an entry that has become readable again', async () => {
  const { cluster, away, segment } = await lagging();
  const { logletId } = segment;
  const ops = operationsOn(cluster);
  await apply(ops, await planned(ops));
  const key = entryKey(away.disk.loglets.get(logletId)?.copy ?? 0, 0n);
  const sound = away.disk.entries.get(key);
  if (sound === undefined) throw new Error('not held');
  away.disk.damage(logletId, 0n);
  await away.read({ logletId, from: 0n, to: 1n });
  // The read error was transient: the entry is intact again.
  away.disk.entries.set(key, sound);
  expect(await apply(ops, await planned(ops))).toMatchObject({ healed: 1, failed: [], again: false });
});

describe('a copy that lacks the end of a segment', () => {
  it('is closed at the end of the segment and completed from the other copies, after which verify passes', async () => {
    const { cluster, away } = await lagging();
    const ops = operationsOn(cluster);
    expect((await verify(ops)).verdict).toBe('risk');
    const plan = await planned(ops);
    expect(plan.logs[0]?.segments).toMatchObject([
      {
        index: 0,
        end: 2n,
        close: { servers: [away.serverId], record: { end: 2n } },
        copies: [{ server: away.serverId, missing: { from: 1n, to: 2n }, damaged: [] }],
      },
    ]);
    expect(await apply(ops, plan)).toEqual({ added: 1, healed: 0, failed: [], left: [], again: false });
    expect(await verify(ops)).toMatchObject({ verdict: 'ok', problems: [] });
    expect((await planned(ops)).decision).toBe('nothing to do');
  });

  it('is sealed and completed even if the plan has no close record for it', async () => {
    const { cluster, away, segment } = await lagging();
    const ops = operationsOn(cluster);
    const plan = await planned(ops);
    // A plan has no close record while only unreachable servers know the segment's successor.
    const logs = plan.logs.map((log) => ({
      ...log,
      segments: log.segments.map(({ close: _, ...rest }) => rest),
    }));
    expect(away.disk.loglets.get(segment.logletId)).toMatchObject({ sealed: false });
    expect(await apply(ops, { ...plan, logs })).toMatchObject({ added: 1, failed: [] });
  });

  it('is also completed below the trim point if the other copies still hold those entries', async () => {
    const { cluster } = await lagging('c', 'd');
    const chain = await register(cluster);
    // The client that trimmed the log crashed before it told the stores.
    const trimmed = { ...chain, version: chain.version + 1, trimPoint: 3n };
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), trimmed);
    const ops = operationsOn(cluster);
    expect(await apply(ops, await planned(ops))).toMatchObject({ failed: [], left: [], again: false });
  });

  it('can serve the segment alone after the repair', async () => {
    const { cluster, away, segment } = await lagging();
    const ops = operationsOn(cluster);
    await apply(ops, await planned(ops));
    for (const member of segment.nodeset)
      if (member.serverId !== away.serverId) cluster.server(member.serverId).kill();
    expect(await texts(cluster.client(), { to: 2n })).toEqual(['a', 'b']);
  });

  it('is not repaired in the last segment, where the sequencer completes it', async () => {
    const cluster = await TestCluster.start({ servers: 3, durability: { kind: 'majority' } });
    await cluster.client().append(payloads('a', 'b'));
    const [segment] = (await register(cluster)).segments;
    const [member] = await cluster.members();
    if (segment === undefined || member === undefined) throw new Error('no segment');
    truncate(member, segment.logletId, 1n);
    expect((await planned(operationsOn(cluster))).decision).toBe('nothing to do');
  });

  it('is not repaired until the end of its segment is final', async () => {
    const { cluster } = await lagging();
    const chain = await register(cluster);
    const last = chain.segments.at(-1);
    // The last loglet is installed but not active on any server, so a recovery could still drop it and move
    // the end of segment 0.
    for (const server of cluster.servers.values())
      for (const [id, { activatedAt, close: _, ...record }] of server.disk.loglets)
        server.disk.loglets.set(
          id,
          id === last?.logletId || activatedAt === undefined ? record : { ...record, activatedAt },
        );
    expect((await planned(operationsOn(cluster))).logs).toEqual([]);
  });
});

describe('a damaged entry', () => {
  it('is replaced by the intact entry from another copy', async () => {
    const { cluster, away, segment } = await lagging();
    const ops = operationsOn(cluster);
    await apply(ops, await planned(ops));
    away.disk.damage(segment.logletId, 0n);
    expect((await verify(ops)).problems.map((one) => one.kind)).toEqual(['damaged']);
    const plan = await planned(ops);
    expect(plan.logs[0]?.segments[0]?.copies).toMatchObject([
      { server: away.serverId, damaged: [{ from: 0n, to: 1n }] },
    ]);
    expect(await apply(ops, plan)).toMatchObject({ healed: 1, left: [], again: false });
    expect((await verify(ops)).verdict).toBe('ok');
  });

  it('is reported as unrepairable when every copy is damaged', async () => {
    const { cluster, segment } = await lagging();
    const ops = operationsOn(cluster);
    await apply(ops, await planned(ops));
    for (const member of segment.nodeset) cluster.server(member.serverId).disk.damage(segment.logletId, 0n);
    await verify(ops);
    const plan = await planned(ops);
    expect(plan.decision).toBe('nothing to do');
    expect(plan.left.map((one) => one.because)).toEqual(
      Array(3).fill('no server that answers has what it lacks'),
    );
  });
});

describe('a copy that cannot be repaired in place', () => {
  it('is not extended past a position that is damaged in all other copies', async () => {
    const { cluster, away, segment } = await lagging();
    const ops = operationsOn(cluster);
    for (const member of segment.nodeset)
      if (member.serverId !== away.serverId)
        cluster.server(member.serverId).disk.damage(segment.logletId, 1n);
    await verify(ops);
    const plan = await planned(ops);
    expect(plan.logs[0]?.segments[0]?.copies).toEqual([]);
    expect(plan.left).toHaveLength(3);
  });

  it('is listed with the reason: its disk was replaced or its server is unreachable', async () => {
    const { cluster, away, segment } = await lagging();
    away.wipe();
    away.restart();
    // Stop all servers outside the nodeset, so that none of them can take a replacement copy.
    for (const server of cluster.servers.values())
      if (!segment.nodeset.some(({ serverId }) => serverId === server.serverId)) server.kill();
    const ops = operationsOn(cluster);
    expect((await planned(ops)).left).toMatchObject([
      { server: away.serverId, index: 0, because: 'its disk was replaced' },
    ]);
    away.kill();
    expect((await planned(ops)).left).toMatchObject([{ because: 'it does not answer' }]);
  });
});

describe('a repair is refused', () => {
  it('when the register is lost, because the ends of the segments are unknown', async () => {
    const { cluster } = await lagging();
    cluster.metaStore.lose();
    const plan = await planned(operationsOn(cluster));
    expect(plan).toMatchObject({ decision: 'refuse', logs: [] });
    expect(plan.problems[0]).toContain('is empty');
  });

  it('when the register has changed since the plan was made', async () => {
    const { cluster } = await lagging();
    const ops = operationsOn(cluster);
    const plan = await planned(ops);
    const chain = await register(cluster);
    const [, ...later] = chain.segments;
    await cluster.metaStore.compareAndSet(LOG, identityOf(chain), {
      ...chain,
      version: chain.version + 1,
      segments: later,
    });
    const failed = [{ step: 'log 1: check', message: expect.stringContaining('Nothing was changed') }];
    expect(await apply(ops, plan)).toMatchObject({ added: 0, failed });
  });

  it('when a recovery has moved a server to a later generation', async () => {
    const { cluster, away } = await lagging();
    const ops = operationsOn(cluster);
    const plan = await planned(ops);
    await away.adopt({ number: 9, recoveryId: cluster.random.ulid() as never });
    await expect(apply(ops, plan)).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
  });
});

it('a repair stops when a recovery begins while it is running', async () => {
  const { cluster, away } = await lagging();
  const ops = operationsOn(cluster);
  const plan = await planned(ops);
  const later = { number: 9, recoveryId: cluster.random.ulid() as never };
  const logServers = seenThrough(cluster.servers, (server) =>
    around<LogServer>(server, async (name, call) => {
      if (name === 'repair') await away.adopt(later);
      return call();
    }),
  );
  await expect(apply({ ...ops, logServers }, plan)).rejects.toMatchObject({ code: 'E_STALE_GENERATION' });
});

it('an unreachable member fails only its own steps, and the next repair completes its copy', async () => {
  const { cluster, away } = await lagging();
  const ops = operationsOn(cluster);
  const plan = await planned(ops);
  away.kill();
  const result = await apply(ops, plan);
  expect(result.failed.map((one) => one.step)).toEqual([
    'log 1, segment 0: close',
    `log 1, segment 0: complete ${away.serverId}`,
  ]);
  away.restart();
  expect(await apply(ops, await planned(ops))).toMatchObject({ added: 1, failed: [], again: false });
});

it('a repair that is killed at any call and resumed reaches the same result', async () => {
  for (let calls = 0; ; calls += 1) {
    const { cluster, away, segment } = await lagging();
    const ops = operationsOn(cluster);
    const plan = await planned(ops);
    const life = new Life(calls, calls % 2 === 0);
    const first = newJournal(ops);
    const mortal: Cluster = {
      ...ops,
      metaStore: life.of(cluster.metaStore),
      logServers: seenThrough(cluster.servers, (server) => life.of<LogServer>(server)),
    };
    const outcome = await apply(mortal, plan, first).catch((error: unknown) => error);
    if (!life.ended) {
      expect(outcome).toMatchObject({ again: false });
      expect(calls).toBeGreaterThan(5);
      return;
    }
    expect(outcome).toBeInstanceOf(Killed);
    const resumed = memoryJournal({ runId: first.journal.runId, clock: ops.clock, earlier: first.records });
    expect(await apply(ops, plan, resumed)).toMatchObject({ failed: [], left: [], again: false });
    expect(away.disk.loglets.get(segment.logletId)).toMatchObject({ localTail: 2n, close: { end: 2n } });
    expect((await verify(ops)).verdict).toBe('ok');
  }
});

it('a repair reports a contradiction instead of overwriting a copy that differs', async () => {
  const { cluster, away, segment } = await lagging();
  const ops = operationsOn(cluster);
  const plan = await planned(ops);
  const logServers = seenThrough(cluster.servers, (server) =>
    server.serverId !== away.serverId
      ? server
      : around<LogServer>(server, (name, call) => {
          // Between the plan and the repair, the server gets a different entry at the missing position.
          if (name === 'repair') forge(away, segment.logletId);
          return call();
        }),
  );
  await expect(apply({ ...ops, logServers }, plan)).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
});

/**
 * Writes a wrong entry at position 1. The server is stopped meanwhile, because a running process does not
 * reread state that it has already loaded from its disk.
 */
function forge(server: MemoryLogServer, logletId: Parameters<MemoryLogServer['disk']['damage']>[0]): void {
  server.kill();
  const record = server.disk.loglets.get(logletId);
  const other = server.disk.entries.get(entryKey(record?.copy ?? 0, 0n));
  if (record === undefined || other === undefined) throw new Error('nothing to forge from');
  server.disk.entries.set(entryKey(record.copy, 1n), { ...other, position: 1n });
  server.disk.loglets.set(logletId, { ...record, localTail: 2n });
  server.restart();
}

it('repair does not take a register for an old copy because a client changed it while it was read', async () => {
  const cluster = await TestCluster.start({ snapshots: 'required' });
  const ops = operationsOn(cluster);
  await cluster.client().append(payloads('a', 'b'));
  const early = await ops.metaStore.get(LOG);
  await cluster.client().reconfigure();
  const planWith = (earlyReads: number) => {
    let left = earlyReads;
    const metaStore = around(ops.metaStore, (name, call) => {
      if (name !== 'get' || left === 0) return call();
      left -= 1;
      return Promise.resolve(early);
    });
    return planned({ ...ops, metaStore });
  };
  expect((await planWith(1)).problems).toEqual([]);
  expect((await planWith(Infinity)).decision).toBe('refuse');
});
