import { describe, expect, test, vi } from 'vitest';
import { assessText } from '../../../../../src/commands/assess/text.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { DAY_MS, HOUR_MS } from '../../../../../src/core/quantities.ts';
import { assessNative } from '../../../../../src/engines/assess/native.ts';
import { Alarms } from '../../../../../src/engines/common/follow/alarms.ts';
import { FOLLOW_DEFAULTS } from '../../../../../src/engines/common/follow/status.ts';
import { Follower } from '../../../../../src/engines/daemon/nativeFollower.ts';
import { Archiver } from '../../../../../src/engines/native/archive/archiver.ts';
import { awaitArchived } from '../../../../../src/engines/native/archive/beforeTrim.ts';
import { EntryFollower } from '../../../../../src/engines/native/archive/entryFollower.ts';
import { applyPrune, planPruneBackups } from '../../../../../src/engines/native/backup/prune.ts';
import type { BackedUpCluster } from '../../../../../src/engines/native/cluster.ts';
import { checkMoments } from '../../../../../src/repository/native/moments/check.ts';
import { findArchivedMoment } from '../../../../../src/repository/native/moments/moments.ts';
import {
  closeAbandonedPeriods,
  pruneMoments,
  recordStop,
} from '../../../../../src/repository/native/moments/prune.ts';
import { LOG } from '../../../../support/cluster.ts';
import { logEndingIn } from '../../../../support/logletKinds.ts';
import { archivedLog, runUntilMoment } from '../../../../support/nativeArchive.ts';

test('a prune keeps trimmed entries until the moments that need them expire', async () => {
  const { archiver, archiveEntries, client, cluster, archive, ops, readMoment, listKeys } =
    await archivedLog();
  const { momentAt: at } = await archiveEntries('a');
  await client().trim(2n);
  await cluster.clock.sleep(2 * HOUR_MS);
  await archiveEntries('b');
  await cluster.clock.sleep(2 * HOUR_MS);
  await archiveEntries('c');
  await archiver.close();
  const prune = async (keepMs: number) => {
    await pruneMoments(archive, { now: cluster.clock.now() + 365 * DAY_MS, keepMs });
    const deps = ops as BackedUpCluster;
    await applyPrune(deps, await planPruneBackups(deps, { keep: 1 }, archive), archive);
  };
  await prune(DAY_MS);
  expect(await listKeys('.batch')).toEqual([]);
  expect(await readMoment({ at })).toEqual({ 1: ['first', 'a'] });
  await prune(0);
  expect([await readMoment({ at }), await readMoment()]).toEqual([{}, { 1: ['b', 'c'] }]);
  expect(await listKeys('.entries')).toHaveLength(2);
});

describe('a trim and a prune spare the first moment of an archive', () => {
  async function startFirstRound() {
    const { ops, archive, client, cluster } = await logEndingIn('native');
    const deps = ops as BackedUpCluster;
    const archiver = new Archiver({ cluster: ops, archive, writtenBy: 'a test' });
    return {
      deps,
      repository: cluster.repository,
      archiver,
      trim: () => client().trim(1n),
      prune: async () => applyPrune(deps, await planPruneBackups(deps, { keep: 1 }, archive), archive),
      async expectNoProblem() {
        await runUntilMoment(archiver);
        expect(await checkMoments(archive)).toMatchObject({ problems: [], restorable: [{}] });
      },
    };
  }

  test.each(['.open', '.batch'])('if they come just before its %s object', async (suffix) => {
    const { repository, trim, prune, expectNoProblem } = await startFirstRound();
    const put = repository.putIfAbsent.bind(repository);
    const spy = vi.spyOn(repository, 'putIfAbsent').mockImplementation(async (key, ...rest) => {
      if (key.endsWith(suffix)) {
        spy.mockRestore();
        await trim();
        await prune();
      }
      return await put(key, ...rest);
    });
    await expectNoProblem();
  });

  test('if the prune has looked for moments before it', async () => {
    const { deps, archiver, trim, prune, expectNoProblem } = await startFirstRound();
    vi.spyOn(deps.snapshots, 'documents').mockImplementationOnce(async function* (logId) {
      await runUntilMoment(archiver);
      await trim();
      yield* deps.snapshots.documents(logId);
    });
    await prune();
    await expectNoProblem();
  });
});

test('the period of a killed follower is compacted from the repository alone', async () => {
  const { archiveEntries, cluster, archive, readMoment, listKeys } = await archivedLog();
  await archiveEntries('a');
  await closeAbandonedPeriods(archive, { now: cluster.clock.now() });
  expect(await listKeys('.index')).toEqual([]);
  const now = cluster.clock.now() + HOUR_MS;
  await closeAbandonedPeriods(archive, { now });
  await pruneMoments(archive, { now, keepMs: 0 });
  expect([await listKeys('.batch'), await readMoment()]).toEqual([[], { 1: ['first', 'a'] }]);
});

test.each(['.batch', '.entries'])(
  'a lost %s object ends the restorable range until it is repaired',
  async (suffix) => {
    const { archiver, archiveEntries, cluster, archive, ops, last, listKeys, readMoment } =
      await archivedLog();
    const [{ until }] = (await checkMoments(archive))?.restorable ?? [];
    await archiveEntries('a');
    if (suffix === '.entries') await archiver.writer.close();
    const keys = await listKeys(suffix);
    await archiveEntries('b');
    await cluster.repository.delete(keys.find((key) => key.includes(last.logletId)) ?? keys[1]);
    const assessed = await assessNative(ops);
    expect(assessed).toMatchObject({
      archive: { restorable: [{ until }] },
      ifAllLost: { restorableAt: until, lostEntries: 2n },
    });
    expect(assessed.findings.map(({ code }) => code)).toContain('ARCHIVE_DAMAGED');
    archiver.repair([LOG]);
    await runUntilMoment(archiver);
    expect((await checkMoments(archive))?.problems).toEqual([]);
    expect(await readMoment()).toEqual({ 1: ['first', 'a', 'b'] });
  },
);

