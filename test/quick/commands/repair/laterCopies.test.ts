import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import { applyRetire, observeRetire } from '../../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../../src/commands/retire/plan.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { zoneOf } from '../../../../src/core/durability.ts';
import { serverId } from '../../../../src/core/ids.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import type { LogServer } from '../../../../src/log/logServer.ts';
import { LOG, payloads, seenThrough, TestCluster, texts, type World } from '../../../support/cluster.ts';
import { Killed, Life } from '../../../support/faults.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';
import { applied, operationsOn, planned as rebuildPlanned } from '../../../support/recovery.ts';
import { admit, newJournal, planned, repair, replaceDisk, wipe } from '../../../support/repairs.ts';

/** Creates a log with `segments` ended segments of two entries each, and an open segment with one entry. */
async function logOf(segments: number, world: World = {}) {
  const cluster = await TestCluster.start({ snapshots: 'best-effort', ...world });
  const client = cluster.client();
  const all: string[] = [];
  for (let segment = 0; segment <= segments; segment += 1) {
    const own = [`${segment}a`, `${segment}b`].slice(0, segment === segments ? 1 : 2);
    await client.append(payloads(...own));
    all.push(...own);
    if (segment < segments) await client.reconfigure();
  }
  return { cluster, ops: operationsOn(cluster), all };
}

const read = (cluster: TestCluster) => texts(cluster.client());
const chainOf = async (cluster: TestCluster) => {
  const chain = await cluster.metaStore.get(LOG);
  if (chain === undefined) throw new Error('no chain');
  return chain;
};

/** Runs the commands that `assess` recommends until it recommends none, and returns their verbs. */
async function followAdvice(cluster: TestCluster, ops: Cluster): Promise<string[]> {
  const done: string[] = [];
  for (let next = (await assess(ops)).next; next !== null; next = (await assess(ops)).next) {
    const {
      verb,
      args: [name = ''],
    } = next.command;
    expect(done, 'the same again').not.toContain(verb);
    done.push(verb);
    if (verb === 'admit') await admit(ops, name);
    else if (verb === 'reconfigure') await cluster.client().reconfigure();
    else if (verb === 'repair')
      expect(await repair(ops)).toMatchObject({ failed: [], left: [], again: false });
    else throw new Error(`proposed: ${next.command}`);
  }
  return done;
}

async function codes(ops: Cluster): Promise<string[]> {
  return (await assess(ops)).findings.map(({ code }) => code);
}

test('keeps all entries and restores all copies when all disks but one are replaced in turn', async () => {
  const { cluster, ops, all } = await logOf(6, { servers: 4, zones: 3 });
  for (const id of ['s1', 's2', 's3']) {
    wipe(cluster, id);
    expect(await codes(ops)).toContain('SEGMENT_UNDER_REPLICATED');
    expect(await followAdvice(cluster, ops)).toEqual(['admit', 'reconfigure', 'repair']);
    expect(await codes(ops)).toEqual([]);
  }
  expect(await read(cluster)).toEqual(all);
  expect((await verify(ops)).problems).toEqual([]);
  // Each segment is in three zones again.
  for (const { nodeset, copies = [], start, end } of (await chainOf(cluster)).segments) {
    // An empty segment needs no copies.
    if (end === undefined || end === start) continue;
    const stores = new Map(ops.logServers);
    const live = [];
    for (const member of [...nodeset, ...copies])
      if ((await stores.get(member.serverId)?.status())?.storeId === member.storeId) live.push(member);
    expect(new Set(live.map(({ location }) => zoneOf(location))).size).toBe(3);
  }
});

test('keeps segments evenly spread over the servers as disks are replaced', async () => {
  const { cluster, ops } = await logOf(10, { servers: 6 });
  for (const id of ['s1', 's2', 's3', 's4']) {
    await replaceDisk(cluster, ops, id);
    await cluster.client().reconfigure();
    await repair(ops);
  }
  const whole = (await chainOf(cluster)).segments.filter(
    ({ start, end }) => end !== undefined && end > start,
  );
  const held: number[] = [];
  for (const id of ops.logServers.keys()) {
    const loglets = await cluster.loglets(id);
    held.push(whole.filter(({ logletId }) => loglets.includes(logletId)).length);
  }
  // Eleven segments on three servers each.
  expect(held.toSorted()).toEqual([5, 5, 5, 6, 6, 6]);
});

