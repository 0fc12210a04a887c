import { describe, expect, test } from 'vitest';
import { assess } from '../../../src/commands/assess/native.ts';
import { packSegments, unpackSegments } from '../../../src/core/codec/packedSegments.ts';
import type { ServerId } from '../../../src/core/ids.ts';
import { serverId } from '../../../src/core/ids.ts';
import type { Chain } from '../../../src/core/native/chain.ts';
import { identityOf, lastSegment } from '../../../src/core/native/chain.ts';
import { judgeLoglet } from '../../../src/core/placement/tolerance.ts';
import { backupData } from '../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../src/engines/native/backup/createPoint.ts';
import { logContext } from '../../../src/engines/native/cluster.ts';
import { findHeld, heldLines } from '../../../src/engines/native/observe/heldEntries.ts';
import { verify } from '../../../src/engines/native/verify/verify.ts';
import { finalEnd } from '../../../src/log/client/append.ts';
import { LogArchive } from '../../../src/repository/native/data/logArchive.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import { LOG, payloads, TestCluster, texts } from '../../support/cluster.ts';
import { MemoryMetaStore } from '../../support/memory/metaStore.ts';
import { applied, operationsOn, planned } from '../../support/recovery.ts';
import { repair, replaceDisk, restoreLog, wipe } from '../../support/repairs.ts';

const ENTRIES = Array.from({ length: 7 }, (_, at) => `e${at}`);
const SIX = ['s1', 's2', 's3', 's4', 's5', 's6'].map(serverId);
const SHARED = { kind: 'striped', stripes: 2, servers: SIX.slice(0, 3) } as const;
/** Stripe 0 is on s1 to s3, and stripe 1 on s4 to s6. */
const SEPARATE = { kind: 'striped', stripes: 2, separateNodesets: true, servers: SIX } as const;

async function stripedLog(layout: typeof SHARED | typeof SEPARATE) {
  const durability = { kind: 'majority' } as const;
  const cluster = await TestCluster.start({
    servers: 9,
    durability,
    nextRules: [{ durability, minNodesetSize: 3, minZones: 0 }],
  });
  const log = cluster.client();
  const segment = lastSegment((await log.reconfigure(layout)).chain);
  await log.append(payloads(...ENTRIES));
  const archive = new LogArchive({ repository: cluster.repository, clusterId: cluster.clusterId });
  const ops = operationsOn(cluster, { archive });
  const sequencers = (segment.sequencer?.stripes ?? []).map((one) => cluster.server(one.serverId));
  const chain = async () => (await cluster.metaStore.get(LOG)) as Chain;
  const codes = async () => (await assess(ops)).findings.filter(({ logId }) => logId).map(({ code }) => code);
  return { cluster, log, segment, sequencers, ops, archive, chain, codes };
}

test.each([
  ['is dropped by a trim', false],
  ['does no harm in a register of 0.8.0, which kept it', true],
])('a trimmed segment with separate stripes %s', async (_, isKept) => {
  const { cluster, log, ops, chain, codes } = await stripedLog(SEPARATE);
  await log.reconfigure({ kind: 'native' });
  await log.append(payloads('a', 'b', 'c', 'd'));
  const { segments } = await chain();
  await log.trim(8n);
  const trimmed = await chain();
  expect(trimmed.segments.map(({ index }) => index)).toEqual([2]);
  if (isKept) {
    const kept = { ...trimmed, version: trimmed.version + 1, segments: segments.slice(-2) };
    expect(await cluster.metaStore.compareAndSet(LOG, identityOf(trimmed), kept)).toMatchObject({
      outcome: 'installed',
    });
    await log.reconfigure();
  }
  expect(await codes()).toEqual([]);
  expect((await verify(ops)).problems).toEqual([]);
  expect((await planned(ops)).logs).toMatchObject([{ verdict: 'proven' }]);
  expect((await planned(ops, { into: cluster.metaStore })).logs).toMatchObject([
    { decision: 'nothing to do' },
  ]);
  expect(await texts(cluster.client())).toEqual(['b', 'c', 'd']);
});

