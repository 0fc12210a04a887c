import { describe, expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { orderText } from '../../../../src/commands/restore/native/point/order.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { logId } from '../../../../src/core/ids.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, texts } from '../../../support/cluster.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const FIRST = { appendFirst: true };
const LARGE = { readsUpTo: 0 };

async function lostSite(world = {}) {
  const site = await RestoredSite.withHistory(world);
  site.lose();
  return site;
}

const read = async (site) => (await texts(site.log())).join('');

describe.each(['best-effort', 'required'])('with %s snapshots', (snapshots) => {
  test('a restore that is killed before it has copied anything leaves a log that works', async () => {
    const site = await lostSite({ snapshots });
    await site.killRestore('latest', 'repair', FIRST);
    await site.log().append(payloads('X'));
    expect(await read(site)).toBe('abcdefgX');
    expect(await site.codes()).toEqual(['SEGMENT_ONLY_IN_REPOSITORY']);
    expect(await site.advice()).toBe('vlog-dr repair');
    const [log] = (await assess(site.open().cluster)).logs;
    expect(log.segments[0].shortCopies).toHaveLength(log.segments[0].nodeset.length);
    expect(log.ifMetaStoreLost.verdict).toBe('proven');

    expect(await site.restore()).toBe('abcdefgX');
    expect(await site.codes()).toEqual([]);
    for (const key of await site.listArchiveKeys(CLUSTER_ID)) await site.world.repository.delete(key);
    expect(await read(site)).toBe('abcdefgX');
  });

  test.each([
    ['provision', 0],
    ['provision', 3],
    ['compareAndSet', 0],
    ['activate', 0],
    ['close', 0],
    ['compareAndSet', 1],
  ])('a restore that is killed at %s %i is finished without the flag', async (method, after) => {
    const site = await lostSite({ snapshots });
    await site.killRestore('latest', method, { ...FIRST, after });
    expect(await site.restore()).toBe('abcdefg');
    expect(await site.codes()).toEqual([]);
  });
});

test.each([FIRST, LARGE])('each stored object is downloaded once (%o)', async (options) => {
  const site = await lostSite();
  const stored = await site.listObjects(CLUSTER_ID);
  const { repository } = site.world;
  const get = repository.get.bind(repository);
  const got = [];
  repository.get = (key) => {
    got.push(key);
    return get(key);
  };
  const plan = await site.plan('latest', options);
  expect(got.filter((key) => stored.includes(key))).toEqual([]);
  expect(orderText(plan).join()).toContain('NOT READ: 3 objects');
  expect((await site.apply(plan)).exit).toBe(0);
  expect(got.filter((key) => stored.includes(key)).sort()).toEqual(stored);
});

test('a rotten object fails the restore, and does not stop appends', async () => {
  const site = await lostSite();
  await site.rot((await site.listObjects(CLUSTER_ID))[1]);
  const result = await site.apply(await site.plan('latest', FIRST));
  expect(result).toMatchObject({ exit: 3, text: expect.stringContaining('Positions 2 to 4') });
  await site.log().append(payloads('X'));
  expect(await site.codes()).toContain('SEGMENT_LOST');
  expect((await site.apply(await site.plan())).exit).toBe(3);
});

test('a missing object needs consent before the first append, and becomes a gap', async () => {
  const site = await lostSite();
  await site.world.repository.delete((await site.listObjects(CLUSTER_ID))[1]);
  expect((await site.plan('latest', FIRST)).decision).toBe('refuse');
  const result = await site.apply(await site.plan('latest', { ...FIRST, acceptLoss: new Set([LOG]) }));
  expect(result.results.uncopied).toBeUndefined();
  expect(await texts(site.log(), { from: 4n })).toEqual([...'efg']);
});

