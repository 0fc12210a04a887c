import { describe, expect, test, vi } from 'vitest';
import { PortError } from '../../../../../src/core/errors.ts';
import { logId } from '../../../../../src/core/ids.ts';
import { LIMITS } from '../../../../../src/core/limits.ts';
import { HOUR_MS } from '../../../../../src/core/quantities.ts';
import { readBackedUpEnd } from '../../../../../src/engines/native/observe/backedUp.ts';
import type { LogServer } from '../../../../../src/log/logServer.ts';
import { findArchivedMoment, listMoments } from '../../../../../src/repository/native/moments/moments.ts';
import { toArray } from '../../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { LOG, payloads } from '../../../../support/cluster.ts';
import { EVERY_LAYOUT } from '../../../../support/logletKinds.ts';
import { archivedLog, runUntilMoment } from '../../../../support/nativeArchive.ts';

describe.each(EVERY_LAYOUT)('the archive of a %s loglet', (layout) => {
  test('holds every moment before and after its compaction, also across a reconfiguration', async () => {
    const { archiver, archiveEntries, append, client, readMoment, listKeys, cluster } =
      await archivedLog(layout);
    const { momentAt: at } = await archiveEntries('a', 'b');
    await append('c');
    await client().reconfigure();
    await archiveEntries('d');
    const expected = [{ 1: ['first', 'a', 'b'] }, { 1: ['first', 'a', 'b', 'c', 'd'] }];
    expect([await readMoment({ at }), await readMoment()]).toEqual(expected);
    await archiver.close();
    for (const key of await listKeys('.batch')) await cluster.repository.delete(key);
    expect([await readMoment({ at }), await readMoment()]).toEqual(expected);
  });

  test('records no moment after the stores have gone back in time', async () => {
    const { archiver, archiveEntries, takeCopy, readMoment, ops, last } = await archivedLog(layout);
    const putBack = takeCopy();
    await archiveEntries('a', 'b');
    putBack();
    expect(await readBackedUpEnd(ops, LOG, last.logletId)).toBe(3n);
    expect(await runUntilMoment(archiver)).toMatchObject({
      momentAt: undefined,
      conflicts: [{ logId: LOG }],
    });
    expect(await readMoment()).toEqual({ 1: ['first', 'a', 'b'] });
  });

  test('never holds an effect without its cause, and pauses no idle log', async () => {
    const { startArchiver, append, createLog, archive, ops, cluster } = await archivedLog(layout);
    const [effects] = [await createLog('effects'), await createLog('idle')];
    const paused: string[] = [];
    // Each poll takes another time, so the tails that it finds belong to different instants.
    const delay = () => cluster.clock.sleep(20 + cluster.random.below(100));
    const slow = (server: LogServer) =>
      withMethods(server, {
        tails: undefined,
        states: async (ids) =>
          (await Promise.all(ids.map((id) => delay().then(() => server.states([id]))))).flat(),
        pause: (id, logletIds, forMs) => {
          paused.push(...logletIds);
          return server.pause(id, logletIds, forMs);
        },
      });
    const archiver = startArchiver({
      logServers: new Map([...ops.logServers].map(([id, one]) => [id, slow(one)])),
    });
    await runUntilMoment(archiver);
    let isDone = false;
    const writing = (async () => {
      for (; !isDone; await cluster.clock.sleep(40)) {
        await append('cause');
        await effects.append(payloads('effect'));
      }
    })();
    for (let count = 0; count < 5; count += 1)
      expect((await runUntilMoment(archiver)).obstacle).toBeUndefined();
    isDone = true;
    await writing;
    for (const { logs } of await toArray(listMoments(archive)))
      expect([1n, 2n]).toContain((logs.get(LOG)?.end ?? 0n) - (logs.get(logId('effects'))?.end ?? 0n));
    expect(new Set(paused).size).toBe(2);
  });
});

test('detects a ZooKeeper loglet that went back and grew again between two rounds', async () => {
  const { archiveEntries, takeCopy, readMoment } = await archivedLog('zookeeper');
  const putBack = takeCopy();
  await archiveEntries('a');
  putBack();
  expect((await archiveEntries('x', 'y')).conflicts).toMatchObject([{ logId: LOG }]);
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
});

