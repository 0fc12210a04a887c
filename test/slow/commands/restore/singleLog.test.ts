import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRestore } from '../../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { canonicalJson } from '../../../../src/core/canonical.ts';
import { encodeRegister } from '../../../../src/core/codec/chain.ts';
import { crc32c } from '../../../../src/core/codec/common.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { serverId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import type { RegisterLimit } from '../../../../src/core/native/registerSize.ts';
import { findRoomProblem } from '../../../../src/core/native/registerSize.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { verifyData } from '../../../../src/engines/native/backup/verifyData.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { objectKey } from '../../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { Snapshots } from '../../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import { Budget } from '../../../../src/system/budget.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { around, Killed, Life } from '../../../support/faults.ts';
import { memoryJournal } from '../../../support/memoryJournal.ts';

/** An object size so small that each object holds two entries. */
const OBJECT = 20;

const HOLDERS = ['s1', 's2', 's3', 's4', 's5', 's6'];

interface Scene {
  readonly world: TestCluster;
  readonly deps: { readonly cluster: Cluster; readonly archive: LogArchive };
}

/** Builds the dependencies of an operation, with every port wrapped by `change`. */
function seen(world: TestCluster, change: <T extends object>(port: T) => T = (port) => port): Scene['deps'] {
  const repository: Repository = change(world.repository);
  const archive = new LogArchive({ repository, clusterId: CLUSTER_ID, objectBytes: OBJECT });
  const cluster: Cluster = {
    clusterId: CLUSTER_ID,
    name: 'test',
    budget: new Budget(),
    logServers: new Map([...world.servers].map(([id, server]) => [id, change(server)])),
    locations: new Map([...world.servers.keys()].map((id) => [id, 'r1/z1'])),
    metaStore: change(world.metaStore),
    archive,
    policy: world.policy,
    clock: world.clock,
    random: world.random,
    reporter: world.reporter,
  };
  return { cluster, archive };
}

/**
 * Writes e0 to e5 to a segment on s1 to s3, and e6 to e11 to the last segment on s4 to s6. s7 to s9 hold
 * neither.
 */
async function twoSegments(): Promise<Scene & { readonly all: readonly string[] }> {
  const world = await TestCluster.start({ servers: 9 });
  const log = world.client();
  await log.reconfigure({ servers: ['s1', 's2', 's3'].map(serverId) });
  const all = Array.from({ length: 12 }, (_, index) => `e${index}`);
  for (const text of all.slice(0, 6)) await log.append(payloads(text));
  await log.reconfigure({ servers: ['s4', 's5', 's6'].map(serverId) });
  for (const text of all.slice(6)) await log.append(payloads(text));
  return { world, deps: seen(world), all };
}

const read = ({ world, deps }: Scene, range = {}) => texts(world.client({ archive: deps.archive }), range);
const kill = ({ world }: Scene, ...names: string[]) => names.map((name) => world.server(name).kill());
const none = new Set<never>();
const accepting = new Set([LOG]);

async function restored({ world, deps }: Scene, accept: ReadonlySet<typeof LOG> = none) {
  const plan = await observeAndPlan(deps, LOG, accept);
  const { journal } = memoryJournal({ runId: 'run', clock: world.clock });
  const done = plan.decision === 'apply' ? await applyRestore({ ...deps, plan, journal }) : undefined;
  return { plan, done };
}

async function keys(repository: Repository, kind = '.entries'): Promise<string[]> {
  const found: string[] = [];
  for await (const key of repository.list('')) if (key.endsWith(kind)) found.push(key);
  return found;
}

const objectAt = async ({ world }: Scene, from: number) => {
  const name = `/${String(from).padStart(19, '0')}-`;
  const key = (await keys(world.repository)).find((one) => one.includes(name));
  if (key === undefined) throw new Error(`no object at ${from}`);
  return key;
};

