import { expect, test } from 'vitest';
import { DrError } from '../../../../src/core/errors.ts';
import { mergeProgress } from '../../../../src/core/restate/restore/history.ts';
import { archiveNow } from '../../../../src/engines/restate/archive/archiveNow.ts';
import { RollbackGuard } from '../../../../src/engines/restate/archive/rollbacks.ts';
import { describeArchive } from '../../../../src/engines/restate/archive/summary.ts';
import { ClusterClock } from '../../../../src/engines/restate/client/clusterClock.ts';
import { requireBackups } from '../../../../src/engines/restate/connection.ts';
import { selectTime } from '../../../../src/engines/restate/moments/select.ts';
import { applyArchivePrune, planArchivePrune } from '../../../../src/repository/restate/records/prune.ts';
import { RecordArchive } from '../../../../src/repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../../../src/repository/restate/records/verify.ts';
import { assumesBaseInForce, assumesNoRollback } from '../../../simulation/restateArchive/assumptions.ts';
import { rewriteInFirstFormat } from '../../../simulation/restateArchive/firstFormat.ts';
import { checkRestore } from '../../../simulation/restateArchive/oracle.ts';
import { backUpOnce, createPoint, startFollower } from '../../../simulation/restateArchive/processes.ts';
import { MachineClock, TrueTime } from '../../../simulation/restateArchive/time.ts';
import { copyLine, last } from '../../../simulation/restateArchive/truth.ts';
import { HOUR_MS, World } from '../../../simulation/restateArchive/world.ts';
import { keysWith } from '../../../support/restateRecords.ts';

/** Finds a world with or without snapshots, whose nodes have exact clocks. */
function createWorld({ hasSnapshots = true } = {}): World {
  for (let seed = 1; ; seed += 1) {
    const world = new World(seed);
    const { nodeSkews, line } = world.truth;
    if (world.hasSnapshots === hasSnapshots && line.logs.length > 1 && !nodeSkews.some(Boolean)) return world;
  }
}

async function pass(world: World, ...steps: number[]): Promise<void> {
  for (const ms of steps) await world.pass(ms);
}

/** Returns a moment after the work, at which no message is in flight. */
async function work(world: World): Promise<number> {
  for (let count = 0; count < 10; count += 1) world.truth.work();
  world.truth.deliverAll();
  const moment = world.time.now;
  await pass(world, 800, 6_000);
  return moment;
}

async function follow(world: World, aheadMs = 0, trustsOwnClock = false) {
  const follower = startFollower(world, world.spawn(aheadMs, trustsOwnClock));
  await pass(world, 0, 800, 800, 800);
  return follower;
}

async function countRestored(world: World, at: number): Promise<number | DrError> {
  const restored = await checkRestore(world, { at });
  return restored instanceof DrError ? restored : restored.logs.flat().length;
}

const countRecords = ({ truth }: World): number => truth.line.logs.flatMap(({ records }) => records).length;
const listAlarms = ({ follower }: Awaited<ReturnType<typeof follow>>) =>
  follower.status().alarms.map(({ kind }) => kind);

test('the time of the cluster is the median of the nodes that answer, and ignores jumps of our clock', async () => {
  const time = new TrueTime();
  const own = new MachineClock(time, 0);
  const offsets: Record<string, number> = { behind: -HOUR_MS, right: 0, ahead: HOUR_MS };
  const readTime = (address: string): Promise<number> =>
    address === 'frozen' ? new Promise(() => {}) : Promise.resolve(time.now + (offsets[address] ?? 0));
  const clock = new ClusterClock({ clock: own, cluster: { readTime, observe: async () => [] } });
  await expect(clock.read()).rejects.toThrow('no node with the admin role answers');
  const [began, reading] = [time.now, clock.read(['frozen', ...Object.keys(offsets)])];
  for (const ms of [0, 200]) await time.pass(ms);
  expect(await reading).toBe(began);
  own.aheadMs = 60_000;
  expect([clock.now(), clock.skewMs]).toEqual([time.now, 60_000]);
});

test('the end of a later clock epoch replaces an end in the future', () => {
  const [former, first] = [
    { completeUntil: 900, logs: [] },
    { completeUntil: 500, clockEpoch: 1, logs: [] },
  ];
  const merged = { completeUntil: 100, clockEpoch: 2, formerUntil: 900, logs: [] };
  const second = { completeUntil: 100, clockEpoch: 2, logs: [] };
  expect([former, first, second].reduce(mergeProgress)).toEqual(merged);
  expect([second, first, former].reduce(mergeProgress)).toEqual(merged);
});

