import { expect, test } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import { type Chain, identityOf } from '../../../../../src/core/native/chain.ts';
import { type Alarm, Alarms } from '../../../../../src/engines/common/follow/alarms.ts';
import { listMetrics } from '../../../../../src/engines/common/follow/metrics.ts';
import { PointKeeper } from '../../../../../src/engines/common/follow/points.ts';
import { FOLLOW_DEFAULTS, newLogStatus } from '../../../../../src/engines/common/follow/status.ts';
import { Follower } from '../../../../../src/engines/daemon/nativeFollower.ts';
import { LogFollower } from '../../../../../src/engines/native/follow/logFollower.ts';
import type { FollowerSetup } from '../../../../../src/engines/native/follow/setup.ts';
import { Snapshots } from '../../../../../src/repository/native/snapshots/snapshots.ts';
import { RestorePoints } from '../../../../../src/repository/restorePoints.ts';
import { MemoryChainCache } from '../../../../support/chainCache.ts';
import { aChain, chainVersions } from '../../../../support/chains.ts';
import { LOG, TestCluster } from '../../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { operationsOn } from '../../../../support/recovery.ts';
import { fixedParts } from '../../../../support/snapshots.ts';

const chains = chainVersions(aChain(), 6);

/** Creates a follower with an empty repository. */
async function following() {
  const metaStore = new MemoryMetaStore();
  const chainCache = new MemoryChainCache();
  const cluster = operationsOn(await TestCluster.empty(), { metaStore, chainCache });
  const snapshots = new Snapshots({ repository: new MemoryRepository(), ...fixedParts });
  const deps: FollowerSetup = { cluster, snapshots, options: FOLLOW_DEFAULTS, emit: () => {} };
  const alarms = new Alarms(() => {});
  const parts = { alarms, isUnsafe: false, status: newLogStatus(LOG) };
  const follower = new LogFollower(deps, parts);
  const check = async (version: number, options = {}): Promise<Alarm['kind'][]> => {
    metaStore.lose();
    for (const [at, chain] of chains.slice(0, version).entries()) {
      const before = chains[at - 1];
      await metaStore.compareAndSet(LOG, before && identityOf(before), chain);
    }
    expect(await follower.check(new AbortController().signal, options)).toBe(true);
    return alarms.all().map(({ kind }) => kind);
  };
  return { check, chainCache, follower, clock: cluster.clock, snapshots, metaStore };
}

test('a follower stores the versions after a damaged snapshot', async () => {
  const { check, follower, snapshots, metaStore } = await following();
  const [first] = chains as [Chain];
  await metaStore.compareAndSet(LOG, undefined, first);
  await snapshots.ensureSnapshot(first);
  await snapshots.repository.put(snapshots.keyOf(first), Buffer.from('garbage'));
  expect(await follower.check(new AbortController().signal)).toBe(false);
  expect(await check(3)).toEqual([]);
  expect(await snapshots.newest(LOG)).toMatchObject({ document: { chain: chains[2] } });
});

test('a follower caches the chain locally, and uses it to detect a MetaStore rollback', async () => {
  const { check, chainCache } = await following();
  expect(await check(3)).toEqual([]);
  expect(await check(5)).toEqual([]);
  expect(await chainCache.load(LOG)).toEqual(chains[4]);
  expect(await check(4)).toEqual(['backwards']);
  expect(await chainCache.load(LOG)).toEqual(chains[4]);
  expect(await check(6)).toEqual([]);
});

test('a log that keeps changing is cached a little later, but its rollback is detected at once', async () => {
  const { check, chainCache, follower, clock } = await following();
  const moved = { hasMoved: true };
  await check(1);
  expect(await check(3, moved)).toEqual([]);
  expect(follower.status).toMatchObject({ snapshots: 3, behind: 0, registerVersion: 3 });
  expect([await chainCache.load(LOG), follower.isDue]).toEqual([chains[0], false]);
  await clock.sleep(2_000);
  expect(follower.isDue).toBe(true);
  await check(3, moved);
  expect([await chainCache.load(LOG), follower.isDue]).toEqual([chains[2], false]);
  expect(await check(5, moved)).toEqual([]);
  expect(await check(4, moved)).toEqual(['backwards']);
  expect(await check(6, moved)).toEqual([]);
});

test("a failed restore point appears as an alarm in the follower's metrics", async () => {
  const cluster = operationsOn(await TestCluster.empty(), { metaStore: new MemoryMetaStore() });
  const { clock, reporter } = cluster;
  const repository = new MemoryRepository();
  const snapshots = new Snapshots({ repository, ...fixedParts });
  const emit = () => {};
  const follower = new Follower(
    { cluster, snapshots, options: FOLLOW_DEFAULTS, emit },
    await repository.probe(),
  );
  const stop = new AbortController();
  const points = new RestorePoints(repository);
  const make = async () => {
    setImmediate(() => stop.abort());
    throw new PortError('unavailable', { subject: 'put', message: 'no bucket' });
  };
  const parts = { points, clock, reporter, emit, make, alarms: follower.alarms };
  const limits = async () => ({ keep: 1, keepMs: 0, clusters: [] });
  await new PointKeeper(parts, { everyMs: 60_000, limits }).run(stop.signal);
  const alarms = listMetrics(follower.status(), clock.now()).find(({ name }) => name === 'vlog_dr_alarms');
  expect(alarms?.samples).toContainEqual({ labels: { kind: 'restorePointFailing' }, value: 1 });
});

