import { expect, test } from 'vitest';
import { assess } from '../../../../src/commands/assess/native.ts';
import { observeAndPlanPoint } from '../../../../src/commands/restore/native/point/observe.ts';
import { timingText } from '../../../../src/commands/restore/native/timing.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { describeService } from '../../../../src/core/findings/service.ts';
import { logId } from '../../../../src/core/ids.ts';
import { formatTime } from '../../../../src/core/moment.ts';
import { Archiver } from '../../../../src/engines/native/archive/archiver.ts';
import { createNativePoint } from '../../../../src/engines/native/backup/createPoint.ts';
import { clientPorts } from '../../../../src/engines/native/cluster.ts';
import { listArchiveWindows } from '../../../../src/engines/native/restore/cuts.ts';
import { VirtualLog } from '../../../../src/log/client/virtualLog.ts';
import { listRecords } from '../../../../src/repository/native/lineage/origins.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { withMethods } from '../../../../src/system/ports.ts';
import { CLUSTER_ID, LOG, payloads } from '../../../support/cluster.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { runUntilMoment } from '../../../support/nativeArchive.ts';
import { planned } from '../../../support/recovery.ts';
import { admit } from '../../../support/repairs.ts';
import { RestoredSite } from '../../../support/restoredSite.ts';

const SECOND = logId('2');

/** Two logs are archived, and every disk is lost. Log 1 has `a` at the returned time, and `ab` in the end. */
async function lostSite(world = {}) {
  const site = await RestoredSite.start(3, world);
  await site.log(SECOND).create({ clusterId: CLUSTER_ID });
  await site.log(SECOND).append(payloads('x'));
  const time = await site.archive('a');
  await site.archive('b');
  site.lose();
  return { site, time };
}

const STEPS = [
  ['admit', 1],
  ['provision', 0],
  ['repair', 2],
  ['compareAndSet', 0],
  ['compareAndSet', 1],
];

test.each(STEPS)(
  'clients, backups and assess see a restore that is killed at %s %i',
  async (method, after) => {
    const { site } = await lostSite();
    await site.killRestore('latest', method, { after });
    const { cluster } = site.open();
    const open = await cluster.metaStore.list();
    const restoring = { code: 'E_RESTORING' };
    for (const id of [LOG, SECOND, logId('new')].filter((one) => !open.includes(one))) {
      await expect(site.log(id).create({ clusterId: site.configured })).rejects.toMatchObject(restoring);
      await expect(site.log(id).append(payloads('early'))).rejects.toMatchObject(restoring);
    }
    await expect(createNativePoint(site.open())).rejects.toMatchObject(restoring);
    const archiver = new Archiver(site.open());
    expect(await runUntilMoment(archiver)).toMatchObject({
      momentAt: undefined,
      obstacle: expect.stringContaining('being restored'),
    });
    expect(await site.codes()).toEqual(['RESTORE_UNFINISHED']);

    expect(await site.restore((await site.advice()).split(' ').at(-1))).toBe('ab');
    expect((await runUntilMoment(archiver)).momentAt).toBeDefined();
    expect(await site.codes()).toEqual([]);
    await site.log(logId('new')).create({ clusterId: site.configured });
  },
);

test('repeating a relative time resumes the restore, although that time now means a later moment', async () => {
  const { site, time } = await lostSite();
  const relative = `${site.world.clock.now() - Date.parse(time)}ms ago`;
  await site.killRestore(relative, 'repair');
  await site.world.clock.sleep(60_000);
  expect(await site.restore(relative)).toBe('a');
});

