import { expect, test } from 'vitest';
import { DrError } from '../../../../src/core/errors.ts';
import {
  findBranches,
  recordChunkDamage,
  verifyBranch,
} from '../../../../src/engines/restate/backup/branches.ts';
import { requireBackups } from '../../../../src/engines/restate/connection.ts';
import { chooseHistory } from '../../../../src/engines/restate/moments/lineage/replacement.ts';
import { CutFinder } from '../../../../src/engines/restate/standby/cutFinder.ts';
import { previewPromotion } from '../../../../src/engines/restate/standby/observe.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import { Bases } from '../../../../src/repository/restate/bases/bases.ts';
import { HistoryTail } from '../../../../src/repository/restate/records/historyTail.ts';
import { RecordArchive } from '../../../../src/repository/restate/records/recordArchive.ts';
import { verifyArchive } from '../../../../src/repository/restate/records/verify.ts';
import { systemClock } from '../../../../src/system/machine.ts';
import { silentReporter } from '../../../../src/system/ports.ts';
import { restoreCluster } from '../../../simulation/restateArchive/disasters.ts';
import { checkRestore } from '../../../simulation/restateArchive/oracle.ts';
import { backUpOnce, createPoint, startFollower } from '../../../simulation/restateArchive/processes.ts';
import { pruneWithStaleKey, rotateKey } from '../../../simulation/restateArchive/staleKeys.ts';
import { HOUR_MS, World } from '../../../simulation/restateArchive/world.ts';
import { keysWith } from '../../../support/restateRecords.ts';

/** Finds a world with snapshots, whose nodes have exact clocks. */
function createWorld(): World {
  for (let seed = 1; ; seed += 1) {
    const world = new World(seed);
    const { nodeSkews, line } = world.truth;
    if (world.hasSnapshots && line.logs.length > 1 && !nodeSkews.some(Boolean)) return world;
  }
}

async function pass(world: World, ...steps: number[]): Promise<void> {
  for (const ms of steps) await world.pass(ms);
}

async function work(world: World): Promise<void> {
  for (let count = 0; count < 10; count += 1) world.truth.work();
  world.truth.deliverAll();
  await pass(world, 800, 6_000);
}

async function follow(world: World) {
  const follower = startFollower(world, world.spawn(0));
  await pass(world, 0, 800, 800, 800);
  await work(world);
  return follower;
}

const countRecords = ({ truth }: World): number => truth.line.logs.flatMap(({ records }) => records).length;

/** `latest` must be refused, and the moment that the refusal names must restore. Returns the refusal. */
async function expectExplicitTime(world: World, view?): Promise<DrError> {
  const refusal = await checkRestore(world, { at: Infinity, view });
  expect(refusal).toBeInstanceOf(DrError);
  const named = await checkRestore(world, { at: refusal.context.latestRestorable, view });
  expect(named).not.toBeInstanceOf(DrError);
  return refusal;
}

async function expectAllRestored(world: World): Promise<void> {
  const restored = await checkRestore(world, { at: Infinity });
  expect(restored.logs?.flat().length ?? restored.message).toBe(countRecords(world));
}

test.each(['signing key', 'identity'])(
  '`latest` is refused with the %s from before a rotation',
  async (kind) => {
    const world = createWorld();
    await follow(world);
    const view = await rotateKey(world, kind);
    expect(await checkRestore(world, { at: Infinity, view })).not.toBeInstanceOf(DrError);
    await work(world);
    expect((await expectExplicitTime(world, view)).message).toContain('/batches/');
    const request = { at: world.time.now, nearestProven: true, view };
    expect(await checkRestore(world, request)).toBeInstanceOf(DrError);
  },
);

test('`latest` is refused if the newest batches are damaged', async () => {
  const world = createWorld();
  await follow(world);
  const before = await keysWith(world.repository, '/batches/');
  await work(world);
  for (const key of await keysWith(world.repository, '/batches/'))
    if (!before.includes(key)) await world.repository.put(key, Buffer.from('damaged'));
  await expectExplicitTime(world);
});

test('`latest` is refused if a base shows that the newest records were deleted', async () => {
  const world = createWorld();
  await follow(world);
  const before = await keysWith(world.repository, 'restate-records/');
  await work(world);
  await pass(world, HOUR_MS, 800, 800, 800);
  for (const key of await keysWith(world.repository, 'restate-records/'))
    if (!before.includes(key)) await world.repository.delete(key);
  expect((await expectExplicitTime(world)).message).toContain('/bases/');
});

test.each(['signing key', 'identity'])(
  'a standby with a stale %s does not take its cut for the end',
  async (kind) => {
    const world = createWorld();
    await follow(world);
    const view = await rotateKey(world, kind);
    const { fingerprint } = world.truth.line;
    const archive = new RecordArchive(view, fingerprint);
    const bases = new Bases(view, fingerprint);
    const { base } = await bases.read((await bases.list())[0]);
    const { cut } = await CutFinder.fromBase(await HistoryTail.open(archive, 1), base).advance();
    const state = { phase: 'following', cut, source: { fingerprint: String(fingerprint), history: 1 } };
    const standby = { ...world.spawn(0, false, view).connection, cluster: { registers: new Map() } };
    const listObstacles = async () => (await previewPromotion(standby, { state, archive: {} })).obstacles;
    expect(await listObstacles()).toEqual([]);
    await work(world);
    expect(await listObstacles()).toEqual([expect.stringContaining('/batches/')]);
  },
);

