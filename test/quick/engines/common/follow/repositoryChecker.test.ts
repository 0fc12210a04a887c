import { expect, test, vi } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import type { Chain } from '../../../../../src/core/native/chain.ts';
import { Alarms } from '../../../../../src/engines/common/follow/alarms.ts';
import type { Inspection, Inspector } from '../../../../../src/engines/common/follow/checks/inspection.ts';
import {
  CountedRepository,
  RepositoryChecker,
} from '../../../../../src/engines/common/follow/checks/repositoryChecker.ts';
import { NativeInspector } from '../../../../../src/engines/native/follow/nativeInspector.ts';
import { toPortError } from '../../../../../src/repository/backends/bucketFailures.ts';
import { KnownDamage } from '../../../../../src/repository/checks/knownDamage.ts';
import type { SnapshotDocument } from '../../../../../src/repository/native/snapshots/format.ts';
import { Snapshots } from '../../../../../src/repository/native/snapshots/snapshots.ts';
import type { Repository } from '../../../../../src/repository/repository.ts';
import { silentReporter, withMethods } from '../../../../../src/system/ports.ts';
import { TestCluster } from '../../../../support/cluster.ts';
import { longChain } from '../../../../support/longChains.ts';
import { MemoryRepository } from '../../../../support/memory/repository.ts';
import { operationsOn } from '../../../../support/recovery.ts';
import { keysWith } from '../../../../support/restateRecords.ts';
import { SeededRandom } from '../../../../support/seededRandom.ts';
import { fixedParts } from '../../../../support/snapshots.ts';
import { VirtualClock } from '../../../../support/virtualClock.ts';

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const { signal } = new AbortController();

function createChecker(repository: Repository, bytesPerHour = Infinity) {
  const [clock, counted] = [new VirtualClock(), new CountedRepository(repository)];
  const events: string[] = [];
  const alarms = new Alarms((event) => events.push(`${event.event} ${'kind' in event ? event.kind : ''}`));
  const deps = { counted, clock, random: new SeededRandom(), reporter: silentReporter, alarms };
  const checker = new RepositoryChecker(deps, { everyMs: undefined, bytesPerHour });
  const runFor = async (ms: number, inspect: () => Promise<Partial<Inspection>>): Promise<void> => {
    const [stop, until] = [new AbortController(), clock.now() + ms];
    const inspector: Inspector = {
      cluster: () => 7n,
      inspect: async () => {
        if (clock.now() >= until) stop.abort();
        return { newest: [], older: [], keys: [], repair: async () => {}, ...(await inspect()) };
      },
    };
    await checker.run(inspector, stop.signal);
  };
  return { checker, counted, events, alarms, clock, runFor };
}

async function followLongChain(difference: Partial<Chain> = {}) {
  const repository = new MemoryRepository();
  const clock = new VirtualClock();
  const snapshots = new Snapshots({ repository, ...fixedParts, clock });
  const repositoryId = await snapshots.ensureRepositoryIdentity();
  await snapshots.saveConfig('the configuration');
  const policy = difference.snapshots && { snapshots: { ...difference.snapshots, repositoryId } };
  const held = (await snapshots.ensureSnapshot(longChain(330, policy))).document as SnapshotDocument;
  const { checker, counted, events } = createChecker(repository);
  const inspector = new NativeInspector({
    cluster: { ...operationsOn(await TestCluster.empty()), clusterId: held.clusterId },
    snapshots,
    damage: counted.damage,
    writtenBy: 'a test',
    config: 'the configuration',
    listHeld: () => [held],
    keeper: undefined,
  });
  const check = () => clock.sleep(1_000).then(() => checker.check(inspector, signal));
  expect(await check()).toBe(true);
  return { repository, snapshots, held, events, check };
}

test.each([
  ['one copy of each part', '-a.json'],
  ['both copies of each part', '/chain-parts/'],
  ['the document and the opening', '/logs/'],
  ['every object', 'clusters/'],
])('the follower restores a long snapshot exactly after the loss of %s', async (_, part) => {
  const { repository, snapshots, held, events, check } = await followLongChain();
  for (const isRemoved of [true, false]) {
    for (const key of await keysWith(repository, part))
      await (isRemoved ? repository.delete(key) : repository.put(key, Buffer.from('{}')));
    await check();
    await check();
    expect(events.splice(0)).toEqual(['alarm backupDamaged', 'cleared backupDamaged']);
    expect(await snapshots.read(held)).toEqual(held);
    expect(await snapshots.loadConfig()).toMatchObject({ text: 'the configuration' });
  }
});

test('the follower keeps its alarm, and does not recreate the identity of a repository that a log requires', async () => {
  const { repository, events, check } = await followLongChain({ snapshots: { mode: 'required' } });
  await repository.delete('repository.json');
  await check();
  await check();
  expect(events).toEqual(['alarm backupDamaged']);
  expect(await repository.get('repository.json')).toBeUndefined();
});

