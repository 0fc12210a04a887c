import { expect, test, vi } from 'vitest';
import { parseAcceptLoss } from '../../../../../src/cli/acceptLoss.ts';
import { assess } from '../../../../../src/commands/assess/native.ts';
import { observePast } from '../../../../../src/commands/restore/native/past/observe.ts';
import { restorePointText } from '../../../../../src/commands/restore/native/point/text.ts';
import { PortError } from '../../../../../src/core/errors.ts';
import { logId, serverId } from '../../../../../src/core/ids.ts';
import { formatTime } from '../../../../../src/core/moment.ts';
import { DAY_MS, HOUR_MS } from '../../../../../src/core/quantities.ts';
import { Alarms } from '../../../../../src/engines/common/follow/alarms.ts';
import { Archiver } from '../../../../../src/engines/native/archive/archiver.ts';
import { EntryFollower } from '../../../../../src/engines/native/archive/entryFollower.ts';
import type { LogServer } from '../../../../../src/log/logServer.ts';
import { checkMoments, reportArchive } from '../../../../../src/repository/native/moments/check.ts';
import { incompletePrefix, viewIncomplete } from '../../../../../src/repository/native/moments/incomplete.ts';
import { listMoments } from '../../../../../src/repository/native/moments/moments.ts';
import { applyPeriodPrune } from '../../../../../src/repository/native/moments/prune.ts';
import {
  planAllMomentsPrune,
  pruneAllMoments,
  recordStopOfAllMoments,
} from '../../../../../src/repository/native/moments/retention.ts';
import { toArray } from '../../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads, texts } from '../../../../support/cluster.ts';
import { archivedLog, runUntilMoment } from '../../../../support/nativeArchive.ts';
import { RestoredSite } from '../../../../support/restoredSite.ts';

const SCRATCH = logId('scratch');
const accepting = (name: string) => ({
  acceptLoss: parseAcceptLoss({ list: () => [name] } as never, 'restore --to'),
});
const show = (plan) => restorePointText(plan, { table: () => '' } as never);

async function withSeparateLogs(): Promise<RestoredSite> {
  const site = await RestoredSite.start(4, { nodesetSize: 2, durability: { kind: 'all' } });
  await site.log(SCRATCH).create({ clusterId: CLUSTER_ID });
  await site.log().reconfigure({ servers: ['s1', 's2'].map(serverId) });
  await site.log(SCRATCH).reconfigure({ servers: ['s3', 's4'].map(serverId) });
  await site.log(SCRATCH).append(payloads('x'));
  await site.log().append(payloads('a'));
  return site;
}

/** The scratch log loses its servers, and log 1 then gets `b` and `c`. */
async function withDeadLog(follower: 'running' | 'restarted' | 'new' = 'running') {
  const site = await withSeparateLogs();
  let archiver = new Archiver(site.open());
  const completeAt = follower === 'new' ? undefined : (await runUntilMoment(archiver)).momentAt;
  const dead = ['s3', 's4'].map((id) => site.world.servers.get(serverId(id)));
  for (const server of dead) server.kill();
  if (follower === 'restarted') archiver = new Archiver(site.open());
  await site.log().append(payloads('b', 'c'));
  expect(await runUntilMoment(archiver)).toMatchObject({ momentAt: undefined, incomplete: [SCRATCH] });
  const revive = () => {
    for (const server of dead) server.restart();
  };
  return { site, archiver, completeAt, revive, clock: site.world.clock, archive: site.open().archive };
}

test.each(['running', 'restarted'] as const)(
  'a restore takes the incomplete moment of a %s follower only with consent',
  async (follower) => {
    const { site, completeAt } = await withDeadLog(follower);
    site.lose();
    const plan = await site.plan();
    expect(plan).toMatchObject({ point: { at: completeAt }, needs: [], newer: { incomplete: [SCRATCH] } });
    expect(show(plan)).toContain('add `--accept-loss scratch`');
    for (const name of ['all', LOG])
      expect((await site.plan('latest', accepting(name))).point).toEqual(plan.point);
    const time = formatTime(plan.newer.at);
    const { findings } = await assess(site.open().cluster);
    expect(findings.find(({ code }) => code === 'CLUSTER_LOST').message).toContain(`restore --to ${time}`);
    const named = await site.plan(time);
    expect(named).toMatchObject({ decision: 'refuse', needs: ['--accept-loss scratch'] });
    expect(show(named)).toContain('except in log scratch');

    await site.killRestore('latest', 'repair', accepting(SCRATCH));
    expect(await site.plan()).toMatchObject({ decision: 'refuse', isResumed: true });
    expect(await site.restore('latest', accepting(SCRATCH))).toBe('abc');
    expect(await texts(site.log(SCRATCH))).toEqual(['x']);
    expect(await site.plan()).toMatchObject({ decision: 'nothing to do' });
    await site.archive('d');
    await site.pruneReplaced();
    // Only the inherited data objects remain.
    expect(await site.listArchiveKeys(CLUSTER_ID)).toEqual(await site.listObjects(CLUSTER_ID));
  },
);

