import { expect, test } from 'vitest';
import type { RestoreClusterPlan } from '../../../../../src/commands/restore/restate/repository/draft.ts';
import { RestoreTimer } from '../../../../../src/commands/restore/restate/repository/measure.ts';
import type { RestatePlanKind } from '../../../../../src/commands/shared/planTarget.ts';
import { parseConfigText } from '../../../../../src/config/parse.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { findSlowRestore } from '../../../../../src/core/findings/restate/checks/backups.ts';
import type { RestoreMeasurement } from '../../../../../src/core/restate/restore/restoreTime.ts';
import { assessRestoreTime } from '../../../../../src/engines/assess/restate/repository.ts';
import { describeArchive } from '../../../../../src/engines/restate/archive/summary.ts';
import {
  addMeasurement,
  readMeasurements,
} from '../../../../../src/repository/restate/bases/measurements.ts';
import { writeOrigin } from '../../../../../src/repository/restate/bases/origins.ts';
import { toArray } from '../../../../../src/system/concurrency.ts';
import { World } from '../../../../simulation/restateArchive/world.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { memoryJournal } from '../../../../support/memoryJournal.ts';
import { SampleArchive } from '../../../../support/restate/sampleArchive.ts';

const TINY: RestoreMeasurement = { source: 'test', at: 5, durationMs: 2_000, snapshotBytes: 0, records: 0 };
/** Together with `TINY`, one record takes a second. */
const LARGE: RestoreMeasurement = { ...TINY, records: 100_000, durationMs: 100_002_000 };

async function assess({ repository, archive }: SampleArchive, objectiveMs?: number) {
  const report = await describeArchive(archive);
  return (await assessRestoreTime(repository, archive.fingerprint, report, objectiveMs)).restoreTime;
}

test('assess counts the records after the newest intact base', async () => {
  const sample = await SampleArchive.filled();
  const newest = await sample.addBase(91);
  expect(await assess(sample)).toMatchObject({ records: 20, snapshotBytes: 28, measured: [] });
  await sample.repository.delete(sample.bases.chunkKey(newest.logs[0]?.snapshot?.files[0]?.identity ?? ''));
  expect(await assess(sample)).toMatchObject({ records: 52, base: { at: 75 } });
});

test('assess gives no estimate if nothing can be restored', async () => {
  const sample = new SampleArchive();
  await sample.addHistory(1, 0, 21n);
  expect(await assess(sample, 1_000)).toBeUndefined();
});

test('assess warns only above the objective, and says whether a new base would help', async () => {
  const sample = await SampleArchive.filled();
  const warn = async (ms?: number) => findSlowRestore(await assess(sample, ms))?.message;
  expect(await warn(1)).toContain('not measured here');
  for (const one of [TINY, LARGE]) await addMeasurement(sample.repository, 7n, one);
  expect(await assess(sample)).toMatchObject({ expectedMs: 54_000, objectiveMs: null });
  expect([await warn(), await warn(54_000)]).toEqual([undefined, undefined]);
  expect(await warn(53_000)).toContain('A new base would');
  expect(await warn(1_000)).toContain('Even a new base');
});

test('tiny restores do not displace a large one, and the last counts despite its date', async () => {
  const repository = new MemoryRepository();
  await addMeasurement(repository, 7n, LARGE);
  for (let at = 50; at >= 5; at -= 1) await addMeasurement(repository, 7n, { ...TINY, at });
  expect(await readMeasurements(repository, 7n)).toEqual([TINY, LARGE]);
  expect(await toArray(repository.list(''))).toHaveLength(21);
});