test('refuses to plan a restore whose archives would fill the register', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  const { cluster } = scene.deps;
  const chain = (await cluster.metaStore.get(LOG)) as Chain;
  const limitFor = (share: number): RegisterLimit => ({
    of: 'etcd',
    bytes: Math.round(encodeRegister(LOG, chain, 0).length / share),
  });
  const planWithin = (registerLimit: RegisterLimit) => {
    const description = { ...cluster.metaStore.description, registerLimit };
    const metaStore = withMethods(cluster.metaStore, { description });
    return observeAndPlan({ ...scene.deps, cluster: { ...cluster, metaStore } }, LOG, none);
  };
  // A register this small is full at three quarters of its limit, so only the archive takes it beyond that.
  expect(findRoomProblem(chain, limitFor(0.74))).toBeUndefined();
  await expect(planWithin(limitFor(0.74))).rejects.toMatchObject({
    code: 'E_CHAIN_TOO_LARGE',
    message: expect.stringContaining('Nothing was changed.'),
  });
  expect(await cluster.metaStore.get(LOG)).toEqual(chain);
  expect(await planWithin(limitFor(0.5))).toMatchObject({ decision: 'apply' });
});

test('a backup reuses the memory of an object only after its upload has ended', async () => {
  const scene = await twoSegments();
  const { repository, clock } = scene.world;
  const putIfAbsent = async (key, bytes) => {
    await clock.sleep(10);
    return await repository.putIfAbsent(key, bytes);
  };
  const slow = withMethods(repository, { putIfAbsent });
  const archive = new LogArchive({ repository: slow, clusterId: CLUSTER_ID, objectBytes: 1 });
  await backupData({ ...scene.deps, archive }, [LOG]);
  kill(scene, 's1', 's2', 's3');
  expect((await restored(scene)).plan).toMatchObject({ verdict: 'whole' });
  expect(await read(scene)).toEqual(scene.all);
});

test('a plan writes nothing to the repository', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  const calls = new Set();
  const repository = around(scene.world.repository, (name, call) => calls.add(name) && call());
  const snapshots = new Snapshots({ ...scene.deps.cluster, repository, writtenBy: 'a test' });
  const archive = new LogArchive({ repository, clusterId: CLUSTER_ID });
  const plan = await observeAndPlan({ cluster: { ...scene.deps.cluster, snapshots }, archive }, LOG, none);
  expect([plan.verdict, calls]).toEqual(['whole', new Set(['get', 'list'])]);
});

test('reads a whole segment from the repository after all its servers are lost', async () => {
  const scene = await twoSegments();
  const [result] = await backupData(scene.deps, [LOG]);
  expect(result).toMatchObject({ outcome: 'done', from: 0n, upTo: 12n, missing: [] });
  kill(scene, 's1', 's2', 's3');
  await expect(read(scene)).rejects.toMatchObject({ code: 'E_UNREACHABLE' });
  const { plan } = await restored(scene);
  expect(plan).toMatchObject({ verdict: 'whole', decision: 'apply', needs: [] });
  expect(await read(scene, { to: 6n })).toEqual(scene.all.slice(0, 6));
  // The restore leaves the loglet in the chain, so replicas that come back are used again.
  kill(scene, 's4', 's5', 's6');
  for (const name of HOLDERS) scene.world.server(name).restart();
  expect(await read(scene, { to: 6n })).toEqual(scene.all.slice(0, 6));
  expect((await restored(scene)).plan).toMatchObject({ decision: 'nothing to do' });
});

test('does not back up entries that are not known to be committed', async () => {
  const scene = await twoSegments();
  // Only the sequencer's own server stores this entry, so it is never acknowledged.
  const sequencer = await scene.world.sequencer();
  const others = (await scene.world.members()).filter((one) => one !== sequencer);
  for (const one of others) one.kill();
  const append = sequencer.append(await lastLoglet(scene), payloads('never acknowledged'));
  await append.catch(() => undefined);
  for (const one of others) one.restart();
  const [result] = await backupData(scene.deps, [LOG]);
  expect(result).toMatchObject({ outcome: 'done', upTo: 12n });
});

async function lastLoglet({ world }: Scene) {
  const chain = await world.metaStore.get(LOG);
  const last = chain?.segments.at(-1);
  if (last === undefined) throw new Error('no chain');
  return last.logletId;
}