test.each([false, true])(
  'another moment is refused until the restore is abandoned (begun by 0.6.0: %s)',
  async (isOld) => {
    const { site, time } = await lostSite();
    const first = await site.plan(time);
    await site.killRestore(time, 'repair', { after: 3 });
    if (isOld) await site.forgetIntent();
    expect(await site.plan()).toMatchObject({
      decision: 'refuse',
      problems: [expect.stringContaining('--abandon')],
    });

    expect(await site.restore('latest', { abandon: true })).toBe('ab');
    await expect(site.apply(first)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
    expect(await site.codes()).toEqual([]);
    await site.archive('c');
    const { logs } = await planned({ ...site.open().cluster, metaStore: new MemoryMetaStore() });
    expect(logs.map(({ verdict }) => verdict)).toEqual(['proven', 'proven']);
    site.lose();
    expect(await site.restore()).toBe('abc');
  },
);

test('a run that is still copying stops when its restore is abandoned', async () => {
  const { site, time } = await lostSite();
  let abandoning: Promise<void> | undefined;
  const stall = (port) =>
    'repair' in port
      ? withMethods(port, {
          repair: async (...args) => {
            abandoning ??= site.killRestore('latest', 'repair', { abandon: true });
            await abandoning;
            return await port.repair(...args);
          },
        })
      : port;
  await expect(site.apply(await site.plan(time), stall)).rejects.toMatchObject({
    code: 'E_PLAN_OUT_OF_DATE',
  });
  expect(await site.open().cluster.metaStore.list()).toEqual([]);
  expect(await site.restore()).toBe('ab');
  const { logs } = await planned({ ...site.open().cluster, metaStore: new MemoryMetaStore() });
  expect(logs.map(({ verdict }) => verdict)).toEqual(['proven', 'proven']);
});

test('a restore that has begun to open its logs is given up by emptying the disks', async () => {
  const { site, time } = await lostSite();
  await site.killRestore(time, 'compareAndSet', { after: 1 });
  expect((await site.plan('latest', { abandon: true })).problems).toEqual([
    expect.stringContaining('empty directories'),
  ]);
  site.lose();
  expect(await site.restore()).toBe('ab');
});

test('a restore is not abandoned while a server with its entries is unreachable', async () => {
  const { site, time } = await lostSite();
  await site.killRestore(time, 'repair', { after: 3 });
  site.world.server('s3').kill();
  expect((await site.plan('latest', { abandon: true })).problems).toEqual([
    expect.stringContaining('start s3'),
  ]);
});

test('a plan is refused before any change if the logs cannot be placed', async () => {
  const { site } = await lostSite({
    nextRules: [{ durability: { kind: 'all' }, minNodesetSize: 2, minZones: 0 }],
  });
  for (const id of ['s2', 's3']) site.world.server(id).kill();
  expect(await site.plan()).toMatchObject({
    decision: 'refuse',
    problems: [expect.stringContaining('cannot be placed')],
  });
});

test('credentials that may not change a server stop the restore before it changes the id', async () => {
  const { site } = await lostSite();
  const deny = () =>
    Promise.reject(new PortError('denied', { subject: 's1', message: 'it needs the role operate' }));
  const wrap = (port) => ('admit' in port ? withMethods(port, { admit: deny, resume: deny }) : port);
  await expect(site.apply(await site.plan(), wrap)).rejects.toMatchObject({ code: 'E_DENIED' });
  expect([site.configured, await listRecords(site.world.repository)]).toEqual([CLUSTER_ID, []]);
});

test('a full disk is named by the plan and by the run', async () => {
  const { site } = await lostSite();
  const plan = await site.plan();
  let isFull = false;
  const fill = (port) =>
    'repair' in port
      ? withMethods(port, {
          status: async () => ({ ...(await port.status()), ...(isFull && { room: 'none' }) }),
          repair: () => {
            isFull = true;
            return Promise.reject(new PortError('unavailable', { subject: 'repair', message: 'refused' }));
          },
        })
      : port;
  await expect(site.apply(plan, fill)).rejects.toMatchObject({ code: 'E_SERVER_FULL' });
  const { cluster, points } = site.open(fill);
  const { problems } = await observeAndPlanPoint(cluster, points, {
    wanted: 'latest',
    acceptLoss: new Set(),
  });
  expect(problems).toEqual([expect.stringMatching(/disks of .* are full/)]);
});

test('the plan and the list show a gap, although one follower ran through it', async () => {
  const site = await RestoredSite.start();
  await site.archive('a');
  await site.world.clock.sleep(70_000);
  const time = formatTime(site.world.clock.now());
  await site.world.clock.sleep(1_000);
  await site.archive('b');
  site.lose();
  expect(timingText(await site.plan(time))).toMatch(
    /^WARN: The moment is 80.0 s before .* the next moment is/,
  );
  expect((await listArchiveWindows(site.world.repository))[0].gaps).toHaveLength(1);
});

test.each([
  ['a new log', logId('audit'), 'vlog-dr playbook run restore-in-place'],
  ['a log with an old name', LOG, 'undefined'],
])('a total loss is recognized after automation has created %s', async (_, id, advice) => {
  const { site } = await lostSite();
  for (const server of site.world.servers.keys()) await admit(site.open().cluster, server);
  const { snapshots: _s, ...ports } = clientPorts(site.open().cluster);
  // An application without the repository's keys cannot know of the old log.
  await new VirtualLog({ ...ports, logId: id }).create({ clusterId: CLUSTER_ID, isLossAccepted: true });
  const [finding] = (await assess(site.open().cluster)).findings;
  expect(finding.message).toContain('No server holds an entry of the backed-up');
  expect(await site.advice()).toBe(advice);
  expect(describeService(await assess(site.open().cluster))).not.toMatch(
    id === LOG ? /takes no appends/ : /any log/,
  );
});

test.each([
  ['status', 6],
  ['provision', 0],
  ['seal', 0],
  ['repair', 0],
])('a run that stalls at %s %i leaves nothing in the restore that has replaced it', async (method, after) => {
  const site = await RestoredSite.start();
  const time = await site.archive('a');
  await site.log(SECOND).create({ clusterId: CLUSTER_ID });
  await site.log(SECOND).append(payloads('garbage'));
  await site.archive('b');
  site.lose();
  let calls = 0;
  let replacing: Promise<string> | undefined;
  const stall = (port) =>
    'repair' in port
      ? withMethods(port, {
          [method]: async (...args) => {
            if (site.configured !== CLUSTER_ID && calls++ >= after)
              replacing ??= site.restore(time, { abandon: true });
            await replacing;
            return await port[method](...args);
          },
        })
      : port;
  await expect(site.apply(await site.plan(), stall)).rejects.toMatchObject({ code: 'E_PLAN_OUT_OF_DATE' });
  await site.world.clock.sleep(20_000);
  expect([await replacing, await site.codes()]).toEqual(['a', []]);
  const { logs } = await planned({ ...site.open().cluster, metaStore: new MemoryMetaStore() });
  expect(logs.map((log) => log.logId)).toEqual([LOG]);
});

test('a plan with the configuration from before a restore names the new id', async () => {
  const { site } = await lostSite();
  await site.killRestore('latest', 'repair');
  const id = site.configured;
  site.configured = CLUSTER_ID;
  await expect(site.plan()).rejects.toMatchObject({ hint: expect.stringContaining(id) });
});

test('a restored cluster without backups would lose only its new entries', async () => {
  const { site } = await lostSite();
  await site.restore();
  await site.log().append(payloads('c'));
  expect((await assess(site.open().cluster)).ifAllLost).toMatchObject({ lostEntries: 1n });
});

test.each([false, true])(
  'the entries of a replaced cluster are never advised (with a new log: %s)',
  async (hasNewLog) => {
    const site = await RestoredSite.start();
    const time = await site.archive('a');
    await site.archive('garbage', 'garbage');
    await site.compact();
    site.lose();
    await site.restore(time);
    await site.archive('n');
    site.lose();
    const replacement = site.configured;
    site.configured = CLUSTER_ID;
    if (hasNewLog) {
      for (const server of site.world.servers.keys()) await admit(site.open().cluster, server);
      await site.log(SECOND).create({ clusterId: CLUSTER_ID });
    }
    const { findings, next } = await assess(site.open().cluster);
    expect(findings[0].code).toBe('CLUSTER_LOST');
    expect(JSON.stringify([findings.map(({ message }) => message), next])).not.toContain('restore-in-place');
    expect((await site.plan('latest', { from: replacement })).decision).toBe(hasNewLog ? 'refuse' : 'apply');
    site.lose();
    expect(await site.restoreReplacement()).toBe('an');
  },
);

test.each(['moments/', 'restore-points/', `clusters/${CLUSTER_ID}/data/`])(
  'the empty servers of a total loss are not admitted while %s cannot be listed',
  async (denied) => {
    const { site } = await lostSite();
    const { repository } = site.world;
    const restricted = withMethods(repository, {
      async *list(prefix, range) {
        if (prefix.startsWith(denied))
          throw new PortError('denied', { subject: 'list', message: 'AccessDenied' });
        yield* repository.list(prefix, range);
      },
    });
    const { next } = await assess(site.open((port) => (port === repository ? restricted : port)).cluster);
    expect(next).toMatchObject({ because: 'REPOSITORY_UNREACHABLE', command: { verb: 'doctor' } });
  },
);

test('a log that automation has created again never takes the place of the lost one in the backups', async () => {
  const { site } = await lostSite();
  for (const server of site.world.servers.keys()) await admit(site.open().cluster, server);
  const { snapshots: _s, ...ports } = clientPorts(site.open().cluster);
  for (const id of [LOG, SECOND]) {
    const log = new VirtualLog({ ...ports, logId: id });
    await log.create({ clusterId: CLUSTER_ID, isLossAccepted: true });
    await log.append(payloads('n', 'e', 'w'));
  }
  const archiver = new Archiver(site.open());
  expect((await runUntilMoment(archiver)).momentAt).toBeUndefined();
  archiver.abandon();
  await expect(createNativePoint(site.open())).rejects.toMatchObject({ code: 'E_CONTRADICTION' });
  site.lose();
  expect(await site.restore()).toBe('ab');
});

test.each([
  ['compareAndSet', 1],
  ['activate', 0],
])('a reader does not take a log for empty if its restore has stopped at %s %i', async (method, after) => {
  const site = await RestoredSite.start();
  await site.archive('a', 'b');
  site.lose();
  await site.killRestore('latest', method, { after });
  const read = async () => (await toArray(site.log().reader().readWhole())).flat();
  await expect(read()).rejects.toMatchObject({ code: 'E_RESTORING' });
  await site.restore();
  expect(await read()).toHaveLength(2);
});
