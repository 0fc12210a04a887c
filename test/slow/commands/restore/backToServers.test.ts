import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { applyRepair } from '../../../../src/commands/repair/native/apply.ts';
import { applyRestore } from '../../../../src/commands/restore/native/log/apply.ts';
import { observeAndPlan } from '../../../../src/commands/restore/native/log/plan.ts';
import { observeRetire } from '../../../../src/commands/retire/apply.ts';
import { planRetire } from '../../../../src/commands/retire/plan.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { serverId } from '../../../../src/core/ids.ts';
import { separateStripes } from '../../../../src/core/native/stripes.ts';
import { absentRepository } from '../../../../src/engines/common/openRepository.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import { prepareDataBackup } from '../../../../src/engines/native/backup/repairData.ts';
import type { Cluster } from '../../../../src/engines/native/cluster.ts';
import { logContext } from '../../../../src/engines/native/cluster.ts';
import { verify } from '../../../../src/engines/native/verify/verify.ts';
import { read } from '../../../../src/log/client/read.ts';
import type { ReconfigureRequest } from '../../../../src/log/client/reconfigure/reconfigure.ts';
import { objectOfKey } from '../../../../src/repository/native/data/format.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { MissingKey } from '../../../../src/repository/optionalAccess.ts';
import type { Repository } from '../../../../src/repository/repository.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, seenThrough, TestCluster, texts } from '../../../support/cluster.ts';
import { Killed, Life } from '../../../support/faults.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { applied, operationsOn, planned as planRebuild } from '../../../support/recovery.ts';
import { newJournal, planned, repair, replaceDisk } from '../../../support/repairs.ts';

const ALL = Array.from({ length: 6 }, (_, index) => `e${index}`);
const OLD = ['s1', 's2', 's3'];
const NEW = ['s4', 's5', 's6'];
const ACCEPTING = new Set([LOG]);
const DONE = { failed: [], left: [], again: false };

/** Opens the cluster as a new process would, with objects of two entries. */
function open(world: TestCluster, repository: Repository = world.repository) {
  const archive = new LogArchive({ repository, clusterId: CLUSTER_ID, objectBytes: 20 });
  return { ...operationsOn(world), archive };
}

/** Segment 1 holds six backed-up entries, and the log continues on s4 to s6. */
async function backedUp(request: ReconfigureRequest = { servers: OLD.map(serverId) }, servers = 6) {
  const world = await TestCluster.start({ servers, snapshots: 'best-effort' });
  await world.client().reconfigure(request);
  await world.client().append(payloads(...ALL));
  await world.client().reconfigure({ kind: 'native', servers: NEW.map(serverId) });
  await backUp(open(world));
  return world;
}

async function backUp(cluster) {
  return await backupData(await prepareDataBackup(cluster), [LOG]);
}

async function restore(world: TestCluster): Promise<void> {
  const cluster = open(world);
  const deps = { cluster, archive: cluster.archive };
  const plan = await observeAndPlan(deps, LOG, ACCEPTING);
  await applyRestore({ ...deps, plan, journal: newJournal(cluster).journal });
}

async function restored(fate: 'down' | 'replaced' = 'replaced'): Promise<TestCluster> {
  const world = await backedUp();
  for (const id of OLD) {
    if (fate === 'down') world.server(id).kill();
    else await replaceDisk(world, open(world), id);
  }
  await restore(world);
  return world;
}

/** Damages the object that holds positions 2 and 3. */
async function rot({ repository }: TestCluster): Promise<void> {
  const key = (await toArray(repository.list(''))).find((one) => objectOfKey(one)?.from === 2n);
  await repository.put(key, Buffer.from('rotten'));
}

const codes = async (cluster: Cluster) => (await assess(cluster)).findings.map(({ code }) => code);
const readServers = (world: TestCluster, range = {}) => texts(world.client(), range);
const segmentOf = async (world: TestCluster) =>
  (await world.metaStore.get(LOG)).segments.find(({ index }) => index === 1);

async function rebuild(world: TestCluster) {
  const into = new MemoryMetaStore();
  const request = {
    into,
    extra: { useRepository: false },
    consent: { acceptUnproven: ACCEPTING, oldMetaStoreDestroyed: true },
  };
  await applied(operationsOn(world), await planRebuild(operationsOn(world), request), request);
  return world.client({ metaStore: into });
}