test('sends no request for an idle log, and does not pause a single busy one', async () => {
  const { archiver, append, createLog, cluster } = await archivedLog('native', { nodesetSize: 4 });
  const spies = [
    ...[...cluster.servers.values()].flatMap((one) =>
      (['tails', 'states', 'read'] as const).map((call) => vi.spyOn(one, call)),
    ),
    ...(['get', 'list', 'putIfAbsent'] as const).map((call) => vi.spyOn(cluster.repository, call)),
    vi.spyOn(cluster.metaStore, 'get'),
  ];
  const count = async () => {
    await runUntilMoment(archiver);
    await append('a');
    for (const spy of spies) spy.mockClear();
    await runUntilMoment(archiver);
    return spies.map(({ mock }) => mock.calls.length);
  };
  const pause = vi.spyOn(await cluster.sequencer(), 'pause');
  const alone = await count();
  expect(pause).not.toHaveBeenCalled();
  for (let index = 0; index < 20; index += 1) await createLog(`idle-${index}`);
  expect(await count()).toEqual(alone);
});

test('reads many busy logs with one request to each server, and one by one if that request fails', async () => {
  const { archiver, createLog, cluster, readMoment } = await archivedLog();
  const logs = [];
  while (logs.length < 20) logs.push(await createLog(`busy-${logs.length}`));
  await runUntilMoment(archiver);
  const servers = [...cluster.servers.values()];
  const [single, merged] = (['read', 'readMany'] as const).map((call) =>
    servers.map((one) => vi.spyOn(one, call)),
  );
  const archiveInAll = async (text: string) => {
    for (const log of logs) await log.append(payloads(`${log.logId} ${text}`));
    await runUntilMoment(archiver);
  };
  await archiveInAll('a');
  expect([...single, ...merged].flatMap(({ mock }) => mock.calls).length).toBeLessThanOrEqual(servers.length);
  for (const spy of merged)
    spy.mockRejectedValue(new PortError('unavailable', { subject: 'readMany', message: 'timed out' }));
  await archiveInAll('b');
  expect(await readMoment()).toMatchObject(
    Object.fromEntries(logs.map(({ logId: id }) => [id, [`${id} a`, `${id} b`]])),
  );
});

test('continues with a server down, and without the sequencer', async () => {
  const { archiver, append, cluster, readMoment } = await archivedLog('native', {
    nodesetSize: 3,
    durability: { kind: 'majority' },
  });
  await append('a');
  await cluster.clock.sleep(100);
  (await cluster.sequencer()).kill();
  const chain = await cluster.metaStore.get(LOG);
  await runUntilMoment(archiver);
  expect(await readMoment()).toEqual({ 1: ['first', 'a'] });
  expect(await cluster.metaStore.get(LOG)).toEqual(chain);
});

test('archives entries but no moment while a register is lost', async () => {
  const { archiver, startArchiver, append, cluster, archive, last } = await archivedLog();
  await append('a');
  cluster.metaStore.lose();
  for (const one of [archiver, startArchiver()])
    expect((await runUntilMoment(one)).obstacle).toBe('The MetaStore has no current chain of log 1.');
  expect(await archive.loglets()).toContainEqual(
    expect.objectContaining({ logletId: last.logletId, to: 2n }),
  );
});

test.each(['running', 'stopped'])('reports a trim that outruns a %s follower', async (state) => {
  const { archiver, startArchiver, append, client, readMoment } = await archivedLog();
  await append('a', 'b', 'c');
  await client().trim(3n);
  const next = state === 'running' ? archiver : startArchiver();
  expect((await next.runRound()).trimmed).toEqual([{ logId: LOG, from: 1n, to: 3n }]);
  expect((await runUntilMoment(next)).trimmed).toEqual([]);
  expect(await readMoment()).toEqual({ 1: ['c'] });
});

test('stores the entries of a failed round, even if they were trimmed since', async () => {
  const { archiver, append, client, cluster, readMoment } = await archivedLog();
  await append('a');
  vi.spyOn(cluster.repository, 'putIfAbsent').mockRejectedValueOnce(
    new PortError('unavailable', { subject: 'put', message: 'down' }),
  );
  await expect(archiver.runRound()).rejects.toThrow('down');
  const at = cluster.clock.now();
  await client().trim(2n);
  expect((await runUntilMoment(archiver)).trimmed).toEqual([]);
  expect(await readMoment({ at })).toEqual({ 1: ['first', 'a'] });
});

