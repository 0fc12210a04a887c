import { randomBytes } from 'node:crypto';
import { plural } from '../src/core/text.ts';
import { ADMIN_HOST, HOME, LAPTOP } from '../test/support/distance/network.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { MIB } from './harness/dataPeers.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import type { FarRun } from './harness/farMachine.ts';
import { FarSite } from './harness/farSite.ts';
import { asDetail, atLeast, atMost, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';

const GOAL = {
  inSeries: { backup: 120, rebuild: 140, restore: 250, tinyRestore: 25 },
  firstAppendSeconds: 10,
  forceSeconds: 14,
  momentSeconds: 5,
  megabytes: 500,
  mibPerRoundTrip: 8,
  busyPercent: 80,
  estimateFactor: 2,
};
const FULL = { logs: [10, 100], laptopMib: 256, homeMib: 16 };
const QUICK = { logs: [3], laptopMib: 8, homeMib: 2 };
const BLOCK_BYTES = 4_096;
/** etcd refuses a further member for five seconds, during which `force-new-cluster` keeps asking. */
const MEMBER_POLLS = /\/v3\/cluster\/member\/(?:add|list)/;
const APPLY = ['--old-metastore-destroyed', '--apply', '--yes'];

/** Runs the founding commands and the restores of a native cluster through a network with real latencies. */
export const distance: Benchmark = {
  name: 'distance',
  async run(setting) {
    await requireEtcd(setting);
    const sizes = setting.quick ? QUICK : FULL;
    const runs: FarRun[] = [];
    const lines = await measureTinyRestore(setting, runs);
    for (const logs of sizes.logs) {
      const measured = [
        ...(await measureFounding(setting, logs, runs)),
        ...(await measureRestores(setting, logs, runs)),
      ];
      lines.push(...(logs === sizes.logs.at(-1) ? measured : measured.map(asDetail)));
    }
    lines.push(...(await measureCopies(setting, setting.sizeMib ?? sizes.laptopMib, runs)));
    lines.push(...(await measureSlowLink(setting, sizes.homeMib, runs)));
    const peak = Math.max(...runs.map(({ residentMb }) => residentMb));
    return { lines: [...lines, atMost('peak memory of any command', single(peak, 'MB'), GOAL.megabytes)] };
  },
};

async function withSite(setting: Setting, logs: number, measure: (site: FarSite) => Promise<Line[]>) {
  const site = await FarSite.up(setting, logs);
  const lines = await measure(site);
  await site.sandbox('down', '--delete');
  return lines;
}

function describe(what: string, { traffic, ms }: FarRun, most?: number): Line[] {
  const time = { what: `${what}: time`, ours: single(ms / 1_000, 's') };
  const inSeries = single(traffic.without(MEMBER_POLLS).inSeries, 'in series');
  return [
    most === undefined ? { what, ours: inSeries } : atMost(what, inSeries, most),
    what.includes('force-new-cluster') ? atMost(time.what, time.ours, GOAL.forceSeconds) : time,
  ];
}

function measureTinyRestore(setting: Setting, runs: FarRun[]): Promise<Line[]> {
  setting.say('one tiny log');
  return withSite(setting, 1, async (site) => {
    await site.append(10);
    await site.leaveOpenBatches();
    await (await site.saveForTotalLoss())();
    const run = await site.restore(ADMIN_HOST);
    runs.push(run);
    const inSeries = single(run.traffic.bucketInSeries, 'in series');
    return [atMost('1 log, `restore`: requests to the bucket', inSeries, GOAL.inSeries.tinyRestore)];
  });
}

function measureFounding(setting: Setting, logs: number, runs: FarRun[]): Promise<Line[]> {
  return withSite(setting, logs, async (site) => {
    const lines: Line[] = [];
    const measure = async (most: number, command: string, ...flags: string[]): Promise<void> => {
      const what = `${plural(logs, 'log')}, \`${command}\``;
      setting.say(what);
      const run = await site.far(ADMIN_HOST, ...command.split(' '), ...flags);
      runs.push(run);
      lines.push(...describe(what, run, most));
    };
    await site.append(20);
    await measure(GOAL.inSeries.backup, 'backup --no-data');
    await measure(GOAL.inSeries.backup, 'backup');
    await site.append(20);
    await measure(GOAL.inSeries.backup, 'restore-point create');
    await site.sandbox('lose-metastore');
    await measure(GOAL.inSeries.rebuild, 'rebuild-metastore', '--from-loglets', ...APPLY);
    await site.append(1);
    await site.sandbox('lose-metastore', '--keep', '1', '--stay-down');
    await measure(GOAL.inSeries.backup, 'force-new-cluster', ...APPLY);
    const load = setting.quick ? { rate: 200, forMs: 3_000 } : { rate: 2_000, forMs: 30_000 };
    const age = single((await site.measureMomentAge(ADMIN_HOST, load)) / 1_000, 's');
    await site.assertComplete();
    const what = `${plural(logs, 'log')}, ${load.rate.toLocaleString('en')} entries/s: greatest age of the newest restorable moment`;
    return [...lines, atMost(what, age, GOAL.momentSeconds)];
  });
}

function measureRestores(setting: Setting, logs: number, runs: FarRun[]): Promise<Line[]> {
  const name = plural(logs, 'log');
  setting.say(`${name}, restores`);
  return withSite(setting, logs, async (site) => {
    await site.append(20);
    await site.leaveOpenBatches();
    const loseAll = await site.saveForTotalLoss();
    await loseAll();
    const copied = await site.restore(ADMIN_HOST);
    await loseAll();
    const opened = await site.restoreAndAppend(ADMIN_HOST);
    runs.push(copied, opened);
    const what = `${name}, \`restore --append-first\``;
    return [
      ...describe(`${name}, \`restore\``, copied, GOAL.inSeries.restore),
      atMost(`${what}: first append`, single(opened.firstAppendMs / 1_000, 's'), GOAL.firstAppendSeconds),
      ...describe(`${what} with its copy`, opened),
    ];
  });
}

async function fillAndLose(site: FarSite, mebibytes: number): Promise<() => Promise<void>> {
  await site.append((mebibytes * MIB) / BLOCK_BYTES, () => randomBytes(BLOCK_BYTES));
  await site.near('restore-point', 'create');
  return await site.saveForTotalLoss();
}

function measureCopies(setting: Setting, mebibytes: number, runs: FarRun[]): Promise<Line[]> {
  setting.say('copies from a laptop');
  return withSite(setting, 1, async (site) => {
    const loseAll = await fillAndLose(site, mebibytes);
    await site.sandbox('wipe', 's3');
    await site.sandbox('start', 's3');
    await site.near('admit', 's3', '--apply', '--yes');
    await site.near('reconfigure', '1', '--apply', '--yes');
    const copies: [string, FarRun][] = [['repair', await site.far(LAPTOP, 'repair', '--apply', '--yes')]];
    for (const flags of [[], ['--append-first']]) {
      await loseAll();
      copies.push([['restore', ...flags].join(' '), await site.restore(LAPTOP, ...flags)]);
    }
    runs.push(...copies.map(([, run]) => run));
    return copies.map(([command, { traffic }]) => {
      const perTrip = single(mebibytes / traffic.copiesInSeries, 'MiB');
      return atLeast(
        `${mebibytes} MiB from a laptop, \`${command}\`: entries for each round trip`,
        perTrip,
        GOAL.mibPerRoundTrip,
      );
    });
  });
}

function measureSlowLink(setting: Setting, mebibytes: number, runs: FarRun[]): Promise<Line[]> {
  setting.say('a slow link');
  return withSite(setting, 4, async (site) => {
    await (await fillAndLose(site, mebibytes / 4))();
    const run = await site.restore(HOME, '--json');
    runs.push(run);
    const { bytes, ms } = run.traffic.copy;
    const { transferMs } = JSON.parse(run.stdout) as { transferMs: number };
    const what = `${mebibytes} MiB over 20 Mbit/s, \`restore\``;
    const estimate = compare(`${what}: the plan's estimate`, single(transferMs / 1_000, 's'), [
      'the copy',
      single(ms / 1_000, 's'),
    ]);
    const met = Math.max(transferMs / ms, ms / transferMs) <= GOAL.estimateFactor;
    return [
      atLeast(
        `${what}: the link is busy`,
        single((100 * bytes) / ((HOME.uplink * ms) / 1_000), '%'),
        GOAL.busyPercent,
      ),
      { ...estimate, goal: { says: `within ${GOAL.estimateFactor} ×`, met } },
    ];
  });
}
