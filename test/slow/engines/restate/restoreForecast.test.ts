import { expect, test } from 'vitest';
import { listMetrics } from '../../../../src/engines/common/follow/metrics.ts';
import { RestoreForecast } from '../../../../src/engines/restate/follow/restoreForecast.ts';
import { Bases } from '../../../../src/repository/restate/bases/bases.ts';
import { addMeasurement } from '../../../../src/repository/restate/bases/measurements.ts';
import { startFollower } from '../../../simulation/restateArchive/processes.ts';
import { HOUR_MS, World } from '../../../simulation/restateArchive/world.ts';
import { SampleArchive } from '../../../support/restate/sampleArchive.ts';

/** The shipped follower in virtual time. A restore takes 10 s, and another 100 ms for each record. */
async function follow(objectiveMs: number | undefined, { hasSnapshots = true, snapshotMs = 0 } = {}) {
  const world = Object.assign(new World(1), { hasSnapshots });
  const { repository, truth, cluster } = world;
  const { fingerprint } = truth.line;
  for (const records of [0, 100_000]) {
    const size = { snapshotBytes: 0, records, durationMs: 10_000 + 100 * records };
    await addMeasurement(repository, fingerprint, { source: 'test', at: 0, ...size });
  }
  const snapshot = cluster.snapshot.bind(cluster);
  cluster.snapshot = async (logId) => {
    const lsn = await snapshot(logId);
    await world.time.sleep(snapshotMs);
    return lsn;
  };
  const bases = new Bases(repository, fingerprint);
  const lab = {
    world,
    process: startFollower(world, world.spawn(0), objectiveMs),
    status: () => lab.process.follower.status(),
    countBases: async () => (await bases.list()).length,
    /** Returns the longest time that a restore from the newest stored base would have taken. */
    async run(seconds: number, recordsPerSecond: 0 | 4): Promise<number> {
      let worstMs = 0;
      for (let tick = 0; tick < 4 * seconds; tick += 1) {
        if (recordsPerSecond > 0) truth.append(0, { kind: 'drop', number: 0 });
        await world.pass(250);
        lab.status();
        const ref = (await bases.list()).at(-1);
        const item = ref && (await bases.read(ref));
        const from = item && 'base' in item ? Number(item.base.logs[0]?.from) : 1;
        worstMs = Math.max(worstMs, 10_000 + 100 * (truth.log(0).records.length + 1 - from));
      }
      return worstMs;
    },
  };
  await lab.run(5 + snapshotMs / 1_000, 0);
  return lab;
}

test.each([0, 30_000])('the objective holds under load if a snapshot takes %d ms', async (snapshotMs) => {
  const lab = await follow(40_000, { snapshotMs });
  expect(await lab.run(240, 4)).toBeLessThanOrEqual(40_000);
  expect(await lab.countBases()).toBeLessThanOrEqual(7);
  expect(lab.world.counts.get('alarm: restoreTooSlow')).toBeUndefined();
});

test('the objective holds while the clock of the follower jumps', async () => {
  const lab = await follow(40_000);
  for (const hours of [48, -48, 0]) {
    lab.process.clock.aheadMs = hours * HOUR_MS;
    expect(await lab.run(80, 4)).toBeLessThanOrEqual(40_000);
  }
  expect(await lab.countBases()).toBeLessThanOrEqual(7);
});

test('a restarted follower counts the records that its predecessors archived', async () => {
  const lab = await follow(40_000);
  for (let restarts = 0; restarts < 8; restarts += 1) {
    expect(await lab.run(15, 4)).toBeLessThanOrEqual(40_000);
    lab.process.callsLeft = -1;
    lab.process = startFollower(lab.world, lab.world.spawn(0), 40_000);
  }
  expect(await lab.countBases()).toBeLessThanOrEqual(4);
});

test('without an objective, the follower only exports the estimate', async () => {
  const lab = await follow(undefined);
  await lab.run(100, 4);
  await lab.run(3, 0);
  const metric = listMetrics(lab.status(), 0).find(({ name }) => name.endsWith('restore_expected_seconds'));
  expect([metric?.samples[0]?.value, await lab.countBases()]).toEqual([50, 1]);
});

test.each([1_000, 10_001])('an idle cluster gets no further base for an objective of %d ms', async (ms) => {
  const lab = await follow(ms);
  await lab.run(120, 0);
  expect(await lab.countBases()).toBe(1);
});

test.each([
  { objectiveMs: 1_000, hasSnapshots: true, snapshotMs: 0, most: 5, says: 'Even a new base' },
  { objectiveMs: 11_000, hasSnapshots: true, snapshotMs: 5_000, most: 6, says: 'Even a new base' },
  { objectiveMs: 20_000, hasSnapshots: false, snapshotMs: 0, most: 1, says: 'Set `partitionSnapshots`' },
])('an objective of $objectiveMs ms that no base can meet causes an alarm and few bases', async (one) => {
  const lab = await follow(one.objectiveMs, one);
  await lab.run(300, 4);
  expect(await lab.countBases()).toBeLessThanOrEqual(one.most);
  expect(lab.status()).toMatchObject({
    isBackedUp: true,
    alarms: [{ kind: 'restoreTooSlow', message: expect.stringContaining(one.says) }],
  });
});

test('the alarm stands while the snapshots are stale, and clears with a fresh one', async () => {
  const lab = await follow(20_000);
  const { snapshot } = lab.world.cluster;
  lab.world.cluster.snapshot = async () => 0;
  await lab.run(40, 4);
  await lab.run(100, 0);
  expect(lab.status().alarms).toMatchObject([{ kind: 'restoreTooSlow' }]);
  expect(await lab.countBases()).toBeLessThanOrEqual(5);
  lab.world.cluster.snapshot = snapshot;
  await lab.run(200, 0);
  expect(lab.status().alarms).toEqual([]);
});

test('a few large records count by their bytes', async () => {
  const { repository, archive } = await SampleArchive.filled();
  const status = { history: (await archive.summarize()).histories[0], storedBytes: 0 };
  const { clock } = new World(1).spawn(0);
  const deps = { repository, partitionSnapshots: repository, clock, records: { status } };
  const forecast = new RestoreForecast(deps as never, 60_000);
  const [ref] = await new Bases(repository, 7n).list();
  await forecast.update(7n, ref && { ...ref, history: 1 });
  expect(forecast.needsBase()).toBe(false);
  status.storedBytes = 1e11;
  expect(forecast.needsBase()).toBe(true);
});
