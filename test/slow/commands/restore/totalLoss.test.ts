import { expect, test, vi } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRestore } from '../../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { clusterId, logId, serverId } from '../../../../src/core/ids.ts';
import { formatTime } from '../../../../src/core/moment.ts';
import { FIRST_GENERATION } from '../../../../src/core/native/generation.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { resolveRelativeTime } from '../../../../src/engines/native/restore/cuts.ts';
import { openLaterEntries } from '../../../../src/engines/native/restore/laterEntries.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { Killed, Life } from '../../../support/faults.ts';
import { applied, planned } from '../../../support/recovery.ts';
import { admit, newJournal, wipe } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const SECOND = logId('2');
const OTHER = clusterId('00000000-0000-4000-8000-0000000000c9');

test('each of several total losses is restored by the advised command, under an id of its own', async () => {
  const site = await RestoredSite.start();
  const ids = new Set([site.configured]);
  for (const [entry, expected] of [
    ['a', 'a'],
    ['b', 'ab'],
    [undefined, 'ab'],
    ['c', 'abc'],
  ]) {
    if (entry !== undefined) await site.archive(entry);
    await site.log().append(payloads('not archived'));
    site.lose();
    expect(await site.advice()).toBe('vlog-dr restore --to latest');
    expect(await site.restore()).toBe(expected);
    ids.add(site.configured);
  }
  expect(ids.size).toBe(5);
  expect(await site.plan()).toMatchObject({ decision: 'nothing to do' });

  // An operator who has only the first configuration is asked, and gets the same entries.
  site.lose();
  site.configured = CLUSTER_ID;
  expect(await site.restoreReplacement()).toBe('abc');
});

test('a time selects the last moment before it, and the later entries are counted and exported', async () => {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.archive('b');
  await site.log().reconfigure();
  await site.log(SECOND).create({ clusterId: CLUSTER_ID });
  await site.log(SECOND).append(payloads('x'));
  await site.archive('c', 'd');
  site.lose();
  await expect(site.plan('1999-01-01T00:00:00Z')).rejects.toMatchObject({ code: 'E_UNKNOWN_POINT' });
  await expect(site.plan('14:05')).rejects.toMatchObject({ code: 'E_USAGE' });
  expect(await resolveRelativeTime(site.open().cluster, '5 seconds ago')).toBe(
    formatTime(site.world.clock.now() - 5_000),
  );
  const keys = await toArray(site.world.repository.list(''));
  expect(await site.plan(time)).toMatchObject({
    later: [
      { logId: LOG, entries: 3 },
      { logId: SECOND, entries: 1 },
    ],
  });
  expect(await toArray(site.world.repository.list(''))).toEqual(keys);
  expect(await site.restore(time)).toBe('a');

  const { lines } = await openLaterEntries(site.open().cluster, LOG, { entries: 0, missing: [] });
  expect((await toArray(lines)).map((line) => JSON.parse(line).position)).toEqual(['1', '2', '3']);
  // The operator has rejected the later entries, so another loss must not bring them back.
  site.lose();
  expect(await site.restore()).toBe('a');
});

test('a time before a restore selects a moment of the earlier cluster', async () => {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.archive('b');
  site.lose();
  await site.restore();
  await site.archive('c');
  site.lose();
  expect((await site.plan(time)).leftBehind).toMatchObject([
    { clusterId: site.configured, from: 2n, to: 3n },
  ]);
  expect(await site.restore(time)).toBe('a');
});

test.each([
  [3_600_000, ['c'], 'abc'],
  [-3_600_000, [], 'ab'],
])(
  'latest compares a restore point with a moment by their entries, if its clock is off by %i ms',
  async (skew, after, expected) => {
    const site = await RestoredSite.start();
    await site.archive('a');
    await site.log().append(payloads('b'));
    const deps = site.open();
    const { clock } = site.world;
    const wrong = { now: () => clock.now() + skew, sleep: (ms, signal) => clock.sleep(ms, signal) };
    await createNativePoint({ ...deps, cluster: { ...deps.cluster, clock: wrong } });
    for (const entry of after) await site.archive(entry);
    site.lose();
    expect(await site.restore()).toBe(expected);
  },
);

test('a plan downloads each batch once', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  site.lose();
  const get = vi.spyOn(site.world.repository, 'get');
  await site.plan();
  const isBatch = (key: string) => key.endsWith('.batch');
  expect(get.mock.calls.map(([key]) => key).filter(isBatch)).toEqual(
    (await site.listArchiveKeys(CLUSTER_ID)).filter(isBatch),
  );
});