test('a damaged batch is reported, and the moments before it remain', async () => {
  const { archiveEntries, cluster, archive, listKeys, readMoment } = await archivedLog();
  await archiveEntries('a');
  const [, key] = await listKeys('.batch');
  await cluster.repository.put(key, Buffer.from('damaged'));
  expect((await checkMoments(archive))?.problems).toMatchObject([{ key, state: 'damaged' }]);
  expect(await readMoment()).toEqual({ 1: ['first'] });
});

test('assess states the cost of a total loss without an archive', async () => {
  const { ops, append, backUp } = await logEndingIn('native');
  expect(assessText(await assessNative(ops))).toContain('would cost every entry (1 now): none is backed up');
  await backUp();
  await append('a', 'b');
  expect((await assessNative(ops)).ifAllLost).toEqual({ restorableAt: null, lostEntries: 2n });
});

test('assess and a trim report a dead follower, until it is declared stopped', async () => {
  const { ops, append, archiveEntries, cluster, archive } = await archivedLog();
  const observe = async (trimPoint: bigint) => {
    await awaitArchived(ops, LOG, trimPoint);
    const { findings, ifAllLost } = await assessNative(ops);
    return {
      isBehind: findings.some(({ code }) => code === 'ARCHIVE_BEHIND'),
      lost: ifAllLost?.lostEntries,
      warnings: cluster.warnings.splice(0).length,
    };
  };
  await archiveEntries('a');
  expect(await observe(2n)).toEqual({ isBehind: false, lost: 0n, warnings: 0 });
  await append('b');
  await cluster.clock.sleep(HOUR_MS);
  expect(await observe(3n)).toEqual({ isBehind: true, lost: 1n, warnings: 1 });
  await recordStop(archive);
  expect(await observe(3n)).toEqual({ isBehind: false, lost: 1n, warnings: 0 });
});

test('an outage of the repository raises the lag and the alarms, and its end clears them', async () => {
  const { ops, archive, append, cluster, readMoment } = await archivedLog();
  const alarms = new Alarms(() => {});
  const follower = new EntryFollower(
    { cluster: ops, archive, alarms, writtenBy: 'a test' },
    { keepMs: async () => DAY_MS },
  );
  const stop = new AbortController();
  const running = follower.run(stop.signal);
  const observeAfter = async (ms: number) => {
    await cluster.clock.sleep(ms);
    follower.checkLag();
    return [
      cluster.clock.now() - follower.status.completeUntil > 1_000,
      ...alarms.all().map(({ kind }) => kind),
    ];
  };
  expect(await observeAfter(5_000)).toEqual([false]);
  const put = vi
    .spyOn(cluster.repository, 'putIfAbsent')
    .mockRejectedValue(new PortError('unavailable', { subject: 'put', message: 'down' }));
  await append('a');
  expect(await observeAfter(70_000)).toEqual([true, 'archiveFailing', 'archiveBehind']);
  put.mockRestore();
  expect(await observeAfter(5_000)).toEqual([false]);
  await append('b');
  stop.abort();
  await running;
  expect(await readMoment()).toEqual({ 1: ['first', 'a', 'b'] });
});

test("the follower's assessment sends no request to the repository for an idle log", async () => {
  const { ops, archiver, createLog, cluster } = await archivedLog();
  const setup = { cluster: ops, snapshots: ops.snapshots, options: FOLLOW_DEFAULTS, emit: () => {} };
  const follower = new Follower(setup, await cluster.repository.probe());
  const spies = [vi.spyOn(cluster.repository, 'get'), vi.spyOn(cluster.repository, 'list')];
  const count = async () => {
    await runUntilMoment(archiver);
    const expected = await assessNative(ops);
    await follower.assess();
    for (const spy of spies) spy.mockClear();
    expect(await follower.assess()).toEqual(expected);
    return spies.map(({ mock }) => mock.calls.length);
  };
  const alone = await count();
  for (let index = 0; index < 5; index += 1) await createLog(`idle-${index}`);
  expect(await count()).toEqual(alone);
});

test('a follower that starts again does not upload the earlier periods again', async () => {
  const { archiver, startArchiver, archiveEntries, listKeys } = await archivedLog();
  for (let period = 0; period < 33; period += 1) {
    await archiveEntries('a');
    await archiver.writer.close();
  }
  const before = await listKeys('.entries');
  await runUntilMoment(startArchiver());
  expect(await listKeys('.entries')).toEqual(before);
});

test('assess omits the moments that lack trimmed entries, if the first of two followers has the newest moment', async () => {
  const world = await archivedLog();
  const { at: firstAt } = (await findArchivedMoment(world.archive)).moment;
  const [object] = await world.listKeys('.entries');
  await world.archiveEntries('a', 'b');
  await world.client().trim(2n);
  await runUntilMoment(world.startArchiver());
  await world.archiveEntries('c');
  await world.archive.repository.delete(object);
  const { archive } = await assessNative(world.ops);
  expect(archive.restorable.length).toBeGreaterThan(0);
  expect(archive.restorable[0].from).toBeGreaterThan(firstAt);
});