describe.each([
  ['shared servers', SHARED],
  ['separate nodesets', SEPARATE],
])('two stripes on %s', (_, layout) => {
  test('end at the first gap if a client dies between its parts, and the log stays striped', async () => {
    const { log, segment, sequencers, chain } = await stripedLog(layout);
    const { logletId } = segment;
    expect(await sequencers[0]?.reserve(logletId, 2)).toEqual({ ok: true, value: { from: 7n } });
    const orphaned = sequencers[0]?.append(logletId, payloads('half'), { stripe: 0, from: 7n, count: 2 });
    expect(await log.checkTail()).toEqual({ kind: 'acknowledged', tail: 7n });
    expect(await log.append(payloads('x'))).toEqual({ outcome: 'acknowledged', positions: [7n] });
    await orphaned;
    expect(await texts(log)).toEqual([...ENTRIES, 'x']);
    const last = lastSegment(await chain());
    expect(last).toMatchObject({ kind: 'striped', start: 7n, nodeset: { length: segment.nodeset.length } });
  });

  test('accept a whole batch from a client that does not split it', async () => {
    const { log, segment, sequencers } = await stripedLog(layout);
    const outcome = await sequencers[0]?.append(segment.logletId, payloads('x', 'y', 'z'));
    expect(outcome).toEqual({ outcome: 'acknowledged', from: 7n });
    expect(await texts(log)).toEqual([...ENTRIES, 'x', 'y', 'z']);
  });

  test('reject a part that does not match its positions, or repeats them', async () => {
    const { segment, sequencers } = await stripedLog(layout);
    const send = (from: bigint, ...own: string[]) =>
      sequencers[1]?.append(segment.logletId, payloads(...own), { stripe: 1, from, count: 2 });
    expect(await send(7n, 'a', 'b')).toMatchObject({ refusal: { code: 'wrongStripe' } });
    expect(await send(5n, 'a')).toMatchObject({ refusal: { code: 'conflict' } });
  });

  test('need the sequencer of every stripe, and are rebuilt from the loglets without it', async () => {
    const { cluster, ops, sequencers, codes, chain } = await stripedLog(layout);
    expect(await codes()).toEqual([]);
    sequencers[1]?.restart();
    expect(await codes()).toContain('SEQUENCER_GONE');
    sequencers[1]?.kill();
    const into = new MemoryMetaStore();
    const plan = await planned(ops, { into });
    expect(plan.logs).toMatchObject([{ verdict: 'proven' }]);
    await applied(ops, plan, { into });
    expect((await into.get(LOG))?.segments.slice(0, 2)).toMatchObject((await chain()).segments);
    expect(await texts(cluster.client({ metaStore: into }))).toEqual(ENTRIES);
  });

  test('need a reconfiguration after the loss of any sequencer', async () => {
    const { segment, sequencers } = await stripedLog(layout);
    const stripes = sequencers.map((server) => server.serverId);
    const [first, second] = stripes as [ServerId, ServerId];
    const placed = { ...segment, sequencer: first, stripes, nextRules: [], universe: [] };
    expect(judgeLoglet(placed, new Set()).appends).toBe('go on');
    expect(judgeLoglet(placed, new Set([second])).appends).not.toBe('go on');
  });

  test('are part of a restore point', async () => {
    const { cluster, ops, archive } = await stripedLog(layout);
    const points = new RestorePoints(cluster.repository);
    const { point } = await createNativePoint({ cluster: ops, archive, points, writtenBy: 'a test' });
    expect(point.logs).toMatchObject([{ logId: LOG, end: 7n }]);
  });

  test('survive the packed form of a chain', async () => {
    const { log, chain } = await stripedLog(layout);
    await log.reconfigure({ ...layout, stripes: 1, servers: SIX });
    const { segments } = await chain();
    expect(unpackSegments(packSegments(segments))).toEqual(segments);
  });
});

