import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { logId } from '../src/core/ids.ts';
import { lastSegment } from '../src/core/native/chain.ts';
import { DAY_MS, HOUR_MS } from '../src/core/quantities.ts';
import { refreshCatalogue } from '../src/repository/native/catalogue/refresh.ts';
import { LogArchive } from '../src/repository/native/data/logArchive.ts';
import { systemClock } from '../src/system/machine.ts';
import type { Clock } from '../src/system/ports.ts';
import { withMethods } from '../src/system/ports.ts';
import {
  agedEntry,
  ageNativeArchive,
  appendAged,
  PERIODS_PER_DAY,
  runUpkeep,
} from '../test/support/agedArchive.ts';
import { connectTo, MeteredRepository } from '../test/support/meteredBucket.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import { CountingS3, type Counts } from './harness/countingS3.ts';
import { asDetail, atMost, compare } from './harness/lines.ts';
import { single } from './harness/measure.ts';
import { startNativeFollower } from './harness/nativeFollower.ts';
import { readPeakMegabytes } from './harness/processUsage.ts';
import { vlogDr } from './harness/programs.ts';

const GOAL = { growth: { most: 1.5 }, megabytes: 500, requestsPerLog: 3, pointKilobytes: 1_000 };
const FULL = { logs: 10, youngDays: 30, oldDays: 300, objects: 130_000, loadSeconds: 40 };
const QUICK = { logs: 2, youngDays: 1, oldDays: 4, objects: 1_000, loadSeconds: 2 };
type Sizes = typeof FULL;

interface Usage extends Counts {
  readonly megabytes: number;
}

/** Runs the routine commands on a native archive of two ages, and counts their requests. */
export const nativeAge: Benchmark = {
  name: 'native-age',
  async run(setting) {
    const sizes = setting.quick ? QUICK : FULL;
    const young = await measureWork(setting, sizes.logs, sizes.youngDays);
    const old = await measureWork(setting, sizes.logs, sizes.oldDays);
    const newLag = await measureLag(setting, { ...sizes, objects: 0 });
    const oldLag = await measureLag(setting, sizes);
    const lines = [...old.usages].flatMap(([work, usage]) => {
      const toLine = (what: string, unit: string, field: keyof Usage, goal?: typeof GOAL.growth): Line =>
        compare(
          what,
          single(usage[field], unit),
          [`${sizes.youngDays} days`, single(young.usages.get(work)[field], unit)],
          goal,
        );
      return [
        toLine(work, 'requests', 'requests', GOAL.growth),
        asDetail(toLine(`${work}, listed`, 'names', 'names')),
        asDetail(toLine(`${work}, memory`, 'MB', 'megabytes', GOAL.growth)),
      ];
    });
    const peak = Math.max(...[...old.usages.values()].map(({ megabytes }) => megabytes));
    return {
      lines: [
        ...lines,
        atMost('peak memory of any of these', single(peak, 'MB'), GOAL.megabytes),
        atMost('a compaction, for each busy log', single(old.compaction, 'requests'), GOAL.requestsPerLog),
        atMost('a restore point, uploaded', single(old.pointBytes / 1_000, 'kB'), GOAL.pointKilobytes),
        compare(
          `highest lag with ${sizes.objects.toLocaleString('en')} objects`,
          single(oldLag),
          ['a new loglet', single(newLag)],
          GOAL.growth,
        ),
      ],
    };
  },
};

async function startSite(setting: Setting, name: string, logs: number, clock: Clock) {
  setting.say(name);
  const s3 = await CountingS3.start(setting);
  const cluster = await BenchCluster.up(setting, name, '--servers', '3', '--logs', String(logs), ...s3.flags);
  const { clusterId, repository } = cluster.connection.cluster.archive;
  const archive = new LogArchive({
    // A catalogue is valid only under the URL for which it was written.
    repository: withMethods(new MeteredRepository(connectTo(s3.store), clock), { url: repository.url }),
    clusterId,
    compression: false,
  });
  return { s3, cluster, archive };
}

async function measureWork(setting: Setting, count: number, days: number) {
  let now = Date.now() - days * DAY_MS;
  const clock = {
    now: () => now,
    sleep: async (ms: number) => {
      now += ms;
    },
  };
  const { s3, cluster, archive } = await startSite(setting, `${days}-days`, count, clock);
  const logs = Array.from({ length: count }, (_, index) => cluster.log(logId(String(index + 1))));
  // Only the last hours need the follower's real schedule, because they decide how many objects are not merged yet.
  const isUpkeepDue = (remaining: number): boolean =>
    remaining % (remaining <= 48 ? 3 : 10 * PERIODS_PER_DAY) === 0;
  await ageNativeArchive({
    archive,
    logs,
    clock,
    clusterName: cluster.connection.cluster.name,
    periods: days * PERIODS_PER_DAY,
    afterPeriod: async (remaining) => isUpkeepDue(remaining) && runUpkeep(archive, clock),
  });
  await refreshCatalogue(archive, { now: Date.now() });
  setting.say(`measuring with ${s3.store.size.toLocaleString('en')} objects`);
  s3.takeCounts();
  const follower = await startNativeFollower(setting, cluster, `--retention=${days + 1}d`);
  const usages = new Map<string, Usage>([
    ["the follower's start", { ...s3.takeCounts(), megabytes: readPeakMegabytes(follower.pid) }],
  ]);
  await Promise.all(logs.map((log) => log.append([Buffer.from('new')])));
  await follower.caughtUp();
  s3.takeCounts();
  await follower.stop();
  const compaction = s3.takeCounts().requests / count;
  const run = async (command: string): Promise<Usage> => {
    const { residentMb } = await vlogDr([...command.split(' '), '--config', cluster.config]);
    return { ...s3.takeCounts(), megabytes: residentMb };
  };
  for (const command of ['assess', 'backups list', 'backups prune --data'])
    usages.set(`\`${command}\``, await run(command));
  const { uploadedBytes: pointBytes } = await run('restore-point create');
  await cluster.sandbox('down', '--delete');
  return { usages, compaction, pointBytes };
}

/** Appends 3 MiB a second. The catalogue is due, so the follower lists and merges the old objects meanwhile. */
async function measureLag(setting: Setting, { objects, loadSeconds }: Sizes): Promise<number> {
  const { s3, cluster, archive } = await startSite(setting, `${objects}-objects`, 1, systemClock);
  const log = cluster.log();
  await appendAged(log, objects);
  const { logletId } = lastSegment(await log.refresh());
  for (let position = 0; position < objects; position += 1)
    await archive.putObject(LOG, logletId, [agedEntry(position)]);
  await refreshCatalogue(archive, { now: Date.now() - HOUR_MS });
  s3.listingMs = 100;
  const follower = await startNativeFollower(setting, cluster);
  const began = Date.now();
  let highest = 0;
  for (let quarter = 1; quarter <= 4 * loadSeconds; quarter += 1) {
    await log.append(Array.from({ length: 192 }, () => randomBytes(4_096)));
    highest = Math.max(highest, await follower.readLagMs());
    await sleep(Math.max(0, began + 250 * quarter - Date.now()));
  }
  if (!setting.quick && Date.now() - began > 1_100 * loadSeconds)
    throw new Error('the machine cannot append 3 MiB a second');
  await follower.stop();
  await cluster.sandbox('down', '--delete');
  return highest;
}