test.each(['down', 'replaced'] as const)(
  'a repair ends the need for the repository if the old disks are %s',
  async (fate) => {
    const world = await restored(fate);
    expect(await codes(open(world))).toContain('SEGMENT_ONLY_IN_REPOSITORY');
    expect(await repair(open(world))).toMatchObject({ ...DONE, added: 18 });
    expect(await segmentOf(world)).toMatchObject({ kind: 'native', copies: { length: 3 } });
    expect((await codes(open(world))).filter((code) => code.startsWith('SEGMENT'))).toEqual([]);
    expect(await readServers(world)).toEqual(ALL);
    expect(await backUp(open(world, new MemoryRepository()))).toMatchObject([
      { outcome: 'done', sentObjects: 3 },
    ]);
    expect(await texts(await rebuild(world))).toEqual(ALL);
  },
);

test('a reader with the chain from before the repair survives the deletion of the repository', async () => {
  const world = await restored('down');
  const reader = world.client({ archive: open(world, new MemoryRepository()).archive });
  await reader.append(payloads('new'));
  await repair(open(world));
  expect(await texts(reader)).toEqual([...ALL, 'new']);
});

test('old disks that return with the original descriptor contradict no stand-in', async () => {
  const world = await restored('down');
  await repair(open(world));
  for (const id of OLD) world.server(id).restart();
  expect(await codes(open(world))).toEqual(['ARCHIVE_MISSING']);
  expect((await verify(open(world))).problems).toEqual([]);
  expect((await planRebuild(open(world))).logs).toMatchObject([{ verdict: 'proven' }]);
});

test('a copy with a stand-in is replaced like any other', async () => {
  const world = await restored();
  await repair(open(world));
  for (const { serverId: id } of (await segmentOf(world)).copies) {
    await replaceDisk(world, operationsOn(world), id);
    await world.client().reconfigure();
    expect(await repair(operationsOn(world))).toMatchObject(DONE);
  }
  expect(await readServers(world)).toEqual(ALL);
});

test('a repair that is killed at any call keeps the log readable, and the next one finishes', async () => {
  for (let calls = 1; ; calls += 1) {
    const world = await restored();
    const life = new Life(calls, calls % 2 === 0);
    const cluster = {
      ...open(world, life.of(world.repository)),
      logServers: seenThrough(world.servers, (server) => life.of(server)),
      metaStore: life.of(world.metaStore),
    };
    const plan = await planned(open(world));
    await applyRepair({ cluster, plan, journal: newJournal(cluster).journal }).catch((error) =>
      expect(error).toBeInstanceOf(Killed),
    );
    expect(await texts(world.client({ archive: open(world).archive }))).toEqual(ALL);
    expect(await repair(open(world)), `after ${calls} calls`).toMatchObject(DONE);
    expect(await segmentOf(world)).not.toHaveProperty('archive');
    expect(await readServers(world)).toEqual(ALL);
    if (!life.ended) return expect(calls).toBeGreaterThan(20);
  }
}, 600_000);

test('keeps the archive if no new copy could be made', async () => {
  const world = await restored();
  const cluster = open(world);
  const plan = await planned(cluster);
  for (const id of world.servers.keys()) world.server(id).kill();
  await applyRepair({ cluster, plan, journal: newJournal(cluster).journal });
  expect(await segmentOf(world)).toMatchObject({ kind: 'archive' });
});

test('copies only the untrimmed entries, and a later trim deletes the copies', async () => {
  const world = await restored();
  await world.client().trim(3n);
  expect(await repair(open(world))).toMatchObject({ ...DONE, added: 9 });
  expect(await readServers(world)).toEqual(ALL.slice(3));
  const { logletId, copies } = await segmentOf(world);
  await world.client().trim(6n);
  for (const copy of copies) expect(await world.loglets(copy.serverId)).not.toContain(logletId);
});

test('gives each stripe a copy even if there are too few servers for all copies', async () => {
  const holders = [...OLD, 's7', 's8', 's9'];
  const world = await backedUp(
    { kind: 'striped', stripes: 2, separateNodesets: true, servers: holders.map(serverId) },
    9,
  );
  expect(separateStripes((await segmentOf(world)).nodeset)).toBe(2);
  for (const id of holders) world.server(id).kill();
  await restore(world);
  expect(await repair(open(world))).toMatchObject({ failed: [], again: false });
  expect(await segmentOf(world)).toMatchObject({ kind: 'striped' });
  expect(await readServers(world)).toEqual(ALL);
});