test('a backup that is killed at any call resumes without uploading a stored object again', async () => {
  for (let calls = 1; ; calls += 1) {
    const scene = await twoSegments();
    const sent: string[] = [];
    const count = <T extends object>(port: T): T =>
      new Proxy(port, {
        get(object, name) {
          const member = Reflect.get(object, name) as unknown;
          if (typeof member !== 'function') return member;
          return (...args: unknown[]) => {
            if (name === 'putIfAbsent') sent.push(String(args[0]));
            return Reflect.apply(member as (...all: unknown[]) => unknown, object, args);
          };
        },
      });
    const life = new Life(calls, calls % 2 === 0);
    const first = seen(scene.world, (port) => life.of(count(port)));
    const error = await backupData(first, [LOG]).then(
      () => undefined,
      (failed: unknown) => failed,
    );
    // Uploads that were in flight when the backup was killed may still arrive.
    await scene.world.clock.sleep(1);
    if (error === undefined) {
      expect(calls).toBeGreaterThan(10);
      return;
    }
    expect(error).toBeInstanceOf(Killed);
    const there = await keys(scene.world.repository);
    const before = sent.length;
    const [result] = await backupData(seen(scene.world, count), [LOG]);
    expect(result, `after ${calls} calls`).toMatchObject({ outcome: 'done', upTo: 12n, missing: [] });
    expect(sent.slice(before).filter((key) => there.includes(key))).toEqual([]);
    kill(scene, 's1', 's2', 's3');
    expect((await restored(scene)).plan.verdict).toBe('whole');
    expect(await read(scene, { to: 6n })).toEqual(scene.all.slice(0, 6));
  }
}, 600_000);

test('two concurrent backups both complete and leave valid data', async () => {
  const scene = await twoSegments();
  const both = await Promise.all([backupData(scene.deps, [LOG]), backupData(seen(scene.world), [LOG])]);
  for (const [one] of both) expect(one).toMatchObject({ outcome: 'done', upTo: 12n });
  expect((await verifyData(scene.deps.archive, LOG)).problems).toEqual([]);
});

test('a restore that is killed at any call and run again ends like an uninterrupted one', async () => {
  const chains: string[] = [];
  for (let calls = 0; ; calls += 1) {
    const scene = await twoSegments();
    await backupData(scene.deps, [LOG]);
    kill(scene, ...HOLDERS);
    const plan = await observeAndPlan(scene.deps, LOG, accepting);
    const life = new Life(calls === 0 ? 1_000_000 : calls, calls % 2 === 0);
    const dying = seen(scene.world, (port) => life.of(port));
    const clock = scene.world.clock;
    const first = memoryJournal({ runId: 'run', clock });
    const error = await applyRestore({ ...dying, plan, journal: first.journal }).then(
      () => undefined,
      (failed: unknown) => failed,
    );
    if (error !== undefined) {
      expect(life.ended, String(error)).toBe(true);
      const again = memoryJournal({ runId: 'run', clock, earlier: first.records });
      await applyRestore({ ...scene.deps, plan, journal: again.journal });
    }
    expect(await read(scene)).toEqual(scene.all);
    chains.push(canonicalJson(shapeOf(await scene.world.metaStore.get(LOG))));
    expect(new Set(chains).size, `after ${calls} calls`).toBe(1);
    await scene.world.client({ archive: scene.deps.archive }).append(payloads('after'));
    if (error === undefined && calls > 0) {
      expect(calls).toBeGreaterThan(10);
      return;
    }
  }
}, 600_000);

/** Omits loglet names and chain versions, which are random or depend on the number of attempts. */
function shapeOf(chain: Chain | undefined): unknown {
  return chain?.segments.map(({ kind, start, end, loss, archive }) => ({
    kind,
    start,
    end: end ?? 'open',
    loss: loss && { from: loss.from, fencedOutside: loss.fencedOutside },
    spans: archive?.spans,
  }));
}

test('ends a lost last loglet at the end of the backup, and only with --accept-loss', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  await scene.world.client().append(payloads('acknowledged after the backup'));
  kill(scene, ...HOLDERS);
  const refused = await observeAndPlan(scene.deps, LOG, none);
  expect(refused).toMatchObject({ decision: 'refuse', verdict: 'partial', needs: ['--accept-loss 1'] });
  expect(refused.problems.join(' ')).toContain('acknowledged after the last backup, starting at position 12');
  const { plan } = await restored(scene, accepting);
  expect(plan.segments.map(({ place, end }) => [place, end])).toEqual([
    ['ended', 6n],
    ['last', 12n],
  ]);
  const log = scene.world.client({ archive: scene.deps.archive });
  expect(await log.append(payloads('goes on'))).toMatchObject({ positions: [12n] });
  expect(await read(scene)).toEqual([...scene.all, 'goes on']);
  const chain = await scene.world.metaStore.get(LOG);
  expect(chain?.segments.find(({ loss }) => loss)?.loss).toMatchObject({ from: 12n });
});