test.each(['cannot be read', 'cannot commit'])('a log that %s does not hold up another', async (trouble) => {
  const site = await withSeparateLogs();
  const { clock, servers } = site.world;
  const archiver = new Archiver(site.open());
  await runUntilMoment(archiver);
  const error = new PortError('unavailable', { subject: 'read', message: 'down' });
  for (const server of ['s3', 's4'].map((id) => servers.get(serverId(id)))) {
    if (trouble === 'cannot be read') vi.spyOn(server, 'read').mockRejectedValue(error);
    else {
      // The follower sees an entry on only one store, and the pause expires before the sequencer answers.
      vi.spyOn(server, 'pause').mockImplementation((_id, _loglets, forMs) =>
        clock.sleep(forMs + 1).then(() => []),
      );
    }
  }
  await site.log(SCRATCH).append(payloads('y'));
  if (trouble === 'cannot commit') {
    const { sequencer, logletId } = (await site.log(SCRATCH).refresh()).segments.at(-1);
    servers.get(serverId(sequencer.serverId === 's3' ? 's4' : 's3')).kill();
    const server = servers.get(sequencer.serverId);
    const [{ copy }] = (await server.tails([logletId])).loglets;
    vi.spyOn(server, 'tails').mockResolvedValue({
      cursor: '',
      loglets: [{ logletId, copy: { ...copy, localTail: 3n } }],
    });
  }
  let isDone = false;
  const writing = (async () => {
    for (; !isDone; await clock.sleep(200)) await site.log().append(payloads('b'));
  })();
  const named = [];
  for (const until = clock.now() + 9_000; clock.now() < until; await clock.sleep(300))
    named.push(...((await archiver.runRound()).incomplete ?? []));
  isDone = true;
  await writing;
  expect(new Set(named)).toEqual(new Set([SCRATCH]));
  site.lose();
  expect(await site.restore('latest', accepting(SCRATCH))).toMatch(/^ab{20,}$/);
});

test('an archive without any complete moment asks for the consent', async () => {
  const { site } = await withDeadLog('new');
  site.lose();
  expect(await site.plan()).toMatchObject({ decision: 'refuse', needs: ['--accept-loss scratch'] });
  expect(await site.restore('latest', accepting(SCRATCH))).toBe('abc');
});

test('assess states both costs of a total loss, and lists only complete moments as restorable', async () => {
  const { site, completeAt, archive } = await withDeadLog();
  const report = await assess(site.open().cluster);
  expect(report.ifAllLost).toMatchObject({
    restorableAt: completeAt,
    lostEntries: 2n,
    unknownLogs: [SCRATCH],
    newer: { incomplete: [SCRATCH], lostEntries: 0n },
  });
  for (const listed of [report.archive, await checkMoments(archive)])
    expect(listed).toMatchObject({ problems: [], restorable: [{ until: completeAt }] });
});

test.each([
  ['its first batch', /incomplete\/batches/, 0, /archive is damaged at \S+incomplete/],
  ['its newest entries', /(?<!incomplete)\/batches/, -1, /in the repository/],
])('an incomplete moment that has lost %s is reported, and not promised', async (_, kind, index, warning) => {
  const { site, archiver, archive } = await withDeadLog();
  await site.log().append(payloads('d'));
  await runUntilMoment(archiver);
  expect((await reportArchive(archive)).archive.problems).toEqual([]);
  const keys = (await toArray(archive.repository.list(''))).filter((key) => kind.test(key));
  await archive.repository.delete(keys.at(index));
  expect((await reportArchive(archive)).archive.problems).toHaveLength(1);
  const report = await assess(site.open().cluster);
  expect(report.ifAllLost.newer).toBeUndefined();
  expect(report.archive.problems).toHaveLength(1);
  site.lose();
  expect(show(await site.plan('latest', accepting(SCRATCH)))).toMatch(warning);
});

