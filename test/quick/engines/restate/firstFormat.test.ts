import { expect, test } from 'vitest';
import { DrError } from '../../../../src/core/errors.ts';
import { describeArchive } from '../../../../src/engines/restate/archive/summary.ts';
import { applyArchivePrune, planArchivePrune } from '../../../../src/repository/restate/records/prune.ts';
import { RecordArchive } from '../../../../src/repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../../../src/repository/restate/records/verify.ts';
import { rewriteInFirstFormat } from '../../../simulation/restateArchive/firstFormat.ts';
import { checkRestore } from '../../../simulation/restateArchive/oracle.ts';
import { backUpOnce, startFollower } from '../../../simulation/restateArchive/processes.ts';
import { copyLine } from '../../../simulation/restateArchive/truth.ts';
import { HOUR_MS, World } from '../../../simulation/restateArchive/world.ts';

/** Finds a world with snapshots, whose nodes have exact clocks. */
function createWorld(): World {
  for (let seed = 1; ; seed += 1) {
    const world = new World(seed);
    const { nodeSkews, line } = world.truth;
    if (world.hasSnapshots && line.logs.length > 1 && !nodeSkews.some(Boolean)) return world;
  }
}

const openArchive = ({ repository, truth }: World) => new RecordArchive(repository, truth.line.fingerprint);

/**
 * Takes a base of an idle cluster, which keeps its old snapshots. One record arrives after the snapshots and
 * before the base's end. Returns the time of that record.
 */
async function takeBaseAsWorkResumes(world: World): Promise<number> {
  const process = world.spawn(0, true);
  const { cluster } = process.connection;
  const { findTail } = cluster;
  let resumedAt: number | undefined;
  cluster.findTail = (logId) => {
    if (resumedAt === undefined) world.truth.append(0, { kind: 'end', invocation: 'resumed' });
    resumedAt ??= world.time.now;
    return findTail(logId);
  };
  expect(await backUpOnce(world, process)).toMatch(/done$/);
  return resumedAt ?? 0;
}

test('a base with old snapshots is listed from the first moment that it can restore', async () => {
  const world = createWorld();
  for (const logId of world.truth.line.logs.keys()) await world.cluster.snapshot(logId);
  await world.pass(HOUR_MS);
  const from = await takeBaseAsWorkResumes(world);
  await rewriteInFirstFormat(world.repository);
  expect(await checkRestore(world, { at: from - 1 })).toBeInstanceOf(DrError);
  expect(await checkRestore(world, { at: from })).not.toBeInstanceOf(DrError);
  const archive = openArchive(world);
  expect((await describeArchive(archive))?.restorable).toMatchObject([{ from }]);
  expect((await verifyArchive(archive, true)).restorable).toMatchObject([{ from }]);
});

test('a base with old snapshots does not replace an older base for the moments before its records', async () => {
  const world = createWorld();
  expect(await backUpOnce(world, world.spawn(0, true))).toMatch(/done$/);
  await world.pass(HOUR_MS);
  const keepFrom = world.time.now;
  await world.pass(48 * HOUR_MS);
  await takeBaseAsWorkResumes(world);
  await rewriteInFirstFormat(world.repository);
  const archive = openArchive(world);
  const before = (await describeArchive(archive))?.restorable;
  await applyArchivePrune(archive, await planArchivePrune(archive, { keepFrom, now: world.time.now }));
  expect(await checkRestore(world, { at: keepFrom })).not.toBeInstanceOf(DrError);
  expect((await describeArchive(archive))?.restorable).toEqual(before);
});

test('the plan names a snapshot from before a rollback, which the first format did not compare with its log', async () => {
  const world = createWorld();
  const { truth, cluster } = world;
  const image = copyLine(truth.line);
  for (const invocation of ['a', 'b']) truth.append(0, { kind: 'end', invocation });
  await cluster.snapshot(0);
  world.time.now += 20_000;
  truth.begin(image);
  // With a clock that is behind, the follower takes every snapshot for a new one, and checks none.
  const follower = startFollower(world, world.spawn(-HOUR_MS, true));
  for (const ms of [0, 800, 800, 800]) await world.pass(ms);
  truth.append(1, { kind: 'end', invocation: 'c' });
  const at = world.time.now;
  for (const invocation of ['d', 'e']) truth.append(0, { kind: 'end', invocation });
  await world.pass(800);
  follower.callsLeft = -1;
  await rewriteInFirstFormat(world.repository);
  for (const moment of [at, Infinity]) await checkRestore(world, { at: moment });
  expect(world.counts.get('excused: stale snapshot')).toBe(2);
});