test('in the usual order, damage that only the copy finds opens no log, and leaves every choice', async () => {
  const site = await RestoredSite.start();
  const early = await site.archive('a');
  await site.compact();
  await site.archive('b');
  await site.compact();
  site.lose();
  await site.rot((await site.listObjects(CLUSTER_ID))[1]);
  await expect(site.restore('latest', LARGE)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  expect((await assess(site.open().cluster)).findings[0].message).toContain('a damaged or missing object');
  expect(await site.open().cluster.metaStore.list()).toEqual([]);
  expect(await site.plan('latest', LARGE)).toMatchObject({
    decision: 'refuse',
    logs: [{ unreadable: [{ from: 1n, to: 2n }] }],
  });
  expect(await site.restore(early, LARGE)).toBe('a');
});

test('the copy continues after one log was trimmed in part, and another entirely', async () => {
  const site = await RestoredSite.withHistory();
  const queue = logId('queue');
  await site.log(queue).create({ clusterId: CLUSTER_ID });
  await site.log(queue).append(payloads('q'));
  await site.archive('h');
  site.lose();
  await site.killRestore('latest', 'repair', FIRST);
  await site.log().trim(3n);
  await site.log(queue).append(payloads('r'));
  await site.log(queue).trim(2n);
  await site.world.repository.delete((await site.listObjects(CLUSTER_ID))[0]);
  expect((await site.apply(await site.plan())).exit).toBe(0);
  expect(await read(site)).toBe('defgh');
});

test('the flag takes over a restore that began in the usual order', async () => {
  const site = await lostSite();
  await site.killRestore('latest', 'repair', { after: 4 });
  await site.killRestore('latest', 'repair', FIRST);
  await site.log().append(payloads('X'));
  expect(await site.restore()).toBe('abcdefgX');
  expect(await site.codes()).toEqual([]);
});

test('with read-only access, the history is copied first', async () => {
  const site = await lostSite();
  const deny = () => Promise.reject(new PortError('denied', { subject: 'put', message: 'it is read-only' }));
  const wrap = (port) => ('putIfAbsent' in port ? withMethods(port, { putIfAbsent: deny, put: deny }) : port);
  expect((await site.apply(await site.plan('latest', FIRST), wrap)).exit).toBe(0);
  expect(await read(site)).toBe('abcdefg');
});

test.each([0, 1])(
  'assess does not count the damaged object %i as a backup, and the error names its real key',
  async (index) => {
    const site = await lostSite();
    const key = (await site.listObjects(CLUSTER_ID))[index];
    await site.rot(key);
    await site.apply(await site.plan('latest', FIRST));
    const { ifAllLost } = await assess(site.open().cluster);
    expect(ifAllLost).toEqual({ restorableAt: null, lostEntries: 2n });
    await expect(read(site)).rejects.toThrow(key);
  },
);

test('before its first moment, a total loss returns the cluster to the restored one', async () => {
  const site = await lostSite();
  const plan = await site.plan('latest', FIRST);
  await site.apply(plan);
  await site.log().append(payloads('X'));
  expect((await assess(site.open().cluster)).ifAllLost).toEqual({
    restorableAt: plan.point.at,
    lostEntries: 1n,
  });
});

test('a restore that is repeated after the loss of the MetaStore leads to its rebuild', async () => {
  const site = await lostSite();
  await site.killRestore('latest', 'repair', FIRST);
  site.lose([]);
  expect((await site.plan('latest', FIRST)).problems.join()).toContain('Do not empty these servers');
  expect(await site.advice()).toContain('rebuild-metastore');
});

test.each([FIRST, LARGE])('the run that finishes a restore announces the new id (%o)', async (options) => {
  const site = await lostSite();
  await site.killRestore('latest', 'repair', options);
  expect((await site.apply(await site.plan())).text).toContain(`id is now ${site.configured}`);
});

test('the entries after an accepted gap survive the next total loss', async () => {
  const site = await lostSite();
  await site.rot((await site.listObjects(CLUSTER_ID))[1]);
  await site.apply(await site.plan('latest', { ...LARGE, acceptLoss: new Set([LOG]) }));
  await site.archive('X');
  expect((await assess(site.open().cluster)).ifAllLost.lostEntries).toBe(0n);
  site.lose();
  await site.apply(await site.plan());
  expect(await texts(site.log(), { from: 4n })).toEqual([...'efgX']);
});

test('the estimate of the copy grows with the bytes and with the entries', async () => {
  const plan = await (await lostSite()).plan('latest', FIRST);
  const estimate = (end) => orderText({ ...plan, logs: [{ ...plan.logs[0], bytes: 300 * 2 ** 20, end }] })[0];
  expect(estimate(100_000n)).toContain('about 12.0 s');
  expect(estimate(3_000_000n)).toContain('about 41.0 s');
  const far = orderText({ ...plan, transferMs: 90_000 })[0];
  expect(far).toContain("about 90.0 s over this machine's link");
});