test('replaces an unreachable server only when it is named with --replace', async () => {
  const { cluster, ops, all } = await logOf(1);
  const [segment] = (await chainOf(cluster)).segments;
  const [gone, ...others] = segment?.nodeset ?? [];
  if (gone === undefined) throw new Error('no member');
  cluster.server(gone.serverId).kill();
  await cluster.client().reconfigure();
  expect(await planned(ops)).toMatchObject({
    decision: 'nothing to do',
    left: [{ because: 'it does not answer' }],
  });
  const [finding] = (await assess(ops)).findings.filter(({ code }) => code === 'SEGMENT_UNDER_REPLICATED');
  expect(finding?.next).toEqual(nextCommand('repair', '--replace', gone.serverId));
  await repair(ops, gone.serverId);
  expect(await codes(ops)).toEqual(['SERVER_UNREACHABLE']);
  for (const { serverId: id } of others) cluster.server(id).kill();
  expect((await read(cluster)).slice(0, 2)).toEqual(all.slice(0, 2));
});

test('keeps later copies in the chain when one entry is lost, so that they still serve the other entries', async () => {
  const { cluster, ops, all } = await logOf(1, { servers: 3 });
  for (const id of ['s1', 's2']) {
    await replaceDisk(cluster, ops, id);
    await cluster.client().reconfigure();
    await repair(ops);
  }
  const [segment] = (await chainOf(cluster)).segments;
  if (segment === undefined) throw new Error('no segment');
  for (const { disk } of cluster.servers.values()) disk.damage(segment.logletId, 0n);
  await verify(ops);
  expect((await planned(ops)).logs).toEqual([]);
  await verify(ops, { release: true, acceptLoss: () => new Set([LOG]) });
  expect((await planned(ops)).logs).toEqual([]);
  cluster.server('s3').kill();
  expect(await texts(cluster.client(), { from: 1n, to: 2n })).toEqual(all.slice(1, 2));
});

test('copies the remaining entries of a segment that has an accepted loss', async () => {
  const { cluster, ops, all } = await logOf(1, { servers: 3 });
  const [segment] = (await chainOf(cluster)).segments;
  if (segment === undefined) throw new Error('no segment');
  for (const { disk } of cluster.servers.values()) disk.damage(segment.logletId, 0n);
  await verify(ops, { release: true, acceptLoss: () => new Set([LOG]) });
  for (const id of ['s1', 's2', 's3']) {
    wipe(cluster, id);
    expect(await followAdvice(cluster, ops)).toEqual(['admit', 'reconfigure', 'repair']);
    expect(await codes(ops)).toEqual(['LOSS_RECORDED']);
  }
  expect(await texts(cluster.client(), { from: 1n })).toEqual(all.slice(1));
});

test('does not count a later copy toward a quorum, even on the replaced disk of a member', async () => {
  const { cluster, ops } = await logOf(1, { servers: 3 });
  for (const id of ['s1', 's2']) {
    await replaceDisk(cluster, ops, id);
    await cluster.client().reconfigure();
    await repair(ops);
  }
  const [segment] = (await assess(ops)).logs[0]?.segments ?? [];
  expect(segment).toMatchObject({ responders: ['s3'], underReplicated: false });
  expect((await cluster.server('s1').states([segment?.logletId as never]))[0]?.answer).toMatchObject({
    value: { later: true, sealed: true, tailAtSeal: 0n },
  });
});

test('a rebuild puts later copies into the chain, and the entries are read from them', async () => {
  const nextRules = [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }] as const;
  const { cluster, ops, all } = await logOf(3, { servers: 4, nextRules });
  for (const id of ['s1', 's2', 's3']) {
    await replaceDisk(cluster, ops, id);
    await cluster.client().reconfigure();
    await repair(ops);
  }
  const before = await chainOf(cluster);
  await replaceDisk(cluster, ops, 's4');
  const into = new MemoryMetaStore();
  const plan = await rebuildPlanned(ops, { into });
  expect(plan.logs[0]).toMatchObject({ verdict: 'proven', loss: { lost: [], possiblyLost: [] } });
  await applied(ops, plan, { into });
  const copies = (chain = before) =>
    chain.segments
      .slice(0, 3)
      .map((one) => one.copies?.flatMap(({ serverId: id, storeId }) => (id === 's4' ? [] : storeId)).sort());
  expect(copies(await into.get(LOG))).toEqual(copies());
  expect(await texts(cluster.client({ metaStore: into }))).toEqual(all);
});

