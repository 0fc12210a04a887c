import { expect, test } from 'vitest';
import { type FollowerPolicy, FollowerRetention } from '../../../src/engines/clusters/retention.ts';
import { writeUnlisted } from '../../../src/engines/restate/moments/unlisted.ts';
import {
  listRetentionKeys,
  readRetention,
  updateRetention,
} from '../../../src/repository/retentionPolicy.ts';
import { silentReporter } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { SampleArchive } from '../../support/restate/sampleArchive.ts';
import { addBranch } from '../../support/restate/sampleBranches.ts';

const DAY = 86_400_000;

function startFollower(sample: SampleArchive, options: FollowerPolicy, now = 200) {
  const warnings: string[] = [];
  const reporter = { note: () => {}, warn: (message: string) => void warnings.push(message) };
  const { repository, fingerprint } = sample.archive;
  const deps = { repository, backups: sample.sets(), clock: { now: () => now }, reporter };
  const retention = new FollowerRetention(deps, options);
  return { warnings, read: () => retention.read(String(fingerprint)) };
}

test('a follower without options continues with the stored retention', async () => {
  const sample = await SampleArchive.filled();
  await startFollower(sample, { keepPointsForMs: 30 * DAY, keepPoints: 500 }).read();
  const next = startFollower(sample, {}, 9 * DAY);
  expect(await next.read()).toMatchObject({ keepMs: 30 * DAY, keep: 500 });
  expect(next.warnings).toEqual([]);
});

test('an option shortens only its own limit, with a warning', async () => {
  const sample = await SampleArchive.filled();
  const first = startFollower(sample, { keepPointsForMs: 30 * DAY, keepPoints: 500 });
  await first.read();
  const second = startFollower(sample, { keepPointsForMs: 2 * DAY });
  expect(await second.read()).toMatchObject({ keepMs: 2 * DAY, keep: 500 });
  expect(second.warnings).toEqual([expect.stringMatching(/shortened from .* 30d .* to .* 2d/)]);
  // The first follower keeps to its own option, but does not store it again.
  expect(await first.read()).toMatchObject({ keepMs: 30 * DAY });
  expect(await startFollower(sample, {}).read()).toMatchObject({ keepMs: 2 * DAY });
});

test('the default is stored if it would delete none of the existing backups', async () => {
  const sample = await SampleArchive.filled();
  expect(await startFollower(sample, {}).read()).toMatchObject({ keepMs: 7 * DAY, keep: 100 });
  expect(await startFollower(sample, {}, 9 * DAY).read()).toMatchObject({ keepMs: 7 * DAY });
});

test('a repository that has stored the default of an earlier release keeps it', async () => {
  const sample = await SampleArchive.filled();
  await startFollower(sample, { keepPointsForMs: DAY }).read();
  expect(await startFollower(sample, {}).read()).toMatchObject({ keepMs: DAY });
});

test('older backups without a stored retention are all kept until an option sets one', async () => {
  const sample = await SampleArchive.filled();
  for (const options of [{}, {}, { keepPoints: 5 }]) {
    const follower = startFollower(sample, options, 9 * DAY);
    expect(await follower.read()).toMatchObject({ keepMs: Infinity });
    expect(await follower.read()).toMatchObject({ keepMs: Infinity });
    expect(follower.warnings).toEqual([expect.stringContaining('--retention')]);
  }
  expect(await startFollower(sample, { keepPointsForMs: DAY }, 9 * DAY).read()).toMatchObject({
    keepMs: DAY,
  });
});

test('more old restore points than the default keeps are all kept if no number is stored', async () => {
  const sample = new SampleArchive();
  for (let at = 1; at <= 110; at += 1) await sample.addBase(at, { isPoint: true });
  const follower = startFollower(sample, { keepPointsForMs: DAY }, 9 * DAY);
  expect(await follower.read()).toMatchObject({ keep: Infinity, keepMs: DAY });
});

test('a restored cluster inherits the retention, and changes only its own', async () => {
  const first = await SampleArchive.filled();
  await startFollower(first, { keepPointsForMs: 30 * DAY }).read();
  const second = await addBranch(first.repository, { fingerprint: 8n, replaces: 7n, restoredAt: 120 });
  expect(await startFollower(second, {}).read()).toEqual({
    keepMs: 30 * DAY,
    keep: 100,
    clusters: ['8', '7'],
  });
  await startFollower(second, { keepPointsForMs: DAY }).read();
  expect(await startFollower(first, {}).read()).toMatchObject({ keepMs: 30 * DAY });
});

test('a cluster that was restored with read-only keys inherits the retention before its first base', async () => {
  const first = await SampleArchive.filled();
  await startFollower(first, { keepPointsForMs: 30 * DAY }).read();
  const partitionSnapshots = new MemoryRepository();
  await writeUnlisted(partitionSnapshots, 8n, []);
  await addBranch(
    partitionSnapshots,
    { fingerprint: 8n, replaces: 7n, restoredAt: 120 },
    { isBackedUp: false },
  );
  const { repository } = first;
  const deps = { repository, backups: first.sets(), partitionSnapshots, clock: { now: () => 200 } };
  const retention = new FollowerRetention({ ...deps, reporter: silentReporter }, {});
  expect(await retention.read('8')).toMatchObject({ keepMs: 30 * DAY });
});

test('a damaged retention keeps everything, and a running follower stores it again', async () => {
  const sample = await SampleArchive.filled();
  await startFollower(sample, { keepPointsForMs: 30 * DAY }).read();
  const running = startFollower(sample, {});
  await running.read();
  const [key = ''] = await listRetentionKeys(sample.repository, '7');
  await sample.repository.put(key, Buffer.from('{'));
  expect(await startFollower(sample, {}).read()).toMatchObject({ keepMs: Infinity, keep: Infinity });
  await running.read();
  expect(await startFollower(sample, {}).read()).toMatchObject({ keepMs: 30 * DAY });
});

test('concurrent changes of different limits are both stored', async () => {
  const { repository } = new SampleArchive();
  const changes = [{ keepPoints: 5 }, { keepSnapshots: 7 }, { keepPointsForMs: 9 }];
  await Promise.all(
    changes.map((change) => updateRetention(repository, ['7'], (own) => ({ ...own, ...change }))),
  );
  expect(await readRetention(repository, ['7'])).toEqual({ policy: Object.assign({}, ...changes) });
});
