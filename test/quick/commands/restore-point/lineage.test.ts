import { expect, test } from 'vitest';
import { observeAndPlanPoint } from '../../../../src/commands/restore/native/point/observe.ts';
import { restorePointKind } from '../../../../src/commands/restore/native/point/plan.ts';
import { UnknownVersion } from '../../../../src/core/errors.ts';
import { clusterId } from '../../../../src/core/ids.ts';
import { DAY_MS } from '../../../../src/core/quantities.ts';
import { FollowerRetention } from '../../../../src/engines/clusters/retention.ts';
import { listClusters } from '../../../../src/engines/clusters/storedClusters.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { applySourcesPrune, planSourcesPrune } from '../../../../src/engines/native/backup/pruneReplaced.ts';
import { findPointToRestore } from '../../../../src/engines/native/restore/choosePoint.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { createObject } from '../../../../src/repository/documents.ts';
import { allDataPrefix, objectOfKey } from '../../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { listRecords } from '../../../../src/repository/native/lineage/origins.ts';
import { encodeDocument, withDigest } from '../../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import { SetBackups } from '../../../../src/repository/restate/registerSets.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { LOG, payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { operationsOn } from '../../../support/recovery.ts';
import { newJournal } from '../../../support/repairs.ts';

const idOf = (number: number) => clusterId(`00000000-0000-4000-8000-0000000000c${number}`);

function open(world: TestCluster) {
  const { repository, clusterId, clock, random } = world;
  const writtenBy = 'a test';
  const archive = new LogArchive({ repository, clusterId });
  const snapshots = new Snapshots({ repository, clusterId, clock, random, writtenBy });
  const cluster = { ...operationsOn(world), clusterId, archive, snapshots };
  return { cluster, archive, points: new RestorePoints(repository), writtenBy };
}

async function takePoint(world: TestCluster, entry: string) {
  await world.client().append(payloads(entry));
  await open(world).cluster.snapshots.saveConfig(`cluster: {name: test, id: ${world.clusterId}}`);
  return (await createNativePoint(open(world))).point;
}

async function backUp(world: TestCluster, entry: string): Promise<void> {
  await world.client().append(payloads(entry));
  await backupData(open(world), [LOG]);
}

/** A configuration with a new id is asked about a recent replacement. This answers with the newest cluster. */
function withNewest<T>(use: (from?: string) => Promise<T>): Promise<T> {
  return use().catch((error) => use(error.histories.at(-1).clusterId));
}

/** Restores `latest` into a new cluster. */
async function restore({ repository }: TestCluster, number: number): Promise<TestCluster> {
  const world = await TestCluster.empty({ clusterId: idOf(number), seed: number, repository });
  const { cluster, points } = open(world);
  const plan = await withNewest((from) =>
    observeAndPlanPoint(cluster, points, { wanted: 'latest', from, acceptLoss: new Set() }),
  );
  await restorePointKind.apply(plan, { cluster, journal: newJournal(cluster).journal });
  await cluster.snapshots.ensureSnapshot(await world.metaStore.get(LOG), { lower: async () => undefined });
  return world;
}

/** The first cluster's clock is ahead, so its point has the latest time of all. */
async function twoClusters() {
  const first = await TestCluster.start({ snapshots: 'best-effort' });
  await first.clock.sleep(DAY_MS);
  const point = await takePoint(first, 'first');
  return { first, point, second: await restore(first, 2) };
}

const find = (world: TestCluster, wanted = 'latest') =>
  findPointToRestore(open(world).points, wanted, idOf(9));

async function prune(world: TestCluster, keepFrom = Infinity) {
  const plans = await planSourcesPrune(open(world).cluster, { keepFrom });
  await applySourcesPrune(open(world).cluster, plans);
  return plans;
}

test('latest follows the replacements through repeated losses, whatever their clocks say', async () => {
  const { second } = await twoClusters();
  await takePoint(second, 'second');
  const third = await restore(second, 3);
  await takePoint(third, 'third');
  expect(await texts((await restore(third, 4)).client())).toEqual(['first', 'second', 'third']);
});

test('a restored cluster inherits the stored retention, and changes only its own', async () => {
  const follow = (world: TestCluster, options = {}) => {
    const { repository, clock, clusterId } = world;
    const { reporter } = open(world).cluster;
    return new FollowerRetention({ repository, clock, reporter }, options).read(clusterId);
  };
  const { first, second } = await twoClusters();
  await follow(first, { keepPointsForMs: 30 * DAY_MS });
  await takePoint(second, 'second');
  const third = await restore(second, 3);
  expect(await follow(third)).toMatchObject({ keepMs: 30 * DAY_MS, clusters: [idOf(3)] });

  await follow(first, { keepPointsForMs: 7 * DAY_MS });
  expect(await follow(third)).toMatchObject({ keepMs: 30 * DAY_MS });
  await follow(third, { keepPointsForMs: 2 * DAY_MS });
  expect(await follow(first)).toMatchObject({ keepMs: 7 * DAY_MS });
});

test('latest is refused if a replacement has later entries but no point, and an id lists them', async () => {
  const { second, point } = await twoClusters();
  await backupData(open(second), [LOG]);
  expect(await find(second)).toMatchObject({ point: { id: point.id }, leftBehind: [] });
  await backUp(second, 'second');
  await expect(find(second)).rejects.toMatchObject({ code: 'E_NOT_RESTORABLE' });
  expect((await find(second, point.id)).leftBehind).toEqual([
    { clusterId: idOf(2), logId: LOG, from: 1n, to: 2n },
  ]);
});

test('finds a replacement that an earlier release restored without recording it', async () => {
  const { second } = await twoClusters();
  await backUp(second, 'second');
  for (const key of await listOriginKeys(second)) await second.repository.delete(key);
  await expect(find(second)).rejects.toMatchObject({ code: 'E_NOT_RESTORABLE' });
});

async function listOriginKeys({ repository, clusterId }: TestCluster): Promise<string[]> {
  const records = await listRecords(repository, clusterId);
  return [`clusters/${clusterId}/origin.json`, ...records.map(({ key }) => key)];
}

async function rewriteOrigin(world: TestCluster, rewrite) {
  const { repository } = world;
  for (const key of await listOriginKeys(world)) {
    const document = JSON.parse(new TextDecoder().decode(await repository.get(key)));
    await repository.delete(key);
    await createObject(repository, key, encodeDocument(rewrite(document)));
  }
}

test.each([
  { schemaVersion: 2, added: {} },
  { schemaVersion: 1, added: { isCopy: true } },
])('an origin from a newer release stops a restore and a prune: %j', async ({ schemaVersion, added }) => {
  const { second } = await twoClusters();
  await takePoint(second, 'second');
  await rewriteOrigin(second, ({ digest: _, origin, ...document }) =>
    withDigest({ ...document, schemaVersion, origin: { ...origin, ...added } }),
  );
  await expect(find(second)).rejects.toThrow(UnknownVersion);
  await expect(prune(second)).rejects.toThrow(UnknownVersion);
});

test('a damaged origin does not stop a restore', async () => {
  const { second } = await twoClusters();
  const { id } = await takePoint(second, 'second');
  await rewriteOrigin(second, (document) => ({ ...document, garbage: true }));
  const found = await withNewest((from) =>
    findPointToRestore(open(second).points, 'latest', idOf(9), { from }),
  );
  expect(found).toMatchObject({ point: { id } });
});

test.each([takePoint, backUp])(
  'a copy neither replaces nor prunes a cluster that keeps running (%#)',
  async (work) => {
    const { first, second } = await twoClusters();
    await takePoint(second, 'in the copy');
    await work(first, 'still running');
    await expect(find(first)).rejects.toMatchObject({ code: 'E_USAGE' });
    expect(await prune(second)).toMatchObject([{ deleted: [] }]);
  },
);

test('init offers a replacement once it has saved its configuration', async () => {
  const { second } = await twoClusters();
  const backups = new SetBackups({ repository: second.repository, clock: second.clock, writtenBy: 'a test' });
  expect(await listClusters(backups)).toMatchObject([{ id: idOf(1) }]);
  await takePoint(second, 'second');
  expect(await listClusters(backups)).toMatchObject([{ id: idOf(1) }, { id: idOf(2) }]);
  expect(await listClusters(backups, idOf(1))).toMatchObject([
    { id: idOf(1), replacement: idOf(2) },
    { id: idOf(2) },
  ]);
});

test('a replaced cluster expires only after the retention, and once its replacement has an intact point', async () => {
  const { second, point } = await twoClusters();
  const { repository } = second;
  const listData = (number: number) => toArray(repository.list(allDataPrefix(idOf(number))));
  expect(await prune(second)).toMatchObject([{ deleted: [] }]);
  await takePoint(second, 'second');
  expect(await prune(second, point.at)).toMatchObject([{ deleted: [] }]);
  const [key] = await listData(2);
  const intact = await repository.get(key);
  await repository.put(key, Buffer.from('rotten'));
  expect(await prune(second)).toMatchObject([{ deleted: [] }]);
  await repository.put(key, intact);
  await prune(second);
  expect(await listData(1)).toEqual([]);
  expect(await texts((await restore(second, 3)).client())).toEqual(['first', 'second']);
});

test('restores a point around a damaged object with consent, even after a run has stopped at it', async () => {
  const lost = await TestCluster.start({ snapshots: 'best-effort' });
  const { repository } = lost;
  for (const entry of ['a', 'b', 'c']) await takePoint(lost, entry);
  const world = await TestCluster.empty({ clusterId: idOf(2), seed: 2, repository });
  const { cluster, points } = open(world);
  const plan = (...logs: string[]) =>
    observeAndPlanPoint(cluster, points, { wanted: 'latest', acceptLoss: new Set(logs) });
  const apply = (one) => restorePointKind.apply(one, { cluster, journal: newJournal(cluster).journal });
  const before = await plan();
  const key = (await toArray(repository.list(''))).find((one) => objectOfKey(one)?.from === 1n);
  await repository.put(key, Buffer.from('rotten'));
  await expect(apply(before)).rejects.toThrow('SHA-256');
  expect(await plan()).toMatchObject({
    decision: 'refuse',
    needs: ['--accept-loss 1'],
    logs: [{ unreadable: [{ from: 1n, to: 2n }] }],
  });
  expect(await apply(await plan(LOG))).toMatchObject({ exit: 3 });
  expect(await texts(world.client(), { to: 1n })).toEqual(['a']);
  expect(await texts(world.client(), { from: 2n })).toEqual(['c']);
  await expect(texts(world.client())).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  expect((await verify(cluster)).problems.filter(({ weighs }) => weighs === 'loss')).toEqual([]);
});