test.each([-60_000, 60_000])(
  'an archive of the first format without snapshots is restored by its records, if its clock was %i ms ahead',
  async (aheadMs) => {
    const world = createWorld({ hasSnapshots: false });
    const beforeBase = await work(world);
    await work(world);
    const follower = await follow(world, aheadMs, true);
    const moment = await work(world);
    const count = countRecords(world);
    await work(world);
    follower.callsLeft = -1;
    await rewriteInFirstFormat(world.repository);
    expect(await countRestored(world, beforeBase)).toBeInstanceOf(DrError);
    expect(await countRestored(world, moment)).toBe(count);
    const { connection } = world.spawn(0);
    const { selection } = await selectTime(connection, Infinity, {});
    expect(selection.logs.map(({ end }) => Number(end) - 1)).toEqual(
      world.truth.line.logs.map(({ records }) => records.length),
    );
    // Nothing shows that the clock was ahead, so the plan must not present the idle time as a fact.
    expect(selection.assumesIdleFrom !== undefined).toBe(aheadMs > 0);
  },
);

test('a moment is refused if an invocation is pinned to a deployment that the repository does not have', async () => {
  const world = createWorld();
  const { truth } = world;
  await follow(world);
  const before = await work(world);
  truth.append(0, { kind: 'pin', invocation: 'early', deployment: 'dp_new' });
  const pinnedAt = world.time.now;
  await pass(world, 800, 6_000);
  expect(await checkRestore(world, { at: pinnedAt })).toMatchObject({
    message: expect.stringContaining('the deployment dp_new, which the repository does not have'),
  });
  expect(await countRestored(world, before)).toBe(countRecords(world) - 1);
  truth.line.schemas.push({ version: 2, deployments: ['dp_0', 'dp_new'], at: pinnedAt });
  truth.announce(0);
  await pass(world, 800);
  expect(await checkRestore(world, { at: pinnedAt })).toMatchObject({ schemaVersion: 2 });
});

test('a rollback raises an alarm for 15 minutes, and both lines of history stay restorable', async () => {
  const world = createWorld();
  const follower = await follow(world);
  const image = copyLine(world.truth.line);
  const lost = await work(world);
  const count = countRecords(world);
  world.time.now += 20_000;
  world.truth.begin(image);
  await work(world);
  await pass(world, 6_000, 800, 800);
  expect([listAlarms(follower), follower.follower.status().isBackedUp]).toEqual([['rolledBack'], true]);
  const report = await describeArchive(new RecordArchive(world.repository, world.truth.line.fingerprint));
  expect(last(report?.histories ?? []).rolledBack).toContain('0');
  expect(await countRestored(world, lost)).toBe(count);
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
  await pass(world, 16 * 60_000, 800);
  expect(listAlarms(follower)).toEqual([]);
});

test('a follower that cannot read a log does not delete the records that another writer has archived', async () => {
  const world = createWorld();
  const follower = await follow(world);
  const { records } = follower.connection.cluster;
  const { askSequencer } = records;
  records.askSequencer = async (address, logletId) => {
    const state = await askSequencer(address, logletId);
    return state && { ...state, sealed: true };
  };
  await work(world);
  expect(await backUpOnce(world, world.spawn(0))).toMatch(/done$/);
  const count = countRecords(world);
  await pass(world, 400_000, 400_000, 400_000, 400_000);
  expect((await keysWith(world.repository, '/checkpoints/')).length).toBeGreaterThan(1);
  expect(await countRestored(world, Infinity)).toBe(count);
});

test('a follower does not continue a history whose last records only another writer had archived before a rollback', async () => {
  const world = createWorld();
  await follow(world);
  const image = copyLine(world.truth.line);
  world.truth.append(0, { kind: 'end', invocation: 'lost' });
  // No time passes, so the first follower has no round in which it could archive that record.
  const other = startFollower(world, world.spawn(0));
  await world.pass(0);
  other.callsLeft = -1;
  world.time.now += 20_000;
  world.truth.begin(image);
  await work(world);
  await pass(world, 6_000, 800, 800);
  expect(world.counts.get('history: diverged')).toBe(1);
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
});