test('the plan reports a damaged batch that hides a later moment', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  const { repository } = site.world;
  const earlier = await toArray(repository.list(''));
  await site.archive('b');
  site.lose();
  const key = (await toArray(repository.list(''))).find(
    (one) => one.endsWith('.batch') && !earlier.includes(one),
  );
  await repository.put(key, Buffer.from('rotten'));
  expect((await site.plan()).problems).toEqual([expect.stringContaining(key)]);
  await expect(site.restore()).rejects.toMatchObject({ code: 'E_NOT_RESTORABLE' });
  expect(await site.restore('latest', { acceptLoss: new Set([LOG]) })).toBe('a');
});

test('a killed restore is completed by the command that assess advises, or by its own plan', async () => {
  for (let calls = 1; ; calls += 7) {
    const site = await RestoredSite.start();
    await site.log(SECOND).create({ clusterId: CLUSTER_ID });
    await site.archive('a', 'b');
    site.lose();
    const plan = await site.plan();
    const life = new Life(calls, calls % 2 === 0);
    const error = await site.apply(plan, (port) => life.of(port)).catch((failure: unknown) => failure);
    if (error.exit === 0) return expect(calls).toBeGreaterThan(60);
    expect(error).toBeInstanceOf(Killed);
    await site.world.clock.sleep(1);
    const isComplete = (await site.open().cluster.metaStore.list()).length === 2;
    if (isComplete || calls % 3 === 0) await site.apply(plan);
    else {
      const advice = await site.advice();
      expect(advice, `${calls} calls`).toMatch(/^vlog-dr restore --to \w+$/);
      await site.restore(advice.split(' ').at(-1));
    }
    expect([await texts(site.log()), await texts(site.log(SECOND))]).toEqual([['a', 'b'], []]);
  }
});

test('restores onto servers that were already admitted at a later generation of the lost cluster', async () => {
  const site = await RestoredSite.start();
  site.lose([]);
  const { cluster } = site.open();
  const request = { into: cluster.metaStore, consent: { oldMetaStoreDestroyed: true } };
  await applied(cluster, await planned(cluster, request), request);
  await site.archive('a');
  site.lose();
  for (const id of site.world.servers.keys()) await admit(site.open().cluster, id);
  expect(await site.restore()).toBe('a');
  await site.archive('b');
  expect((await assess(site.open().cluster)).findings.filter(({ severity }) => severity !== 'info')).toEqual(
    [],
  );
});

test('a disk that is formatted with the former id after the restore can be admitted', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  site.lose();
  await site.restore();
  wipe(site.world, 's2');
  expect(await site.advice()).toContain('vlog-dr admit s2');
  await admit(site.open().cluster, 's2');
  expect(await site.world.server('s2').status()).toMatchObject({ clusterId: site.configured });
});

test('a server that has kept its data never takes a new id', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  site.lose(['s1', 's2']);
  const survivor = site.world.server('s3');
  expect(await site.plan()).toMatchObject({ decision: 'refuse' });
  const { storeId } = await survivor.status();
  expect(await survivor.admit(FIRST_GENERATION, storeId, OTHER)).toMatchObject({
    refusal: { code: 'wrongCluster' },
  });

  survivor.kill();
  const plan = await site.plan();
  expect(plan.assumptions.join()).toContain('s3');
  survivor.restart();
  await expect(site.apply(plan)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect(site.configured).toBe(CLUSTER_ID);
});

test('assess proposes no older moment if a replacement has backed up later entries', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  site.lose();
  await site.restore();
  await site.log().append(payloads('b'));
  await backupData(site.open(), [LOG]);
  site.lose();
  const fresh = new RestoredSite(
    await TestCluster.empty({ clusterId: OTHER, repository: site.world.repository }),
  );
  fresh.configured = OTHER;
  for (const one of [site, fresh]) {
    expect(await one.advice()).not.toContain('restore --to');
    const { findings } = await assess(one.open().cluster);
    expect(findings.map(({ message }) => message).join()).toContain('restore-in-place');
  }
});

test('the restore of one log uses entries that are only in batches', async () => {
  const site = await RestoredSite.start(6);
  await site.archive('a', 'b');
  for (const member of await site.world.members()) member.kill();
  const deps = site.open();
  expect((await toArray(deps.archive.names(LOG))).filter(({ kind }) => kind === 'object')).toEqual([]);
  const plan = await observeAndPlan(deps, LOG, new Set([LOG]));
  await applyRestore({ ...deps, plan, journal: newJournal(deps.cluster).journal });
  expect(await texts(site.log())).toEqual(['a', 'b']);
});