describe('stripes on separate nodesets', () => {
  test('store only their own entries, and serve them only to a reader that names the stripe', async () => {
    const { cluster, segment } = await stripedLog(SEPARATE);
    expect(['s1', 's4'].map((id) => cluster.server(id).disk.entries.size)).toEqual([4, 3]);
    const request = { logletId: segment.logletId, from: 0n, to: 7n, uncommitted: true };
    for (const stripe of [{}, { stripe: 0 }])
      expect(await cluster.server('s4').read({ ...request, ...stripe })).toEqual({
        ok: false,
        refusal: { code: 'wrongStripe' },
      });
  });

  test('cannot be sealed unless every stripe can', async () => {
    const { cluster, log, codes } = await stripedLog(SEPARATE);
    for (const id of ['s4', 's5']) cluster.server(id).kill();
    await expect(log.reconfigure()).rejects.toMatchObject({ code: 'E_UNSEALABLE' });
    expect(await codes()).toContain('LOGLET_UNSEALABLE');
  });

  test('are refused if the servers are too few, before anything is sealed', async () => {
    const { log, chain } = await stripedLog(SHARED);
    const { version } = await chain();
    const refused = log.reconfigure({ kind: 'striped', stripes: 4, separateNodesets: true });
    await expect(refused).rejects.toMatchObject({ code: 'E_NO_ADMISSIBLE_NODESET' });
    await log.append(payloads('x'));
    expect((await chain()).version).toBe(version);
  });

  test('are repaired stripe by stripe', async () => {
    const { cluster, log, ops, segment, chain, codes } = await stripedLog(SEPARATE);
    await log.reconfigure({ kind: 'native', servers: ['s7', 's8', 's9'].map(serverId) });
    for (const id of ['s1', 's4']) await replaceDisk(cluster, ops, id);
    cluster.server('s5').disk.damage(segment.logletId, 3n);
    const { problems } = await verify(ops);
    expect(problems).toContainEqual(expect.objectContaining({ kind: 'damaged', servers: ['s5'] }));
    expect(await codes()).toContain('SEGMENT_UNDER_REPLICATED');
    await repair(ops);
    expect(await codes()).toEqual([]);
    expect((await verify(ops)).problems).toEqual([]);
    const { copies = [] } = (await chain()).segments[1] ?? {};
    expect(copies.map(({ stripe }) => stripe).sort()).toEqual([0, 1]);
    for (const id of ['s2', 's3', 's5', 's6']) cluster.server(id).kill();
    expect(await texts(cluster.client())).toEqual(ENTRIES);
  });

  test('keep the positions of an intact stripe if a loss is accepted for a stripe whose survivor lags', async () => {
    const { cluster, log, ops, segment, sequencers } = await stripedLog(SEPARATE);
    const lagging = SIX.slice(3).find((id) => id !== sequencers[1]?.serverId) as ServerId;
    cluster.server(lagging).kill();
    await log.append(payloads(...ENTRIES));
    for (const id of SIX.slice(3)) if (id !== lagging) wipe(cluster, id);
    cluster.server(lagging).restart();
    const [plan] = (await planned(ops, { consent: { acceptLoss: new Set([LOG]) } })).logs;
    const rebuilt = plan?.chain as Chain;
    expect(lastSegment(rebuilt).loss?.from).toBe(14n);
    expect(plan?.loss.lost).toEqual([{ from: 7n, to: 14n }]);
    // The end lies above the gaps of the lagging stripe, so it cannot settle an append whose outcome is
    // unknown.
    expect(await finalEnd(logContext(ops, LOG), rebuilt, segment.logletId)).toBe('gone');
  });

  test('report a lost stripe, keep the other one for export, and are restored from a backup', async () => {
    const { cluster, log, ops, archive, segment, codes } = await stripedLog(SEPARATE);
    await log.reconfigure({ kind: 'native', servers: ['s7', 's8', 's9'].map(serverId) });
    await backupData({ cluster: ops, archive }, [LOG]);
    for (const id of ['s4', 's5', 's6']) wipe(cluster, id);
    expect(await codes()).toContain('SEGMENT_LOST');
    expect((await assess(ops)).logs[0]?.loss.lost).toEqual([{ from: 1n, to: 6n }]);
    await expect(texts(cluster.client())).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });

    const { held, readers } = await findHeld(ops, { logId: LOG, logletId: segment.logletId, stopped: [] });
    const exported: string[] = [];
    for await (const line of heldLines(readers, [held], { entries: 0, missing: [] }))
      exported.push(JSON.parse(line).position);
    expect(exported).toEqual(['0', '2', '4', '6']);

    await restoreLog({ cluster: ops, archive });
    expect(await texts(cluster.client({ archive }))).toEqual(ENTRIES);
  });
});