test('a follower does not continue its history after a rollback if another writer has begun a later one', async () => {
  const world = createWorld();
  const { truth, cluster } = world;
  await follow(world);
  const image = copyLine(truth.line);
  truth.append(0, { kind: 'end', invocation: 'trimmed' });
  truth.append(1, { kind: 'end', invocation: 'lost' });
  const lostAt = world.time.now;
  truth.trim(0, (await cluster.snapshot(0)) + 1);
  // The first follower has no round before the rollback, so only the second one sees the gap and the records.
  const other = startFollower(world, world.spawn(0));
  await world.pass(0);
  other.callsLeft = -1;
  expect(world.counts.get('history: gap')).toBe(1);
  world.time.now += 20_000;
  truth.begin(image);
  // Restate replaces the snapshot of the lost line only when the log has passed it.
  for (const invocation of ['a', 'b']) truth.append(0, { kind: 'end', invocation });
  await work(world);
  const report = await describeArchive(new RecordArchive(world.repository, truth.line.fingerprint));
  expect(report?.histories[0]?.completeUntil).toBeLessThan(lostAt);
  expect(await countRestored(world, lostAt + 1)).toBeInstanceOf(DrError);
  await pass(world, 6_000, 800, 800);
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
});

/** Takes a restore point while no follower runs, and rolls the cluster back to the end of the archive. */
async function loseRecordsOfPoint(world: World): Promise<void> {
  const { truth } = world;
  const image = copyLine(truth.line);
  truth.append(0, { kind: 'end', invocation: 'lost' });
  expect(await createPoint(world, world.spawn(0))).toMatch(/done$/);
  world.time.now += 20_000;
  truth.begin(image);
  for (const invocation of ['a', 'b']) truth.append(0, { kind: 'end', invocation });
}

test('a restore point whose records a rollback has lost is not taken for a base of the archive', async () => {
  const world = createWorld();
  const archiveRecords = async () =>
    await archiveNow({ ...requireBackups(world.spawn(0).connection), notBefore: world.time.now });
  await archiveRecords();
  await loseRecordsOfPoint(world);
  const { archive } = await archiveRecords();
  expect(await countRestored(world, world.time.now)).toBeInstanceOf(DrError);
  expect((await describeArchive(archive))?.restorable).toEqual([]);
  expect((await verifyArchive(archive, true)).restorable).toEqual([]);
  await follow(world);
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
});

test('a prune keeps the base before a restore point whose records a rollback has lost', async () => {
  const world = createWorld();
  (await follow(world)).callsLeft = -1;
  await loseRecordsOfPoint(world);
  const { archive } = await archiveNow(requireBackups(world.spawn(0).connection));
  const { now } = world.time;
  await applyArchivePrune(archive, await planArchivePrune(archive, { keepFrom: now, now }));
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
});

test('a rollback while a base waits for the archive is noticed, and a new segment is not taken for one', async () => {
  const world = createWorld();
  const { truth } = world;
  const image = copyLine(truth.line);
  truth.append(0, { kind: 'end', invocation: 'lost' });
  const guard = new RollbackGuard(requireBackups(world.spawn(0).connection));
  const end = BigInt(truth.log(0).records.length + 1);
  const logs = [{ logId: 0, from: end, settled: end, end }];
  expect(await guard.keepsEnds(logs, async () => truth.extend(0))).toBe(true);
  const rollBack = async (): Promise<void> => {
    truth.begin(image);
    truth.append(0, { kind: 'end', invocation: 'other' });
  };
  expect(await guard.keepsEnds(logs, rollBack)).toBe(false);
});

test('a base does not use the snapshot that Restate keeps from before a rollback', async () => {
  const world = createWorld();
  const { truth, cluster } = world;
  const image = copyLine(truth.line);
  for (const invocation of ['a', 'b']) truth.append(0, { kind: 'end', invocation });
  await cluster.snapshot(0);
  world.time.now += 20_000;
  truth.begin(image);
  // The log first ends before the snapshot, and then has another record at the snapshot's LSN.
  for (const invocation of ['c', 'd']) {
    truth.append(0, { kind: 'end', invocation });
    expect(await backUpOnce(world, world.spawn(0))).toContain('the log went back in time');
  }
  truth.append(0, { kind: 'end', invocation: 'e' });
  expect(await backUpOnce(world, world.spawn(0))).toMatch(/done$/);
  expect(await countRestored(world, Infinity)).toBe(countRecords(world));
});

test('a moment after a damaged batch is refused although the newest batch is intact', async () => {
  const world = createWorld();
  await follow(world);
  const before = await keysWith(world.repository, '/batches/');
  const moment = await work(world);
  const [key = ''] = (await keysWith(world.repository, '/batches/')).filter((one) => !before.includes(one));
  await pass(world, 6_000);
  await world.repository.put(key, Buffer.from('damaged'));
  expect(await countRestored(world, moment)).toBeInstanceOf(DrError);
});