test('restores around a damaged object, and a returning disk fills the gap', async () => {
  const world = await backedUp();
  await rot(world);
  for (const id of OLD) world.server(id).kill();
  await restore(world);
  expect(await repair(open(world))).toMatchObject(DONE);
  expect(await readServers(world, { from: 4n })).toEqual(ALL.slice(4));
  await expect(readServers(world)).rejects.toMatchObject({ code: 'E_POSITIONS_LOST' });
  world.server('s1').restart();
  expect(await repair(open(world))).toMatchObject({ healed: 6 });
  world.server('s1').kill();
  expect(await readServers(world)).toEqual(ALL);
});

test('a repair that meets a damaged object reports it, and continues past it once the loss is accepted', async () => {
  const world = await restored();
  await rot(world);
  expect((await repair(open(world))).failed).toHaveLength(3);
  expect(await codes(open(world))).toEqual(
    expect.arrayContaining(['SEGMENT_LOST', 'RESTORED_ENTRIES_UNREADABLE']),
  );
  const { accepted } = await verify(open(world), { release: true, acceptLoss: () => ACCEPTING });
  expect(accepted).toEqual([{ logId: LOG, positions: [{ from: 2n, to: 4n }] }]);
  expect(await repair(open(world))).toMatchObject(DONE);
  expect(await codes(open(world))).toEqual(['LOSS_RECORDED', 'ARCHIVE_MISSING']);
  expect(await readServers(world, { to: 2n })).toEqual(ALL.slice(0, 2));
  expect(await readServers(world, { from: 4n })).toEqual(ALL.slice(4));
});

test('a rebuild keeps the later copies of a segment with a gap', async () => {
  const world = await backedUp();
  await rot(world);
  for (const id of OLD) world.server(id).kill();
  await restore(world);
  await repair(open(world));
  expect(await texts(await rebuild(world), { from: 4n })).toEqual(ALL.slice(4));
});

test('counts no archive that the configured repository lacks', async () => {
  const world = await restored();
  const moved = open(world, new MemoryRepository());
  expect(await codes(moved)).toEqual(expect.arrayContaining(['SEGMENT_LOST', 'RESTORED_ENTRIES_UNREADABLE']));
  const [log] = (await planRebuild(moved, { into: world.metaStore })).logs;
  expect(log.loss).toMatchObject({ lost: [{ from: 0n, to: 6n }], safe: [{ from: 6n }] });
  await repair(moved);
  expect(await texts(world.client({ archive: open(world).archive }))).toEqual(ALL);
});

test('takes an unreachable repository neither for a copy nor for a loss', async () => {
  const world = await restored();
  const outage = new PortError('unavailable', { subject: 'get', message: 'no answer' });
  const cut = open(world, withMethods(world.repository, { get: () => Promise.reject(outage) }));
  expect(await codes(cut)).toEqual(['RESTORED_ENTRIES_UNREADABLE', 'REPOSITORY_UNREACHABLE']);
  const [log] = (await planRebuild(cut, { into: world.metaStore })).logs;
  expect(log.loss).toMatchObject({ lost: [], possiblyLost: [{ from: 0n, to: 6n }] });
  expect(await verify(cut, { release: true, acceptLoss: () => ACCEPTING })).toMatchObject({
    accepted: [],
    ok: false,
  });
});

test('retire counts an object only if it can be read', async () => {
  const world = await restored('down');
  world.server('s1').restart();
  const plan = async () =>
    planRetire(await observeRetire(open(world), serverId('s1'), { acceptLoss: new Set(), destroyed: false }));
  expect(await plan()).toMatchObject({ decision: 'apply' });
  await rot(world);
  expect(await plan()).toMatchObject({ decision: 'refuse', logs: [{ onlyHere: [{ from: 2n, to: 4n }] }] });
});

test('a backup replaces the object that a verification found damaged, from a server that has returned', async () => {
  const world = await restored('down');
  await rot(world);
  world.server('s1').restart();
  expect(await verify(open(world))).toMatchObject({ verdict: 'risk' });
  await backUp(open(world));
  world.server('s1').kill();
  expect(await texts(world.client({ archive: open(world).archive }))).toEqual(ALL);
  expect(await codes(open(world))).not.toContain('RESTORED_ENTRIES_UNREADABLE');
});