test('a repair that is killed and resumed restores all copies', async () => {
  for (let calls = 0; ; calls += 3) {
    const { cluster, ops } = await logOf(2, { servers: 4 });
    await replaceDisk(cluster, ops, 's1');
    await cluster.client().reconfigure();
    const plan = await planned(ops);
    const life = new Life(calls, calls % 2 === 0);
    const first = newJournal(ops);
    const mortal: Cluster = {
      ...ops,
      metaStore: life.of(cluster.metaStore),
      logServers: seenThrough(cluster.servers, (server) => life.of<LogServer>(server)),
    };
    const outcome = await applyRepair({ cluster: mortal, plan, journal: first.journal }).catch(
      (e: unknown) => e,
    );
    if (!life.ended) return expect(outcome).toMatchObject({ again: false });
    expect(outcome).toBeInstanceOf(Killed);
    const { journal } = memoryJournal({
      runId: first.journal.runId,
      clock: ops.clock,
      earlier: first.records,
    });
    expect(await applyRepair({ cluster: ops, plan, journal })).toMatchObject({
      failed: [],
      left: [],
      again: false,
    });
    expect(await codes(ops)).toEqual([]);
  }
});

test('a trim drops later copies with their segment', async () => {
  const { cluster, ops } = await logOf(2, { servers: 4 });
  await replaceDisk(cluster, ops, 's1');
  await cluster.client().reconfigure();
  await repair(ops);
  const [first] = (await chainOf(cluster)).segments;
  await cluster.client().trim(2n);
  for (const id of cluster.servers.keys()) expect(await cluster.loglets(id)).not.toContain(first?.logletId);
});

test('retire no longer reports entries as held by only one server once repair has copied them', async () => {
  const { cluster, ops } = await logOf(1, { servers: 4, nodesetSize: 1 });
  const [segment] = (await chainOf(cluster)).segments;
  const [holder] = segment?.nodeset ?? [];
  if (holder === undefined) throw new Error('no holder');
  await cluster.client().reconfigure({ exclude: [holder.serverId] });
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  const retiring = async () => planRetire(await observeRetire(ops, holder.serverId, consent));
  expect((await retiring()).logs[0]?.onlyHere).toEqual([{ from: 0n, to: 2n }]);
  await repair(ops, holder.serverId);
  expect((await retiring()).logs[0]?.onlyHere).toEqual([]);
});

test('retire does not ask for consent again for a loss that was already accepted', async () => {
  const { cluster, ops } = await logOf(1, { servers: 3 });
  const [segment] = (await chainOf(cluster)).segments;
  if (segment === undefined) throw new Error('no segment');
  for (const { disk } of cluster.servers.values()) disk.damage(segment.logletId, 0n);
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  const retiring = async () => planRetire(await observeRetire(ops, serverId('s1'), consent));
  await verify(ops);
  expect((await retiring()).needs).toEqual(['--accept-loss 1']);
  await verify(ops, { release: true, acceptLoss: () => new Set([LOG]) });
  expect((await retiring()).needs).toEqual([]);
});

test('`verify` checks entries that came back after they were accepted as lost', async () => {
  const { cluster, ops, all } = await logOf(1);
  const [gone, ...others] = (await chainOf(cluster)).segments[0]?.nodeset ?? [];
  if (gone === undefined) throw new Error('no member');
  const disk = cluster.server(gone.serverId);
  for (const { serverId: id } of others) await replaceDisk(cluster, ops, id);
  disk.kill();
  await cluster.client().reconfigure();
  await repair(ops, gone.serverId);
  const consent = { acceptLoss: new Set([LOG]), destroyed: true };
  const plan = planRetire(await observeRetire(ops, gone.serverId, consent));
  await applyRetire({ cluster: ops, plan, journal: newJournal(ops).journal });
  await verify(ops, { release: true, acceptLoss: (logs) => new Set(logs) });
  disk.restart();
  await repair(ops);
  expect(await read(cluster)).toEqual(all);
  expect(await verify(ops)).toMatchObject({ problems: [], checked: { positions: all.length } });
});

test('offers no repair for entries that only an unreachable server holds, and requires consent to retire it', async () => {
  const { cluster, ops } = await logOf(1);
  const [gone, ...others] = (await chainOf(cluster)).segments[0]?.nodeset ?? [];
  if (gone === undefined) throw new Error('no member');
  for (const { serverId: id } of others) await replaceDisk(cluster, ops, id);
  cluster.server(gone.serverId).kill();
  await cluster.client().reconfigure();
  await repair(ops, gone.serverId);
  expect(await codes(ops)).toEqual(['SEGMENT_UNREADABLE', 'SERVER_UNREACHABLE']);
  expect((await assess(ops)).next).toBeNull();
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  const plan = planRetire(await observeRetire(ops, gone.serverId, consent));
  expect(plan.needs).toEqual(['--destroyed', '--accept-loss 1']);
  expect(plan.problems.join(' ')).not.toContain('repair');
});