test('a restored cluster inherits the measurements, and ignores damaged or impossible ones', async () => {
  const repository = new MemoryRepository();
  const source = { fingerprint: '7', at: 1 };
  await writeOrigin(repository, { fingerprint: '8', replaces: '7', source, restoredAt: 2 });
  await addMeasurement(repository, 7n, LARGE);
  await addMeasurement(repository, 8n, { ...LARGE, at: 9 });
  expect(await readMeasurements(repository, 8n)).toMatchObject([{ at: 9 }]);
  for await (const key of repository.list('restate-bases/8/checks/'))
    await repository.put(key, Buffer.from('{'));
  await addMeasurement(repository, 8n, { ...TINY, durationMs: -1 });
  expect(await readMeasurements(repository, 8n)).toEqual([LARGE]);
});

/** Plans for 1 s, waits at the prompt, answers after 2 s more, and then takes snapshots. */
async function restore({ copy = false, exit = 0, isReadOnly = false, plans = 1, jumpMs = 0 }) {
  const world = new World(1);
  if (isReadOnly)
    world.repository.putIfAbsent = () =>
      Promise.reject(new PortError('denied', { subject: 'put', message: 'read-only' }));
  const { connection, clock } = world.spawn(0);
  const kind = {
    apply: async (_, { journal }) => {
      clock.aheadMs += jumpMs;
      for (const name of ['verify', 'take snapshots'])
        await journal.step(
          name,
          () => world.pass(2_000),
          () => {},
        );
      return { exit };
    },
  } as RestatePlanKind<RestoreClusterPlan>;
  const timer = new RestoreTimer(connection);
  await world.pass(1_000);
  const timed = Array.from({ length: plans }, () => timer.endPlanning(kind)).at(-1);
  await world.pass(60_000);
  const logs = [{ from: 5n, end: 9n, snapshotBytes: 3 }];
  const plan = { cluster: { id: '7' }, logs, ...(copy && { copy: {} }) };
  expect(await timed?.apply(plan as never, memoryJournal({ runId: 'r', clock }) as never)).toEqual({ exit });
  return await readMeasurements(world.repository, 7n);
}

test('a measurement counts 8 s for planning, and leaves out the prompt and the later steps', async () => {
  expect(await restore({})).toMatchObject([{ durationMs: 10_000, records: 4, snapshotBytes: 3 }]);
});

test.each([{ copy: true }, { exit: 3 }, { isReadOnly: true }, { plans: 2 }, { jumpMs: 9_000 }])(
  'a restore with %j ends as usual and stores no measurement',
  async (how) => expect(await restore(how)).toEqual([]),
);

test('the objective needs a unit and a Restate cluster', () => {
  const restate = 'driver: restate\ncluster: {name: a}\naddresses: ["http://127.0.0.1:1"]';
  const parse = (value: string, rest = restate) =>
    parseConfigText(`${rest}\nrecoveryTimeObjective: ${value}`, 'vlog-dr.yaml');
  expect(parse('1h30m')).toMatchObject({ recoveryTimeObjectiveMs: 5_400_000 });
  for (const wrong of ['300', '0s', 'soon']) expect(() => parse(wrong)).toThrow('recoveryTimeObjective');
  expect(() => parse('5m', 'driver: native')).toThrow('only with `driver: restate`');
});

test('the snapshot cache must be on S3 like the snapshots, and outside the repository', () => {
  const restate = 'driver: restate\ncluster: {name: a}\naddresses: ["http://127.0.0.1:1"]';
  const parse = (url: string, rest = 'partitionSnapshots: {url: "s3://abc/snapshots"}') =>
    parseConfigText(
      `${restate}\nrepository: {url: "s3://abc/dr/"}\n${rest}\nsnapshotCache: ${url}`,
      'vlog-dr.yaml',
    );
  expect(parse('s3://abc/dr-cache')).toMatchObject({ snapshotCache: 's3://abc/dr-cache' });
  for (const wrong of ['true', 's3://', 'file:///cache', 's3://abc/dr', 's3://abc/dr/cache'])
    expect(() => parse(wrong)).toThrow('snapshotCache');
  for (const rest of ['', 'partitionSnapshots: {url: "gs://abc/snapshots"}'])
    expect(() => parse('s3://abc/cache', rest)).toThrow('only with `partitionSnapshots` on S3');
});
