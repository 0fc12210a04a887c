import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { testRestorePoint } from '../../../../src/commands/backups/testPoint.ts';
import { applyRestorePoint } from '../../../../src/commands/restore/native/point/apply.ts';
import { planRestorePoint } from '../../../../src/commands/restore/native/point/plan.ts';
import { canonicalJson } from '../../../../src/core/canonical.ts';
import { clusterId, type LogId, logId } from '../../../../src/core/ids.ts';
import { chainProblems } from '../../../../src/core/native/chain.ts';
import { newestPoint } from '../../../../src/engines/assess/backups.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { observePoint } from '../../../../src/engines/native/observe/observePoint.ts';
import { openCut } from '../../../../src/engines/native/restore/openCut.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import type { NativePoint } from '../../../../src/repository/restorePoint.ts';
import { type CreatedPoint, RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { Budget } from '../../../../src/system/budget.ts';
import { payloads, TestCluster, texts } from '../../../support/cluster.ts';
import { Killed, Life } from '../../../support/faults.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';

const LOGS = ['1', '2'].map(logId);
const OTHER = clusterId('00000000-0000-4000-8000-0000000000c2');
/** An object size so small that each object holds two entries. */
const OBJECT = 20;

type Change = <T extends object>(port: T) => T;
const same: Change = (port) => port;

/** Builds the dependencies of an operation, with every port wrapped by `change`. */
function seen(world: TestCluster, change: Change = same) {
  const repository: Repository = change(world.repository);
  const { clock, random, reporter, policy, clusterId } = world;
  const archive = new LogArchive({ repository, clusterId, objectBytes: OBJECT });
  const cluster: Cluster = {
    clusterId,
    name: 'test',
    budget: new Budget(),
    clock,
    random,
    reporter,
    policy,
    archive,
    logServers: new Map([...world.servers].map(([id, server]) => [id, change(server)])),
    metaStore: change(world.metaStore),
    locations: new Map(),
  };
  return { cluster, archive, points: new RestorePoints(repository), writtenBy: 'a test' };
}

async function created(world: TestCluster, change: Change = same): Promise<CreatedPoint> {
  return await createNativePoint(seen(world, change));
}

async function append(world: TestCluster, log: LogId, ...all: string[]): Promise<void> {
  const client = world.client({ logId: log });
  for (const text of all) await client.append(payloads(text));
}

/** Creates a cluster with two logs: one was reconfigured, and the other was trimmed. */
async function cluster(): Promise<TestCluster> {
  const world = await TestCluster.empty();
  for (const log of LOGS) await world.client({ logId: log }).create({ clusterId: world.clusterId });
  await append(world, LOGS[0] as LogId, 'a', 'b', 'c');
  await world.client({ logId: LOGS[0] as LogId }).reconfigure();
  await append(world, LOGS[0] as LogId, 'd', 'e');
  await append(world, LOGS[1] as LogId, 'v', 'w', 'x', 'y', 'z');
  await world.client({ logId: LOGS[1] as LogId }).trim(2n);
  return world;
}

async function restored(point: NativePoint, world: TestCluster, change: Change = same) {
  const { cluster, archive } = seen(world, change);
  const cut = await openCut(archive.repository, point);
  const replaces = [{ clusterId: point.cluster.id, lastAt: point.at }];
  const plan = planRestorePoint({ ...(await observePoint(cluster, cut)), replaces });
  const { journal } = memoryJournal({ runId: 'run', clock: world.clock });
  if (plan.decision === 'apply') await applyRestorePoint({ ...cut, cluster, plan, journal });
  return plan;
}

const read = (world: TestCluster, log: LogId | undefined) =>
  texts(world.client({ logId: log ?? logId('1') }));

async function pointOf({ repository }: TestCluster): Promise<NativePoint> {
  const point = await new RestorePoints(repository).find('latest');
  if (point.engine !== 'native') throw new Error('another engine');
  return point;
}

test('restores every log into an empty cluster as of the point, and accepts appends afterwards', async () => {
  const lost = await cluster();
  const { point: made } = await created(lost);
  await append(lost, LOGS[0] as LogId, 'later');
  const { repository, clusterId } = lost;
  expect(await newestPoint(repository, clusterId, made.at + 60_000)).toEqual({
    restorePoint: { id: made.id, ageSeconds: 60, checkedAt: made.at + 60_000, problems: [] },
  });
  const world = await TestCluster.empty({ clusterId: OTHER, repository, seed: 7 });
  const point = await pointOf(lost);
  expect(await restored(point, world)).toMatchObject({ decision: 'apply', problems: [] });
  expect(await read(world, LOGS[0])).toEqual(['a', 'b', 'c', 'd', 'e']);
  expect(await read(world, LOGS[1])).toEqual(['x', 'y', 'z']);
  await append(world, LOGS[1] as LogId, 'next');
  expect(await read(world, LOGS[1])).toEqual(['x', 'y', 'z', 'next']);
  expect(await world.client({ logId: LOGS[1] as LogId }).checkTail()).toMatchObject({ tail: 6n });
  expect(await verify(seen(world).cluster)).toMatchObject({ ok: true, problems: [] });
  expect(await restored(point, world)).toMatchObject({ decision: 'nothing to do' });
  world.metaStore.lose();
  const { findings } = await assess(seen(world).cluster);
  expect(findings.filter(({ severity }) => severity === 'critical').map(({ code }) => code)).toEqual([
    'METASTORE_LOST',
    'METASTORE_LOST',
  ]);
});

test('a killed restore never exposes a partial log, and completes when run again', async () => {
  const lost = await cluster();
  await created(lost);
  const point = await pointOf(lost);
  for (let calls = 1; ; calls += 3) {
    const world = await TestCluster.empty({ clusterId: OTHER, repository: lost.repository });
    const life = new Life(calls, calls % 2 === 0);
    const error = await restored(point, world, (port) => life.of(port)).then(
      () => undefined,
      (failed: unknown) => failed,
    );
    await world.clock.sleep(1);
    if (error === undefined) {
      expect(calls).toBeGreaterThan(60);
      return;
    }
    expect(error).toBeInstanceOf(Killed);
    const { findings, logs, next } = await assess(seen(world).cluster);
    // A partly restored log must not appear as a log, because a rebuild would install it and call it proven.
    for (const { chainFrom, tailIfSealed } of logs)
      expect(chainFrom === 'evidence' ? [null, 5n] : [tailIfSealed], `${calls} calls`).toContain(
        tailIfSealed,
      );
    const there = (await world.metaStore.list()).length;
    const goesOn = `vlog-dr restore --to ${point.id}`;
    expect(findings.some(({ code }) => ['RESTORE_UNFINISHED', 'RESTORE_AVAILABLE'].includes(code))).toBe(
      next?.command.toString() === goesOn,
    );
    if (there === 1) expect(next?.command.toString()).toBe(goesOn);
    else expect(next?.command.toString() ?? goesOn).toContain(there === 0 ? goesOn : 'vlog-dr re');
    // Every visible log is complete, and any client can append to it.
    for (const log of await world.metaStore.list()) {
      await append(world, log, 'early');
      expect((await read(world, log)).slice(0, -1), `log ${log}, ${calls} calls`).toEqual(
        log === LOGS[0] ? ['a', 'b', 'c', 'd', 'e'] : ['x', 'y', 'z'],
      );
    }
    await restored(point, world);
    expect((await read(world, LOGS[0])).slice(0, 5), `${calls} calls`).toEqual(['a', 'b', 'c', 'd', 'e']);
    expect((await read(world, LOGS[1])).slice(0, 3), `${calls} calls`).toEqual(['x', 'y', 'z']);
  }
});

test('a killed create leaves the logs writable, and leaves no point that cannot be restored', async () => {
  for (let calls = 1; ; calls += 5) {
    const world = await cluster();
    const life = new Life(calls, calls % 2 === 0);
    const error = await created(world, (port) => life.of(port)).then(
      () => undefined,
      (failed: unknown) => failed,
    );
    await world.clock.sleep(1);
    for (const log of LOGS) await append(world, log, 'next');
    expect((await read(world, LOGS[0])).at(-1), `${calls} calls`).toBe('next');
    const points = await new RestorePoints(world.repository).list();
    for (const ref of points) {
      const empty = await TestCluster.empty({ clusterId: OTHER, repository: world.repository });
      const item = await new RestorePoints(world.repository).read(ref);
      expect('point' in item && (await restored(item.point as NativePoint, empty)).problems).toEqual([]);
      expect(await read(empty, LOGS[0])).toEqual(['a', 'b', 'c', 'd', 'e']);
    }
    if (error === undefined) {
      expect(calls).toBeGreaterThan(40);
      return;
    }
    // The next create succeeds on the same cluster and repository.
    expect((await created(world)).point.logs).toHaveLength(2);
  }
});

test('a test restore reads back every entry of a point, and reports the missing ones', async () => {
  const lost = await cluster();
  await created(lost);
  const point = await pointOf(lost);
  const points = new RestorePoints(lost.repository);
  const tried = async () => {
    const into = await TestCluster.empty({ clusterId: OTHER, repository: lost.repository, servers: 1 });
    return await testRestorePoint(await openCut(points.repository, point), seen(into).cluster);
  };
  expect(await tried()).toMatchObject({ ok: true, problems: [], logs: [{ end: 5n }, { from: 2n, end: 5n }] });
  const archive = new LogArchive({ repository: lost.repository, clusterId: lost.clusterId });
  for await (const named of archive.names(LOGS[0] as LogId))
    if (named.kind === 'object' && named.object.from === 0n) await archive.remove(named.key);
  expect(await tried()).toMatchObject({
    ok: false,
    problems: ['Positions 0 to 3 of log 1 are no longer in the repository.'],
  });
});

test('refuses to restore into the original cluster, or into one that has logs with the same names', async () => {
  const lost = await cluster();
  await created(lost);
  const point = await pointOf(lost);
  expect((await restored(point, lost)).problems[0]).toMatch(/needs a new id/);
  const used = await TestCluster.empty({ clusterId: OTHER, repository: lost.repository });
  await used.client().create({ clusterId: OTHER });
  await append(used, LOGS[0] as LogId, 'mine');
  const before = canonicalJson(await used.metaStore.get(LOGS[0] as LogId));
  expect((await restored(point, used)).problems).toEqual([
    expect.stringMatching(/already has logs with the same names: 1/),
  ]);
  expect(canonicalJson(await used.metaStore.get(LOGS[0] as LogId))).toBe(before);
  expect(chainProblems((await used.metaStore.get(LOGS[0] as LogId)) as never)).toEqual([]);
});