/** Restores the cluster, and archives some work of the new one. Returns the connection of the old one. */
async function replaceCluster(world: World, beforeRestore = async () => {}, clockErrorMs = 0) {
  (await follow(world)).callsLeft = -1;
  const { connection } = world.spawn(0);
  await beforeRestore();
  world.drawClockError = () => clockErrorMs;
  while ((await restoreCluster(world)) === undefined);
  await follow(world);
  return connection;
}

test('`latest` does not fall back to a replaced cluster if the bases of the current one are gone', async () => {
  const world = createWorld();
  await replaceCluster(world);
  for (const key of await keysWith(world.repository, `/${world.truth.line.fingerprint}/bases/`))
    await world.repository.delete(key);
  expect((await expectExplicitTime(world)).message).toContain('no usable base');
});

test('`latest` is refused if a stale key hides the cluster that has replaced the configured one', async () => {
  const world = createWorld();
  let view: Repository | undefined;
  const { fingerprint } = await replaceCluster(world, async () => {
    view = await rotateKey(world, 'signing key');
  });
  world.truth.line.fingerprint = fingerprint;
  expect(await checkRestore(world, { at: Infinity, view })).toMatchObject({
    message: expect.stringContaining('origin.json'),
  });
});

test('damage in a cluster whose origin is dated too early does not block the moments of the replaced one', async () => {
  const world = createWorld();
  let at = 0;
  const noteTime = async () => {
    at = world.time.now - 6_000;
  };
  await replaceCluster(world, noteTime, -HOUR_MS);
  const batches = await keysWith(world.repository, `/${world.truth.line.fingerprint}/0000000001/batches/`);
  await world.repository.put(batches.at(-1), Buffer.from('damaged'));
  expect(await checkRestore(world, { at })).toMatchObject({ selection: { at } });
});

test('a cluster with later data and a damaged origin competes with the configured one', async () => {
  const world = createWorld();
  const connection = await replaceCluster(world);
  const { fingerprint } = world.truth.line;
  const findOthers = async () => (await chooseHistory(connection, { wanted: 'latest' })).otherCandidates;
  await expect(findOthers()).rejects.toThrow('latest is ambiguous');
  await world.repository.put(`restate-bases/${fingerprint}/origin.json`, Buffer.from('damaged'));
  expect(await findOthers()).toMatchObject([{ fingerprint: String(fingerprint) }]);
});

test('a prune with a stale key does not delete the chunks that an untrusted base shares', async () => {
  const world = createWorld();
  const follower = await follow(world);
  await pass(world, HOUR_MS, 800, 800, 800);
  const view = await rotateKey(world, 'signing key');
  // The idle partitions keep their snapshots, and the follower prunes the bases that the stale key trusts.
  for (let hours = 0; hours < 6; hours += 1) await pass(world, HOUR_MS, 800, 800, 800);
  follower.callsLeft = -1;
  world.repository.storedAt = async () => 0;
  expect(await pruneWithStaleKey(world, view)).toMatch(/^0 deleted.*trusted key/);
  await expectAllRestored(world);
});

/** Damages objects in a store that keeps returning the first version, and runs `backups verify`. */
async function rotUnderLock(world: World, keys: readonly string[]): Promise<void> {
  const { repository, truth } = world;
  expect(keys).not.toEqual([]);
  for (const key of keys) await repository.put(key, Buffer.from('rotten'));
  repository.put = async (key, bytes) => void (await repository.putIfAbsent(key, bytes));
  const deps = requireBackups(world.spawn(0).connection);
  const [branch] = await findBranches(deps, truth.line.fingerprint);
  await recordChunkDamage(
    deps,
    await verifyBranch(deps.backups, branch, { reporter: silentReporter, clock: systemClock }),
  );
}

test('a rotten chunk of a snapshot that cannot be overwritten does not stop the backups', async () => {
  const world = createWorld();
  await work(world);
  await backUpOnce(world, world.spawn(0));
  await rotUnderLock(world, await keysWith(world.repository, '/chunks/'));
  expect(await backUpOnce(world, world.spawn(0))).toMatch(/done$/);
  await expectAllRestored(world);
});

test('rotten records that cannot be overwritten are archived again under other names', async () => {
  const world = createWorld();
  const follower = await follow(world);
  await pass(world, 400_000, 800, 800);
  follower.callsLeft = -1;
  const archive = new RecordArchive(world.repository, world.truth.line.fingerprint);
  const [{ from, until }] = (await verifyArchive(archive, true)).restorable;
  await rotUnderLock(world, (await keysWith(world.repository, '/logs/0/')).slice(-1));
  expect(await backUpOnce(world, world.spawn(0))).toMatch(/done$/);
  const [range] = (await verifyArchive(archive, true)).restorable;
  expect([range.from, range.until >= until]).toEqual([from, true]);
  await expectAllRestored(world);
});

test('rotten records of a restore point that cannot be overwritten do not prevent the next point', async () => {
  const world = createWorld();
  await backUpOnce(world, world.spawn(0));
  await work(world);
  await createPoint(world, world.spawn(0));
  const bases = new Bases(world.repository, world.truth.line.fingerprint);
  const { base } = await bases.read((await bases.list()).at(-1));
  const chunks = base.logs.flatMap(({ records }) => records).filter(({ from, to }) => to - from > 1n);
  await rotUnderLock(
    world,
    chunks.map(({ digest }) => bases.chunkKey(digest)),
  );
  expect(await createPoint(world, world.spawn(0))).toMatch(/done$/);
  await expectAllRestored(world);
});
