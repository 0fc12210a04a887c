import { expect, onTestFinished, test, vi } from 'vitest';
import { LogWatch } from '../../../../src/engines/native/archive/logWatch.ts';
import { backupNow } from '../../../../src/engines/native/backup/backupChains.ts';
import { readRepository } from '../../../../src/engines/native/observe/inventories.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { LOG } from '../../../support/cluster.ts';
import { archivedLog, runUntilMoment } from '../../../support/nativeArchive.ts';

/** Returns a function that lists the keys or prefixes that were requested since, and that match a pattern. */
function watch(repository, method: 'get' | 'list') {
  const spy = vi.spyOn(repository, method);
  onTestFinished(() => spy.mockRestore());
  return (pattern: RegExp): string[] => spy.mock.calls.map(([key]) => key).filter((key) => pattern.test(key));
}

const SNAPSHOTS_OF_A_LOG = /\/logs\/[^/]+\//;

test('a backup lists and reads the snapshot of an unchanged chain once', async () => {
  const { ops, cluster } = await archivedLog();
  await backupNow(ops);
  const [listed, read] = [watch(cluster.repository, 'list'), watch(cluster.repository, 'get')];
  expect((await backupNow(ops)).logs).toMatchObject([{ outcome: 'there' }]);
  expect([listed(SNAPSHOTS_OF_A_LOG).length, read(SNAPSHOTS_OF_A_LOG).length]).toEqual([1, 1]);
});

test('an archiver reads the registers of many logs at once', async () => {
  const { ops, archive, createLog } = await archivedLog();
  for (let name = 2; name <= 20; name += 1) await createLog(String(name));
  let [running, most] = [0, 0];
  const newest = async () => {
    running += 1;
    await ops.clock.sleep(100);
    most = Math.max(most, running--);
  };
  const cluster = { ...ops, snapshots: withMethods(ops.snapshots, { newest }) };
  await new LogWatch({ cluster, archive }, undefined).refresh();
  expect(most).toBe(20);
});

test('an observation finds the newest snapshots without a listing for each log', async () => {
  const { ops, cluster } = await archivedLog();
  await backupNow(ops);
  const listed = watch(cluster.repository, 'list');
  expect((await readRepository(ops)).chains).toMatchObject([{ chain: await ops.metaStore.get(LOG) }]);
  expect(listed(SNAPSHOTS_OF_A_LOG)).toEqual([]);
});

test('an observation lists a log again if its listed snapshots have been pruned', async () => {
  const { ops } = await archivedLog();
  await backupNow(ops);
  const chain = await ops.metaStore.get(LOG);
  async function* listDocuments() {
    const { generation, version } = chain;
    await ops.snapshots.ensureSnapshot({ ...chain, version: version + 1 });
    await ops.snapshots.remove(chain);
    yield [LOG, [{ logId: LOG, generation, version }]];
  }
  const { chains } = await readRepository({
    ...ops,
    snapshots: withMethods(ops.snapshots, { listDocuments }),
  });
  expect(chains).toMatchObject([{ chain: { version: chain.version + 1 } }]);
});

test('reading a moment with open batches lists the data of a log once', async () => {
  const { cluster, archiveEntries, readMoment } = await archivedLog();
  await archiveEntries('a');
  const listed = watch(cluster.repository, 'list');
  expect((await readMoment())[LOG].at(-1)).toBe('a');
  expect(listed(/\/data\//)).toHaveLength(1);
});

test('a moment stays readable if a period is compacted and pruned after its log was listed', async () => {
  const { cluster, archiveEntries, startArchiver, append, readMoment, listKeys } = await archivedLog();
  const { repository } = cluster;
  await archiveEntries('a');
  const earlier = await listKeys('.batch');
  const second = startArchiver();
  await runUntilMoment(second);
  await append('b');
  await runUntilMoment(second);
  const later = (await listKeys('.batch')).filter((key) => !earlier.includes(key));
  const listed = watch(repository, 'list');
  const get = repository.get.bind(repository);
  const prune = async () => {
    await second.close();
    for (const batch of later) await repository.delete(batch);
  };
  let pruned: Promise<void> | undefined;
  repository.get = async (key) => {
    if (later.includes(key) && listed(/\/data\//).length > 0) {
      pruned ??= prune();
      await pruned;
    }
    return await get(key);
  };
  expect((await readMoment())[LOG].slice(-2)).toEqual(['a', 'b']);
  expect(pruned).toBeDefined();
});