test.each([
  [2, 'proven'],
  // The destroyed disk alone could have sealed the loglet and held a successor.
  [1, 'unproven'],
])(
  'after each disk was replaced in turn, a log whose nodesets need %i servers is %s',
  async (minNodesetSize, verdict) => {
    const nextRules = [{ durability: { kind: 'all' } as const, minNodesetSize, minZones: 0 }];
    const world = await TestCluster.start({ servers: 3, nextRules });
    const cluster = operationsOn(world);
    await world.client().reconfigure();
    for (const id of [...OLD, ...OLD]) {
      await replaceDisk(world, cluster, id);
      await world.client().reconfigure();
      if ((await codes(cluster)).includes('SEGMENT_UNDER_REPLICATED')) await repair(cluster);
    }
    expect((await planRebuild(cluster)).logs).toMatchObject([{ verdict }]);
  },
);

/** The repair makes its copies, but is killed before it records them in the chain. */
async function interruptRepair(world: TestCluster, ...replace: string[]): Promise<void> {
  const metaStore = withMethods(world.metaStore, { compareAndSet: () => Promise.reject(new Killed()) });
  await expect(repair({ ...open(world), metaStore }, ...replace)).rejects.toThrow(Killed);
}

async function planRetirement(world: TestCluster, id: string) {
  const consent = { acceptLoss: new Set<never>(), destroyed: false };
  return planRetire(await observeRetire(open(world), serverId(id), consent));
}

test.each(['the repository', 'the nodeset'])(
  'assess is critical and advises a repair if %s is lost after an interrupted repair',
  async (lost) => {
    const world = await (lost === 'the repository' ? restored() : backedUp());
    await interruptRepair(world, ...(lost === 'the nodeset' ? OLD : []));
    expect(await codes(open(world))).not.toContain('COPIES_UNRECORDED');
    if (lost === 'the nodeset') for (const id of OLD) await replaceDisk(world, open(world), id);
    const cluster = open(world, new MemoryRepository());
    const { findings, next, logs } = await assess(cluster);
    expect(findings).toContainEqual(
      expect.objectContaining({ code: 'COPIES_UNRECORDED', severity: 'critical' }),
    );
    expect(logs[0]?.segments.flatMap(({ missing }) => missing)).toEqual([{ from: 0n, to: 6n }]);
    expect(next?.command.verb).toBe('repair');
    expect(await verify(cluster)).toMatchObject({ verdict: 'risk' });
    if (lost === 'the nodeset') await expect(restore(world)).rejects.toThrow(/needs a repair/);
    await repair(cluster);
    expect(await codes(cluster)).not.toContain('COPIES_UNRECORDED');
    expect(await readServers(world)).toEqual(ALL);
  },
);

test('retire keeps the last copy that readers use, although an interrupted repair has made others', async () => {
  const world = await backedUp();
  for (const id of ['s2', 's3']) await replaceDisk(world, open(world), id);
  await interruptRepair(world);
  expect(await planRetirement(world, 's1')).toMatchObject({
    decision: 'refuse',
    logs: [{ onlyHere: [{ from: 0n, to: 6n }] }],
  });
});

test('retire keeps the copy of an interrupted repair once the listed copies are lost', async () => {
  const world = await backedUp();
  await interruptRepair(world, ...OLD);
  await world.client().reconfigure({ servers: OLD.map(serverId) });
  expect(await planRetirement(world, 's4')).toMatchObject({ decision: 'apply' });
  for (const id of OLD) await replaceDisk(world, open(world), id);
  expect(await planRetirement(world, 's4')).toMatchObject({
    decision: 'refuse',
    logs: [{ onlyHere: [{ from: 0n, to: 6n }] }],
  });
});

test('a reader with an older chain skips a restored segment that was trimmed and deleted', async () => {
  const world = await restored();
  const reader = world.client({ archive: open(world, new MemoryRepository()).archive });
  await reader.append(payloads('new'));
  await verify(open(world), { release: true });
  await world.client().trim(6n);
  expect(await texts(reader)).toEqual(['new']);
});

test('a reader without keys gets the entries of partly filled copies, and then a retryable error', async () => {
  const world = await restored();
  await rot(world);
  await repair(open(world));
  const keyless = open(world, absentRepository('s3://backups', new MissingKey('s3://backups', 'key.pem')));
  const positions = [];
  const reading = async () => {
    for await (const { position } of read(logContext(keyless, LOG), {})) positions.push(position);
  };
  await expect(reading()).rejects.toMatchObject({
    code: 'E_REPOSITORY_UNAVAILABLE',
    context: { position: '2' },
  });
  expect(positions).toEqual([0n, 1n]);
});