test('the past of a healthy log includes the time in which another log was incomplete', async () => {
  const { site, completeAt } = await withDeadLog();
  const observe = (source) =>
    observePast(site.open().cluster, { source, logId: logId('past'), wanted: 'latest' });
  expect(await observe(LOG)).toMatchObject({ source: { end: 3n }, incomplete: undefined });
  expect((await observe(SCRATCH)).point.at).toBe(completeAt);
});

test('the alarm names the unprotected log until its servers return', async () => {
  const { site, clock, revive } = await withDeadLog();
  const alarms = new Alarms(() => {});
  const follower = new EntryFollower(
    { ...site.open(), alarms },
    { keepMs: async () => DAY_MS, roundMs: 1_000 },
  );
  const stop = new AbortController();
  const running = follower.run(stop.signal);
  const listAlarms = async () => {
    await clock.sleep(70_000);
    follower.checkLag();
    return alarms.all().map(({ message }) => message);
  };
  expect(await listAlarms()).toEqual([expect.stringContaining('do not protect log scratch')]);
  expect(follower.hasMoment).toBe(false);
  revive();
  expect(await listAlarms()).toEqual([]);
  stop.abort();
  await running;
  site.lose();
  expect(await site.plan('latest', accepting(SCRATCH))).toMatchObject({ decision: 'apply', needs: [] });
});

test('retention keeps the last complete moment, and deletes the incomplete ones after the trouble', async () => {
  const { archiver, archive, clock, completeAt, revive } = await withDeadLog();
  const passDay = async () => {
    await clock.sleep(DAY_MS);
    await runUntilMoment(archiver);
    return { now: clock.now(), keepMs: HOUR_MS };
  };
  // Incomplete moments supersede this record too.
  await recordStopOfAllMoments(archive);
  for (let day = 0; day < 3; day += 1) await pruneAllMoments(archive, await passDay());
  expect((await toArray(listMoments(archive))).at(-1)?.at).toBe(completeAt);
  expect((await toArray(listMoments(viewIncomplete(archive))))[0].at).toBeGreaterThan(completeAt + DAY_MS);
  revive();
  await passDay();
  await passDay();
  for await (const prune of planAllMomentsPrune(archive, await passDay()))
    await applyPeriodPrune(archive.repository, prune);
  expect(await toArray(archive.repository.list(incompletePrefix(CLUSTER_ID)))).toEqual([]);
});

test.each([0n, 2n])(
  'a queue that keeps only %i entries gets complete moments with the checkpoints of its trims',
  async (kept) => {
    const { startArchiver, append, createLog, ops, cluster, archive } = await archivedLog();
    const queue = await createLog('queue');
    const distant = (server: LogServer) =>
      withMethods(server, {
        readMany: undefined,
        read: (request) => cluster.clock.sleep(100).then(() => server.read(request)),
      });
    const archiver = startArchiver({
      logServers: new Map([...ops.logServers].map(([id, one]) => [id, distant(one)])),
    });
    await runUntilMoment(archiver);
    let isDone = false;
    const working = (async () => {
      for (let jobs = 1n; !isDone; jobs += 1n) {
        await queue.append(payloads('job'));
        await cluster.clock.sleep(70);
        await append('handled');
        if (jobs > kept) await queue.trim(jobs - kept);
      }
    })();
    for (let count = 0; count < 3; count += 1) {
      const began = cluster.clock.now();
      expect((await runUntilMoment(archiver)).momentAt - began).toBeLessThan(5_000);
    }
    isDone = true;
    await working;
    for (const { logs } of await toArray(listMoments(archive))) {
      const { layout, end = 0n } = logs.get(queue.logId) ?? {};
      const handled = logs.get(LOG).end - 1n;
      expect(layout?.from ?? 0n).toBeLessThanOrEqual(handled);
      expect(handled).toBeLessThanOrEqual(end);
    }
    expect((await checkMoments(archive)).problems).toEqual([]);
  },
);