test.each(['a follower', 'a single backup'])(
  'the range of a skewed archive of the first format keeps its end when %s extends it while a log is stalled',
  async (writer) => {
    const world = createWorld();
    const { truth, cluster } = world;
    const former = await follow(world, -2 * HOUR_MS, true);
    await work(world);
    truth.append(0, { kind: 'end', invocation: 'last' });
    const end = world.time.now;
    await pass(world, 800);
    former.callsLeft = -1;
    await rewriteInFirstFormat(world.repository);
    const findEnd = async () =>
      (await describeArchive(new RecordArchive(world.repository, truth.line.fingerprint)))?.restorable.at(-1)
        ?.until;
    expect(await findEnd()).toBe(end);
    cluster.stalled = 1;
    truth.append(1, { kind: 'end', invocation: 'unreadable' });
    truth.append(0, { kind: 'end', invocation: 'archived' });
    await (writer === 'a follower' ? follow(world) : backUpOnce(world, world.spawn(0)));
    expect(await findEnd()).toBe(end);
    // The end also survives a checkpoint.
    await pass(world, 400_000, 400_000, 800);
    expect(await findEnd()).toBe(end);
    expect(await countRestored(world, end)).toBe(countRecords(world) - 2);
  },
);

/**
 * Leaves one base of the first format. It has the snapshots of the returned moment, and a later deployment.
 */
async function deployWhileIdle(world: World, { isDated }: { isDated: boolean }): Promise<number> {
  const { truth, cluster, time } = world;
  for (const logId of truth.line.logs.keys()) await cluster.snapshot(logId);
  const moment = time.now + 5_000;
  await pass(world, 10_000);
  const schema = { version: 2, deployments: ['dp_0', 'dp_new'], at: time.now };
  truth.line.schemas.push({ ...schema, ...(isDated && { registeredAt: time.now }) });
  (await follow(world, 0, true)).callsLeft = -1;
  await rewriteInFirstFormat(world.repository);
  // The archive's next follower extends its range beyond the idle time.
  await follow(world);
  return moment;
}

test('a base of the first format is not used for a moment before Restate’s date of its deployment', async () => {
  const world = createWorld();
  const moment = await deployWhileIdle(world, { isDated: true });
  expect(await checkRestore(world, { at: moment })).toBeInstanceOf(DrError);
  expect(await checkRestore(world, { at: Infinity })).toMatchObject({ schemaVersion: 2 });
});

test('the plan states its assumption if only the corrected time of a base dates the deployments', async () => {
  const world = createWorld();
  const moment = await deployWhileIdle(world, { isDated: false });
  expect(await checkRestore(world, { at: moment })).toMatchObject({ schemaVersion: 2 });
  const { connection } = world.spawn(0);
  expect(assumesBaseInForce((await selectTime(connection, moment, {})).selection)).toBe(true);
  expect(assumesBaseInForce((await selectTime(connection, Infinity, {})).selection)).toBe(false);
});

/** Leaves a snapshot of log 0 that has a lost record, and gives its LSN to another record. */
async function replaceSnapshottedRecord(world: World): Promise<number> {
  const { truth, cluster } = world;
  const image = copyLine(truth.line);
  truth.append(0, { kind: 'end', invocation: 'lost' });
  const lsn = await cluster.snapshot(0);
  world.time.now += 20_000;
  truth.begin(image);
  truth.append(0, { kind: 'end', invocation: 'other' });
  return lsn;
}

test('the plan names a snapshot that could not be compared with its trimmed log', async () => {
  const world = createWorld();
  world.truth.trim(0, (await replaceSnapshottedRecord(world)) + 1);
  expect(await createPoint(world, world.spawn(0))).toMatch(/done$/);
  await checkRestore(world, { at: Infinity });
  expect(world.counts.get('excused: stale snapshot')).toBe(1);
  const { selection } = await selectTime(world.spawn(0).connection, Infinity, {});
  expect([0, 1].map((logId) => assumesNoRollback(selection, logId))).toEqual([true, false]);
});

test('a base rejects a snapshot from before a rollback by the archived copy of its trimmed record', async () => {
  const world = createWorld();
  const lsn = await replaceSnapshottedRecord(world);
  (await follow(world)).callsLeft = -1;
  world.truth.trim(0, lsn + 1);
  expect(await createPoint(world, world.spawn(0))).toContain('the log went back in time');
});

test('a time in a gap of the archive is refused, unless the plan says how much earlier its moment is', async () => {
  const world = createWorld();
  const follower = await follow(world);
  await work(world);
  follower.callsLeft = -1;
  await pass(world, HOUR_MS);
  const at = world.time.now;
  expect(await checkRestore(world, { at })).toBeInstanceOf(DrError);
  const { selection } = await selectTime(world.spawn(0).connection, at, { nearestProven: true });
  expect(selection.warnings).toEqual([
    expect.stringMatching(/1 h 0 min before the requested time.+no moment/),
  ]);
});