test('in an hour, the check of a large repository stays within its requests and its download budget', async () => {
  const read: string[] = [];
  const get = async (key: string): Promise<undefined> => void read.push(key);
  const { counted, runFor } = createChecker(
    withMethods<Repository>(new MemoryRepository(), { get }),
    16 * MIB,
  );
  const keys = Array.from({ length: 2_000 }, (_, index) => `${index}.records`);
  let listings = 0;
  await runFor(HOUR_MS, async () => {
    for (let log = 0; log < 200; log += 1, listings += 1) await keysWith(counted.damage.intact, '');
    return { keys };
  });
  expect(listings).toBeLessThanOrEqual(3_600 + 200);
  expect(read.length).toBeGreaterThan(200);
  expect(read.length).toBeLessThanOrEqual((16 * MIB) / (64 * 1024));
  expect(new Set(read).size).toBe(read.length);
});

const LOST = { key: 'k', state: 'missing', problem: 'It is needed.' } as const;

test('a repair that does not help is repeated less and less often, and an older loss is reported once', async () => {
  const { events, runFor } = createChecker(new MemoryRepository());
  const repair = vi.fn(async () => {});
  await runFor(3 * HOUR_MS, async () => ({ older: [LOST], repair }));
  expect(repair.mock.calls.length).toBeGreaterThan(5);
  expect(repair.mock.calls.length).toBeLessThan(12);
  expect(events).toEqual(['alarm olderBackupDamaged']);
});

test('objects that are missing only while a prune runs raise no alarm', async () => {
  const { events, runFor } = createChecker(new MemoryRepository());
  const answers = [[LOST], [{ ...LOST, key: 'another' }]];
  await runFor(60_000, async () => ({ newest: answers.pop() ?? [] }));
  expect(events).toEqual([]);
});

test('a check that keeps failing raises an alarm, and does not count as a check', async () => {
  const { checker, events, runFor } = createChecker(new MemoryRepository());
  await runFor(60_000, () => Promise.reject(new PortError('denied', { subject: 'list', message: 'no' })));
  expect(events).toEqual(['alarm verifyFailing']);
  expect(checker.status.checks).toBe(0);
});

test.each([
  [[], async () => ({})],
  [['alarm backupDamaged'], async () => ({ newest: [LOST] })],
  [
    ['alarm verifyFailing'],
    () => Promise.reject(new PortError('denied', { subject: 'list', message: 'no' })),
  ],
])('the check at the stop reports %j without repairing anything', async (expected, inspect) => {
  const { checker, events } = createChecker(new MemoryRepository());
  const empty = { newest: [], older: [], keys: [], repair: expect.unreachable };
  await checker.checkAtStop({ cluster: () => 7n, inspect: async () => ({ ...empty, ...(await inspect()) }) });
  expect(events).toEqual(expected);
});

/** A repository that lists `cold.records`, but refuses to return it while `state.isRefused` is set. */
function refusingOne(name: string) {
  const [state, memory] = [{ isRefused: true }, new MemoryRepository()];
  const refusal = toPortError('get', { name, message: 'no', status: 403, codes: [] }, { writes: false });
  const get = (key: string) =>
    state.isRefused && key === 'cold.records' ? Promise.reject(refusal) : memory.get(key);
  return { state, repository: withMethods<Repository>(memory, { get }) };
}

test.each(['InvalidObjectState', 'BlobArchived'])(
  'an object in an archive storage class (%s) counts as damaged',
  async (name) => {
    const { repository } = refusingOne(name);
    const { events, runFor } = createChecker(repository);
    const repair = vi.fn(async () => {});
    await runFor(60_000, async () => ({ keys: ['cold.records'], repair }));
    expect(events).toEqual(['alarm olderBackupDamaged']);
    expect(repair).toHaveBeenCalled();
    expect((await KnownDamage.read(repository, 7n)).problems).toMatchObject([
      { key: 'cold.records', problem: expect.stringContaining('archive storage class') },
    ]);
  },
);

test('one refused object keeps an alarm active, although most checks read only other objects', async () => {
  const { state, repository } = refusingOne('AccessDenied');
  const { events, runFor } = createChecker(repository, 16 * MIB);
  const keys = ['cold.records', ...Array.from({ length: 20 }, (_, index) => `${index}.records`)];
  await runFor(HOUR_MS / 4, async () => ({ keys }));
  expect(events).toEqual(['alarm verifyFailing']);
  state.isRefused = false;
  await runFor(60_000, async () => ({ keys }));
  expect(events).toEqual(['alarm verifyFailing', 'cleared verifyFailing']);
});

test.each(['archiveFailing', 'repositoryFailing'])(
  'checks at once when %s clears, because the repository may have returned without its objects',
  async (kind) => {
    const { alarms, clock, runFor } = createChecker(new MemoryRepository());
    const [began, checks] = [clock.now(), []];
    alarms.raise(kind, null, 'The bucket does not exist.');
    void clock.sleep(3_500).then(() => alarms.clear(null, kind));
    await runFor(30_000, async () => {
      checks.push(clock.now() - began);
      return {};
    });
    expect(checks).toEqual([0, 4_000, 34_000]);
  },
);