test('rejects the plan if servers that it could not reach have since acknowledged entries', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  const logServers = seenThrough(scene.world.servers, (server) =>
    around(server, (_, call) => {
      if (!HOLDERS.includes(server.serverId)) return call();
      throw new PortError('unavailable', { subject: server.serverId, message: 'the network is cut' });
    }),
  );
  const cut = { ...scene.deps, cluster: { ...scene.deps.cluster, logServers } };
  const plan = await observeAndPlan(cut, LOG, accepting);
  expect(plan.decision).toBe('apply');
  await scene.world.client().append(payloads('acknowledged since'));
  const { journal } = memoryJournal({ runId: 'run', clock: scene.world.clock });
  await expect(applyRestore({ ...scene.deps, plan, journal })).rejects.toMatchObject({
    code: 'E_PLAN_OUT_OF_DATE',
  });
  expect(await read(scene)).toEqual([...scene.all, 'acknowledged since']);
});

test('reports the exact positions that are missing from the backup, and requires consent', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  for (const key of await keys(scene.world.repository, '.json'))
    if (key.includes('/segments/')) await scene.world.repository.delete(key);
  await scene.world.repository.delete(await objectAt(scene, 2));
  kill(scene, 's1', 's2', 's3');
  const refused = await observeAndPlan(scene.deps, LOG, none);
  const [first] = refused.segments;
  expect(first?.left).toEqual([{ from: 2n, to: 4n }]);
  expect(refused).toMatchObject({ decision: 'refuse', needs: ['--accept-loss 1'] });
  expect(refused.problems.join(' ')).toContain('2 to 4');
  await restored(scene, accepting);
  expect(await read(scene, { to: 2n })).toEqual(['e0', 'e1']);
  expect(await read(scene, { from: 4n, to: 6n })).toEqual(['e4', 'e5']);
  await expect(read(scene, { from: 2n, to: 3n })).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  // If an old disk is found later, its entries can still be read.
  scene.world.server('s1').restart();
  expect(await read(scene, { to: 6n })).toEqual(scene.all.slice(0, 6));
});

test('assess recommends a restore first when the repository has some of the lost positions', async () => {
  const scene = await twoSegments();
  const { cluster } = scene.deps;
  await backupData(scene.deps, [LOG]);
  for (const key of await keys(scene.world.repository, '.json'))
    if (key.includes('/segments/')) await scene.world.repository.delete(key);
  await scene.world.repository.delete(await objectAt(scene, 2));
  const logletId = (await scene.world.metaStore.get(LOG))?.segments.find(({ end }) => end === 6n)?.logletId;
  if (logletId === undefined) throw new Error('no segment');
  for (const name of ['s1', 's2', 's3'])
    for (const position of [0n, 2n]) scene.world.server(name).disk.damage(logletId, position);
  // The servers detect the damage only when the entries are read.
  await verify(cluster);
  expect((await assess(cluster)).next).toMatchObject({
    because: 'SEGMENT_LOST',
    command: nextCommand('restore', '1'),
  });
  await restored(scene, accepting);
  expect(await read(scene, { to: 2n })).toEqual(['e0', 'e1']);
  const { next, findings } = await assess(cluster);
  expect(next).toMatchObject({ because: 'SEGMENT_ONLY_IN_REPOSITORY', command: nextCommand('repair') });
  expect(findings.map(({ message }) => message).join(' ')).toContain('Positions 2 to 3 (exclusive) of log 1');
});

test('treats a damaged object as a loss before the restore, and as a read error after it', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  const { repository } = scene.world;
  const key = await objectAt(scene, 2);
  const sound = await repository.get(key);
  if (sound === undefined) throw new Error('no object');
  const damaged = Uint8Array.from(sound, (byte, index) => (index === sound.length - 1 ? byte ^ 1 : byte));
  await repository.put(key, damaged);
  expect((await verifyData(scene.deps.archive, LOG)).problems).toMatchObject([{ id: key }]);
  const plan = await observeAndPlan(scene.deps, LOG, none);
  expect(plan.segments[0]).toMatchObject({ left: [{ from: 2n, to: 4n }], damaged: [key] });
  await repository.put(key, sound);
  await restored(scene);
  await repository.put(key, damaged);
  // Use a new reader, because the current one may have cached the object.
  const later = { ...scene, deps: seen(scene.world) };
  await expect(read(later, { to: 6n })).rejects.toMatchObject({ code: 'E_BAD_DATA' });
  const found = await verify(later.deps.cluster);
  expect(found.problems.filter(({ weighs }) => weighs === 'loss')).toMatchObject([
    { kind: 'lost', positions: [{ from: 2n, to: 4n }] },
  ]);
});

