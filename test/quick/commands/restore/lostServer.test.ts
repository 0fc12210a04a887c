import { describe, expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { listNarrowLogs } from '../../../../src/engines/native/restore/placeRestored.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { LOG, texts } from '../../../support/cluster.ts';
import { applied, planned } from '../../../support/recovery.ts';
import { repair, wipe } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

describe.each([
  ['a partial', 'repair', 3],
  ['a complete', 'compareAndSet', 0],
])('if the loss of a disk makes a restore leave %s loglet behind', (_, method, after) => {
  async function loseDisk() {
    const site = await RestoredSite.withHistory();
    site.lose();
    await site.killRestore('latest', method, { after });
    wipe(site.world, 's2');
    return site;
  }

  async function loseAndRebuildMetaStore(site) {
    site.lose([]);
    const { cluster } = site.open();
    const request = { into: cluster.metaStore, extra: { useRepository: true } };
    const plan = await planned(cluster, request);
    expect(plan.logs).toMatchObject([{ verdict: 'proven' }]);
    await applied(cluster, plan, request);
  }

  test('the restored cluster is healthy, and its MetaStore can be rebuilt', async () => {
    const site = await loseDisk();
    await site.restore();
    await site.archive('X');
    expect(await site.codes()).toEqual([]);
    await loseAndRebuildMetaStore(site);
    expect((await texts(site.log())).join('')).toBe('abcdefgX');
  });

  test('that loglet is no fork after the restored segment was trimmed', async () => {
    const site = await loseDisk();
    await site.restore();
    for (const entry of 'XYZUVWXYZUVW') {
      await site.archive(entry);
      await site.log().reconfigure();
    }
    await site.log().trim(18n);
    await site.archive('!');
    expect(await site.codes()).toEqual([]);
    await loseAndRebuildMetaStore(site);
  });

  test('a rebuild finds no fork before the log is opened', async () => {
    const site = await loseDisk();
    await site.killRestore('latest', 'compareAndSet');
    await loseAndRebuildMetaStore(site);
    expect(await site.restore()).toBe('abcdefg');
  });
});

/** Restores a lost site, while a server goes down for `awayMs` at each of these calls to it. */
async function restoreWithOutage(
  { method = 'repair', calls = [2], awayMs = 3_000, ...options },
  site?: RestoredSite,
) {
  site ??= await RestoredSite.withHistory();
  site.lose();
  const { clock } = site.world;
  const server = site.world.server('s2');
  let seen = 0;
  const fail = (...args) => {
    seen += 1;
    if (calls.includes(seen)) {
      server.kill();
      if (awayMs < Infinity) void clock.sleep(awayMs).then(() => server.restart());
    }
    return server[method](...args);
  };
  const wrap = (port) => (port === server ? withMethods(port, { [method]: fail }) : port);
  const plan = await site.plan('latest', options);
  const startedAt = clock.now();
  const { exit = 0, next } = await site.apply(plan, wrap);
  return { site, exit, next, tookMs: clock.now() - startedAt };
}

/** The tails of the restored loglets on each of these servers. */
function readRestoredTails({ world }: RestoredSite, ids = ['s1', 's2', 's3']) {
  return Promise.all(
    ids.map(async (id) =>
      (await toArray(world.server(id).inventory()))
        .filter(({ state }) => state?.descriptor.restored)
        .map(({ state }) => state.localTail),
    ),
  );
}

test.each([
  { method: 'provision', calls: [1] },
  { method: 'seal', calls: [1] },
  { method: 'seal', calls: [2] },
  { method: 'repair', awayMs: 45_000 },
  { method: 'repair', awayMs: 45_000, appendFirst: true },
])('a restore waits for a server that restarts (%o)', async (outage) => {
  const { site, exit, next } = await restoreWithOutage(outage);
  expect(exit).toBe(0);
  expect(String(next)).toBe('vlog-dr verify');
  expect(await readRestoredTails(site)).toEqual([[7n], [7n], [7n]]);
  expect((await texts(site.log())).join('')).toBe('abcdefg');
});

test('a restore outlasts any number of restarts while its copy advances', async () => {
  const site = await RestoredSite.start();
  await site.archive(...'abcdefghijklmnopqrstuvwxyz'.repeat(2));
  await restoreWithOutage({ calls: [4, 10, 16, 22, 28, 34, 40] }, site);
  expect(site.world.warnings.filter((text) => text.includes('s2 is unreachable'))).toHaveLength(7);
  expect(await readRestoredTails(site)).toEqual([[52n], [52n], [52n]]);
});

test('a restore waits only once for a lost server, and deletes the copies that it gives up', async () => {
  const { site, tookMs } = await restoreWithOutage({ awayMs: Infinity });
  expect(tookMs).toBeLessThan(70_000);
  expect(site.world.warnings.join()).toContain('The history of log 1 is stored on fewer servers');
  expect(await readRestoredTails(site, ['s1', 's3'])).toEqual([[7n], [7n]]);
});

test('a repair gives the history and the open segment their copies after the server has returned', async () => {
  const { site } = await restoreWithOutage({ awayMs: Infinity });
  await site.archive('X');
  site.world.server('s2').restart();
  expect(await site.codes()).toEqual(['SEGMENT_UNDER_REPLICATED']);
  expect(await site.advice()).toBe('vlog-dr repair');

  const { cluster } = site.open();
  expect(await repair(cluster)).toMatchObject({ added: 8, failed: [], left: [], again: false });
  const { findings, logs } = await assess(cluster);
  expect(findings.filter(({ code }) => code.includes('REPLICAT'))).toEqual([]);
  expect(logs[0].segments.at(-1).nodeset).toHaveLength(3);
  expect(await readRestoredTails(site)).toEqual([[7n], [7n], [7n]]);
  for (const id of ['s1', 's3']) site.world.server(id).kill();
  expect((await texts(site.log(), { to: 8n })).join('')).toBe('abcdefgX');
});

test.each([{}, { appendFirst: true }])(
  'a restore on too few servers leads to the repair (%o)',
  async (order) => {
    const { site, next } = await restoreWithOutage({ awayMs: Infinity, ...order });
    expect(String(next)).toBe('vlog-dr assess');
    site.world.server('s2').restart();
    await site.archive('X');
    expect(await site.advice()).toBe('vlog-dr repair');
  },
);

test('a server that cannot delete its discarded copy is reported, and does not stop the others', async () => {
  const site = await RestoredSite.withHistory();
  site.lose();
  await site.killRestore('latest', 'compareAndSet');
  wipe(site.world, 's2');
  const drop = () => Promise.reject(new PortError('unavailable', { subject: 'drop', message: 'EIO' }));
  const wrap = (port) => (port === site.world.server('s1') ? withMethods(port, { drop }) : port);
  await site.apply(await site.plan(), wrap);
  expect.soft(await readRestoredTails(site, ['s1', 's3'])).toEqual([[7n, 7n], [7n]]);
  expect.soft(site.world.warnings.join()).toMatch(/could not be deleted: s1 does not answer/);
  expect((await repair(site.open(wrap).cluster)).failed).toEqual([
    { step: 'delete the discarded copies', message: expect.stringContaining('s1 does not answer') },
  ]);
  expect(await repair(site.open().cluster)).toMatchObject({ failed: [], again: false });
});

test('the warning about too few copies counts those that a repair has added', async () => {
  const { site } = await restoreWithOutage({ awayMs: Infinity });
  const { cluster } = site.open();
  expect(await listNarrowLogs(cluster, [{ logId: LOG }])).toEqual([LOG]);
  site.world.server('s2').restart();
  await repair(cluster);
  expect(await listNarrowLogs(cluster, [{ logId: LOG }])).toEqual([]);
});
