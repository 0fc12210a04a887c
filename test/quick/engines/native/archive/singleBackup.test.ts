import { expect, test } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import { DAY_MS, HOUR_MS } from '../../../../../src/core/quantities.ts';
import { assessNative } from '../../../../../src/engines/assess/native.ts';
import { Archiver } from '../../../../../src/engines/native/archive/archiver.ts';
import { awaitArchived } from '../../../../../src/engines/native/archive/beforeTrim.ts';
import { recordMoment } from '../../../../../src/engines/native/archive/recordMoment.ts';
import { backupData } from '../../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../../src/engines/native/backup/createPoint.ts';
import { findArchivedMoment } from '../../../../../src/repository/native/moments/moments.ts';
import { pruneAllMoments } from '../../../../../src/repository/native/moments/retention.ts';
import { RestorePoints } from '../../../../../src/repository/restorePoints.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { printedAssessment } from '../../../../support/assessment.ts';
import { LOG, payloads } from '../../../../support/cluster.ts';
import { judgeLatest } from '../../../../support/followAdvice.ts';
import { EVERY_LAYOUT, logEndingIn } from '../../../../support/logletKinds.ts';
import { archivedLog, runUntilMoment } from '../../../../support/nativeArchive.ts';

async function backUp({ ops: cluster, archive }, logIds = [LOG]) {
  const deps = { cluster, archive, writtenBy: 'a test' };
  return await recordMoment(deps, await backupData(deps, logIds));
}

const isBehind = async ({ ops }): Promise<boolean> =>
  (await assessNative(ops)).findings.some(({ code }) => code === 'ARCHIVE_BEHIND');

test.each(EVERY_LAYOUT)(
  'a single backup of a %s log records a moment, and changes no chain',
  async (layout) => {
    const world = await logEndingIn(layout);
    await world.append('a', 'b');
    const chain = await world.ops.metaStore.get(LOG);
    const { at } = await backUp(world);
    expect((await assessNative(world.ops)).ifAllLost).toEqual({ restorableAt: at, lostEntries: 0n });
    expect(await world.ops.metaStore.get(LOG)).toEqual(chain);
  },
);

test('after single backups, nothing waits for a follower, and the last moment never expires', async () => {
  const world = await logEndingIn('native');
  const { ops, cluster, archive } = world;
  await backUp(world);
  const { at } = await backUp(world);
  await world.append('a');
  await awaitArchived(ops, LOG, 2n);
  expect(cluster.warnings).toEqual([]);
  await cluster.clock.sleep(30 * DAY_MS);
  expect(await isBehind(world)).toBe(false);
  await pruneAllMoments(archive, { now: cluster.clock.now(), keepMs: DAY_MS });
  expect((await findArchivedMoment(archive)).moment?.at).toBe(at);
});

test('a single backup does not hide a dead follower, and a trim does not wait for that follower', async () => {
  const world = await archivedLog();
  const { clock, warnings } = world.cluster;
  await world.append('a');
  await backUp(world);
  await world.append('b');
  await clock.sleep(HOUR_MS);
  expect(await isBehind(world)).toBe(true);
  const began = clock.now();
  await awaitArchived(world.ops, LOG, 3n);
  expect([clock.now() - began < 1_000, warnings.length]).toEqual([true, 1]);
});

test('a single backup protects the other logs if one has lost its servers', async () => {
  const world = await logEndingIn('zookeeper');
  const { cluster, ops } = world;
  const other = cluster.client({ logId: logId('2'), logServers: ops.logServers });
  await other.create({ clusterId: cluster.clusterId });
  await other.append(payloads('x'));
  await world.append('a');
  const logServers = new Map([...ops.logServers].filter(([id]) => cluster.servers.has(id)));
  const cutOff = { ...world, ops: { ...ops, logServers } };
  expect(await backUp(cutOff, [LOG, logId('2')])).toMatchObject({ at: null, incomplete: [LOG] });
});

test('a clock that jumps a year ahead does not expire the moments of the last days', async () => {
  const world = await logEndingIn('native');
  const { cluster, archive } = world;
  const times = [];
  for (const pauseMs of [...Array(10).fill(DAY_MS), 365 * DAY_MS]) {
    await cluster.clock.sleep(pauseMs);
    await world.append('a');
    times.push((await backUp(world)).at);
  }
  await pruneAllMoments(archive, { now: cluster.clock.now(), keepMs: 7 * DAY_MS });
  const exists = async (at: number) => (await findArchivedMoment(archive, { at })).moment?.at === at;
  expect([await exists(times[0]), await exists(times[5])]).toEqual([false, true]);
});

test.each([10, 1_000_000])(
  'a backup, a restore point and a stopping follower of busy logs store no entry beyond their cuts, with entries of %i bytes',
  async (size) => {
    const world = await logEndingIn('native');
    const { cluster, ops, archive } = world;
    const other = cluster.client({ logId: logId('2'), logServers: ops.logServers });
    await other.create({ clusterId: cluster.clusterId });
    const append = async (count: number) => {
      for (let index = 0; index < count; index += 1) {
        await world.append('x'.repeat(size));
        await other.append(payloads('y'.repeat(size)));
      }
    };
    // Both logs grow before each read of a register, and so right after every pause.
    const metaStore = withMethods(ops.metaStore, {
      get: (id) => append(1).then(() => ops.metaStore.get(id)),
      marks: () => append(1).then(() => ops.metaStore.marks()),
    });
    const deps = { cluster: { ...ops, metaStore }, archive, writtenBy: 'a test' };
    const listStored = async () =>
      (await archive.loglets()).flatMap(({ to, hasManifest }) => (hasManifest ? [] : to)).sort();

    const saved = await backupData({ cluster: ops, archive }, [LOG, logId('2')]);
    await append(8);
    await recordMoment(deps, saved);
    const { moment } = await findArchivedMoment(archive);
    expect(await listStored()).toEqual([...moment.logs.values()].map(({ end }) => end).sort());

    const { point } = await createNativePoint({ ...deps, points: new RestorePoints(archive.repository) });
    expect(await listStored()).toEqual(point.logs.map(({ end }) => end).sort());

    const follower = new Archiver(deps);
    await runUntilMoment(follower);
    await follower.runRound({ isLast: true });
    await follower.close();
    expect(await judgeLatest(ops)).toBe('newest');
  },
);

test('`assess` states no age for a restore point that follows one of a clock that was ahead', async () => {
  const { ops, archive, cluster } = await logEndingIn('native');
  const deps = { cluster: ops, archive, points: new RestorePoints(archive.repository), writtenBy: 'a test' };
  const ahead = withMethods(cluster.clock, { now: () => cluster.clock.now() + DAY_MS });
  await createNativePoint(deps);
  expect(printedAssessment(await assessNative(ops))).not.toContain('future');
  await createNativePoint({ ...deps, cluster: { ...ops, clock: ahead } });
  await createNativePoint(deps);
  expect(printedAssessment(await assessNative(ops))).toMatch(/Point .* of unknown age/);
});