test('a follower that outlives all disks creates no empty point, and latest skips one of an earlier release', async () => {
  const site = await RestoredSite.start();
  await site.log().append(payloads('a'));
  const { point } = await createNativePoint(site.open());
  site.lose();
  await expect(createNativePoint(site.open())).rejects.toMatchObject({ code: 'E_METASTORE_LOST' });
  await site.open().points.write({ ...point, id: site.world.random.ulid(), logs: [] });
  expect(await site.restore()).toBe('a');
});

test('archived entries of a later loglet show that the end of a lost segment is final', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  await site.log().reconfigure({ servers: ['s1', 's2'].map(serverId) });
  await site.archive('b');
  await site.log().reconfigure({ servers: ['s1', 's2', 's3'].map(serverId) });
  await site.archive('c');
  for (const id of ['s1', 's2']) wipe(site.world, id);
  const deps = site.open();
  const plan = await observeAndPlan(deps, LOG, new Set());
  expect(plan).toMatchObject({ decision: 'apply', problems: [] });
  await applyRestore({ ...deps, plan, journal: newJournal(deps.cluster).journal });
  expect(await texts(site.log(), { to: 2n })).toEqual(['a', 'b']);
});

/** The lost cluster leaves a compacted period and an open one. */
async function replaceArchivedCluster() {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.compact();
  await site.archive('b');
  site.lose();
  await site.restore();
  return { site, time };
}

/** The one data object of the replaced cluster is part of its replacement's backups. */
const INHERITED = expect.stringMatching(/\.entries$/);

test("a replaced cluster's archive is pruned only when it has expired, and its replacement has an intact moment", async () => {
  const { site, time } = await replaceArchivedCluster();
  const { repository } = site.world;
  const keys = await site.listArchiveKeys(CLUSTER_ID);
  const findReason = async (keepFrom?: number) => (await site.pruneReplaced(keepFrom))[0].keptBecause;
  expect(await findReason()).toContain('no intact');
  await site.archive('c');
  expect(await findReason(Date.parse(time))).toContain('too recently');
  const key = (await site.listArchiveKeys(site.configured)).find((one) => one.endsWith('.entries'));
  const bytes = await repository.get(key);
  await repository.put(key, Buffer.from('rotten'));
  expect(await findReason()).toContain('no intact');
  await repository.delete(key);
  expect(await findReason()).toContain('no intact');
  expect(await site.listArchiveKeys(CLUSTER_ID)).toEqual(keys);

  await repository.put(key, bytes);
  expect(await findReason()).toBeUndefined();
  expect(await site.listArchiveKeys(CLUSTER_ID)).toEqual([INHERITED]);
  site.lose();
  await expect(site.plan(time)).rejects.toMatchObject({ code: 'E_UNKNOWN_POINT' });
  site.configured = CLUSTER_ID;
  expect(await site.restore()).toBe('abc');
});

test("a killed prune of a replaced cluster's archive is completed by the next one", async () => {
  for (let calls = 1; ; calls += 1) {
    const { site } = await replaceArchivedCluster();
    await site.archive('c');
    const life = new Life(calls, true);
    await Promise.allSettled([site.pruneReplaced(Infinity, (port) => life.of(port))]);
    if (!life.ended) return expect(calls).toBeGreaterThan(6);
    await site.pruneReplaced();
    expect(await site.listArchiveKeys(CLUSTER_ID)).toEqual([INHERITED]);
    site.lose();
    expect(await site.restore()).toBe('abc');
  }
});

test("a replaced cluster's archive is kept while the replacement's moment lacks a restored log", async () => {
  const site = await RestoredSite.start();
  await site.log(SECOND).create({ clusterId: CLUSTER_ID });
  await site.log(SECOND).append(payloads('x'));
  await site.archive('a');
  site.lose();
  await site.killRestore('latest', 'compareAndSet', { after: 1 });
  // A restore point by 0.6.0 did not wait for the restore.
  await site.forgetIntent();
  const [opened] = await site.open().cluster.metaStore.list();
  await site.log(opened).append(payloads('b'));
  await backupData(site.open(), [opened]);
  expect(await site.pruneReplaced()).toMatchObject([{ deleted: [] }]);
  await createNativePoint(site.open());
  expect(await site.pruneReplaced()).toMatchObject([{ deleted: [] }]);
});

test('a restore point without logs does not make an unused cluster look lost', async () => {
  const site = new RestoredSite(await TestCluster.empty({ snapshots: 'best-effort' }));
  await createNativePoint(site.open());
  expect(await site.codes()).not.toContain('CLUSTER_LOST');
});