test('refuses to restore when two objects hold different entries for the same position', async () => {
  for (const [from, to] of [
    [0n, 2n],
    [0n, 5n],
    [1n, 2n],
  ] as const) {
    const scene = await twoSegments();
    await backupData(scene.deps, [LOG]);
    const logletId = (await scene.world.metaStore.get(LOG))?.segments[1]?.logletId;
    if (logletId === undefined) throw new Error('no segment');
    const payload = Buffer.from('forged');
    const forged = Array.from({ length: Number(to - from) }, (_, index) => ({
      position: from + BigInt(index),
      payload,
      crc: crc32c(payload),
    }));
    await scene.deps.archive.putObject(LOG, logletId, forged);
    kill(scene, 's1', 's2', 's3');
    const { plan } = await restored(scene);
    expect(plan).toMatchObject({ decision: 'refuse', needs: [] });
    expect(plan.problems.join()).toContain(`different entries at position ${from} of segment 1`);
  }
});

test('verifies an object before using it in a restore, even if it was added after planning', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  const plan = await observeAndPlan(scene.deps, LOG, none);
  // Another backup process writes larger objects, and one of them is damaged in transit.
  const [{ logletId = undefined } = {}] = plan.segments;
  if (logletId === undefined) throw new Error('no segment');
  const entries = await Promise.all(
    (await scene.deps.archive.objects(LOG, logletId)).map((one) =>
      scene.deps.archive.readObject(LOG, logletId, one),
    ),
  );
  const larger = await scene.deps.archive.putObject(
    LOG,
    logletId,
    entries.flatMap((one) => [...one]),
  );
  const { repository } = scene.world;
  const key = objectKey(CLUSTER_ID, LOG, logletId, larger);
  const sound = (await repository.get(key)) ?? new Uint8Array();
  await repository.put(
    key,
    Uint8Array.from(sound, (byte, index) => (index === sound.length - 1 ? byte ^ 1 : byte)),
  );
  const { journal } = memoryJournal({ runId: 'run', clock: scene.world.clock });
  // `seen` creates a new archive, which has not cached anything.
  const { cluster, archive } = seen(scene.world);
  await applyRestore({ cluster, archive, plan, journal });
  const segment = (await cluster.metaStore.get(LOG)).segments.find((one) => one.logletId === logletId);
  const manifestKey = archive.manifestKeyAt(LOG, segment, segment.archive);
  const { objects } = await archive.manifest(manifestKey, segment.archive.manifest);
  expect(objects).toHaveLength(entries.length);
  expect(objects).not.toContainEqual(larger);
  expect(await read(scene, { to: 6n })).toEqual(scene.all.slice(0, 6));
});

test('prefetches the next objects while one is being read', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  await restored(scene);
  let gets = 0;
  let besideTheFirst = 0;
  // The first get fetches the manifest and the second fetches the first object. Delay the second, and count
  // the gets that start in the meantime.
  const counted = around(scene.world.repository, async (name, call) => {
    if (name !== 'get') return await call();
    gets += 1;
    if (gets === 2) {
      await new Promise(setImmediate);
      besideTheFirst = gets - 2;
    }
    return await call();
  });
  const log = scene.world.client({ archive: new LogArchive({ repository: counted, clusterId: CLUSTER_ID }) });
  expect(await texts(log, { to: 6n })).toEqual(scene.all.slice(0, 6));
  expect({ gets, besideTheFirst }).toEqual({ gets: 4, besideTheFirst: 2 });
});

test('reports an unreachable repository as unavailable, not as data loss', async () => {
  const scene = await twoSegments();
  await backupData(scene.deps, [LOG]);
  kill(scene, 's1', 's2', 's3');
  await restored(scene);
  const silent = around(scene.world.repository, () =>
    Promise.reject(new PortError('unavailable', { subject: 'get', message: 'gone' })),
  );
  const archive = new LogArchive({ repository: silent, clusterId: CLUSTER_ID });
  const log = scene.world.client({ archive });
  await expect(texts(log, { to: 6n })).rejects.toMatchObject({ code: 'E_REPOSITORY_UNAVAILABLE' });
});