test('reports no gap if archived entries are trimmed before a failed round and a reconfiguration', async () => {
  const { archiver, archiveEntries, client, cluster } = await archivedLog();
  await archiveEntries('a', 'b');
  await client().trim(2n);
  await cluster.clock.sleep(2_000);
  vi.spyOn(cluster.repository, 'putIfAbsent').mockRejectedValueOnce(
    new PortError('unavailable', { subject: 'put', message: 'down' }),
  );
  await expect(archiver.runRound()).rejects.toThrow('down');
  await client().reconfigure();
  expect((await archiver.runRound()).trimmed).toEqual([]);
});

test('publishes a moment only after the rounds of its backlog', async () => {
  const { startArchiver, append, readMoment } = await archivedLog();
  const archiver = startArchiver({}, { roundBytes: 1, periodBytes: 1 });
  await runUntilMoment(archiver);
  await append(...['a', 'b', 'c'].map((text) => text.repeat(600_000)));
  expect(await archiver.runRound()).toMatchObject({
    hasMore: true,
    momentAt: undefined,
    completeUntil: undefined,
  });
  await runUntilMoment(archiver);
  expect((await readMoment())[1].map((text) => text[0])).toEqual(['f', 'a', 'b', 'c']);
});

test('finds the latest moment of two followers without their clocks, and stores each entry once', async () => {
  const { archiver, startArchiver, archiveEntries, cluster, readMoment, archive, last } = await archivedLog();
  const ahead = startArchiver({
    clock: withMethods(cluster.clock, { now: () => cluster.clock.now() + HOUR_MS }),
  });
  await runUntilMoment(ahead);
  await archiveEntries('a');
  await runUntilMoment(ahead);
  await archiveEntries('b');
  expect(await readMoment()).toEqual({ 1: ['first', 'a', 'b'] });
  await ahead.close();
  await archiver.close();
  expect(await archive.objects(LOG, last.logletId)).toMatchObject([
    { from: 1n, to: 2n },
    { from: 2n, to: 3n },
  ]);
});

test("dates the moments by the repository's clock when the follower's clock jumps", async () => {
  const { startArchiver, append, cluster, archive } = await archivedLog();
  const monotonic = () => cluster.clock.now();
  cluster.repository.storedAt = async () => monotonic();
  let skewMs = 0;
  const archiver = startArchiver({
    clock: { monotonic, now: () => monotonic() + skewMs, sleep: (...args) => cluster.clock.sleep(...args) },
  });
  for (skewMs of [HOUR_MS, -HOUR_MS, 0]) {
    await append('a');
    const { momentAt } = await runUntilMoment(archiver);
    expect((await findArchivedMoment(archive)).moment?.at).toBe(momentAt);
    expect(archiver.writer.clock.skewMs).toBe(skewMs);
  }
});

test('records moments when a write to the repository outlasts each loglet', async () => {
  const { archiver, append, client, cluster } = await archivedLog();
  const { repository, clock } = cluster;
  const put = repository.putIfAbsent.bind(repository);
  repository.putIfAbsent = async (key, bytes) => {
    if (key.endsWith('.batch')) await clock.sleep(5_000).then(() => client().reconfigure());
    return await put(key, bytes);
  };
  for (let round = 0; round < 3; round += 1) {
    await append('a');
    expect((await archiver.runRound()).obstacle).toBeUndefined();
  }
});

test('a busy log whose backup ends during a slow round joins the next round', async () => {
  const { archiver, append, createLog, cluster } = await archivedLog();
  const other = await createLog('other');
  await runUntilMoment(archiver);
  const { repository, clock } = cluster;
  const put = repository.putIfAbsent.bind(repository);
  repository.putIfAbsent = (key, bytes) =>
    clock.sleep(key.endsWith('.batch') ? 40_000 : 1_000).then(() => put(key, bytes));
  archiver.repair([LOG]);
  const rounds = [];
  while (rounds.length < 3) {
    await Promise.all([append('a'), other.append(payloads('b'))]);
    rounds.push(await archiver.runRound());
  }
  expect(rounds[2].obstacle).toBeUndefined();
});

test('a round holds few of the largest entries, and the later rounds archive the others', async () => {
  const { archiver, createLog, archive } = await archivedLog();
  const names = ['a', 'b', 'c', 'd', 'e'];
  const logs = await Promise.all(names.map(createLog));
  await runUntilMoment(archiver);
  for (const log of logs) await log.append([Buffer.alloc(LIMITS.entryBytes)]);
  expect((await archiver.runRound()).entries).toBe(2);
  await runUntilMoment(archiver);
  const { moment } = await findArchivedMoment(archive);
  expect(names.map((name) => moment?.logs.get(logId(name))?.end)).toEqual(names.map(() => 1n));
});