test('a follower backs up a new log and a changed register without waiting for the next full check', async () => {
  const metaStore = new MemoryMetaStore();
  const cluster = operationsOn(await TestCluster.empty(), { metaStore });
  const repository = new MemoryRepository();
  const [first, second] = chains as [Chain, Chain];
  const stop = new AbortController();
  const seen = new Map<string, () => void>();
  const backedUp = (version: number) => new Promise<void>((done) => seen.set(`snapshot ${version}`, done));
  const deps: FollowerSetup = {
    cluster,
    snapshots: new Snapshots({ repository, ...fixedParts }),
    // The check interval is longer than the test timeout.
    options: { ...FOLLOW_DEFAULTS, checkMs: 3_600_000, assessMs: 0 },
    emit: (event) => event.event === 'snapshot' && seen.get(`snapshot ${event.version}`)?.(),
  };
  let checks = 0;
  let checkedAll = () => {};
  const begun = new Promise<void>((done) => {
    checkedAll = done;
  });
  const running = new Follower(deps, await repository.probe()).run(stop.signal, async () => {
    checks += 1;
    checkedAll();
  });
  await begun;
  for (const [chain, before] of [[first], [second, first]] as const) {
    const done = backedUp(chain.version);
    await metaStore.compareAndSet(LOG, before && identityOf(before), chain);
    await done;
  }
  stop.abort();
  await running;
  expect(checks).toBe(1);
});

test('a follower polls less often after two slow polls, but not after one', async () => {
  const metaStore = new MemoryMetaStore();
  const cluster = operationsOn(await TestCluster.empty(), { metaStore });
  const repository = new MemoryRepository();
  const stop = new AbortController();
  const durations = [0, 300, 0, 300, 300, 0];
  const starts: number[] = [];
  metaStore.marks = async () => {
    if (starts.push(cluster.clock.now()) === durations.length) stop.abort();
    await cluster.clock.sleep(durations[starts.length - 1]);
    return new Map();
  };
  const snapshots = new Snapshots({ repository, ...fixedParts });
  const options = { ...FOLLOW_DEFAULTS, checkMs: 3_600_000, assessMs: 0 };
  await new Follower({ cluster, snapshots, options, emit: () => {} }, await repository.probe()).run(
    stop.signal,
  );
  expect(starts.slice(1).map((at, index) => at - starts[index])).toEqual([50, 300, 50, 300, 1_200]);
});

test.for([
  [1, []],
  [2, ['metaStoreDegraded']],
])('a MetaStore that fails %i health checks in a row raises the alarms %j', async ([failures, expected]) => {
  const metaStore = new MemoryMetaStore();
  const cluster = operationsOn(await TestCluster.empty(), { metaStore });
  const healthy = await metaStore.health();
  let checks = 0;
  metaStore.health = async () => (++checks <= failures ? { ...healthy, health: 'degraded' } : healthy);
  const repository = new MemoryRepository();
  const snapshots = new Snapshots({ repository, ...fixedParts });
  const options = { ...FOLLOW_DEFAULTS, assessMs: 0 };
  const follower = new Follower({ cluster, snapshots, options, emit: () => {} }, await repository.probe());
  const stop = new AbortController();
  await follower.run(stop.signal, async () => stop.abort());
  expect(follower.alarms.all().map(({ kind }) => kind)).toEqual(expected);
});

test('a split MetaStore is not healthy, although each of its clusters is', async () => {
  const metaStore = new MemoryMetaStore();
  const cluster = operationsOn(await TestCluster.empty(), { metaStore });
  const repository = new MemoryRepository();
  const snapshots = new Snapshots({ repository, ...fixedParts });
  const deps = { cluster, snapshots, options: FOLLOW_DEFAULTS, emit: () => {} };
  const follower = new Follower(deps, await repository.probe());
  const check = async (...clusterIds: string[]) => {
    const members = clusterIds.map((clusterId, at) => ({
      id: `m${at}`,
      endpoint: '',
      state: 'ok' as const,
      clusterId,
    }));
    metaStore.health = async () => ({ health: 'ok', members });
    const stop = new AbortController();
    await follower.run(stop.signal, async () => stop.abort());
    return follower.status();
  };
  expect(await check('1', '2', '2')).toMatchObject({
    isBackedUp: false,
    metaStore: 'lost',
    alarms: [{ kind: 'metaStoreFailing' }],
  });
  expect(await check('1', '1', '1')).toMatchObject({ isBackedUp: true, metaStore: 'ok', alarms: [] });
});
