import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { SandboxStatus } from '../src/lab/sandbox/results.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { configureRepository, inBucket } from './harness/dataPeers.ts';
import { atMost } from './harness/lines.ts';
import { single, statisticsOf } from './harness/measure.ts';
import { readPeakMegabytes } from './harness/processUsage.ts';
import { vlogDr } from './harness/programs.ts';
import { RestateCalls } from './harness/restateCalls.ts';
import { RestateFollower } from './harness/restateFollower.ts';
import { requireRestate } from './harness/restateLab.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { lagMs: 2_000, megabytes: 500 };
const FULL = { warmUpMs: 8_000, lagMs: 30_000, backlogMb: 300 };
const QUICK = { warmUpMs: 500, lagMs: 2_000, backlogMb: 1 };
const RECORDS = [
  { name: '64 kB', bytes: 64_000, atATime: 100 },
  { name: '30 MB', bytes: 30_000_000, atATime: 1 },
];

/**
 * Measures the lag and the memory of the follower of a three-node Restate cluster, with a signed and encrypted
 * repository. The nodes, the service, the callers, the follower and the S3 server share this machine.
 */
export const restateArchive: Benchmark = {
  name: 'restate-archive',
  async run(setting) {
    if (s3Missing().length > 0) return { lines: [], missing: s3Missing() };
    const { warmUpMs, lagMs, backlogMb } = setting.quick ? QUICK : FULL;
    const { calls, config } = await startCluster(setting);
    const follower = await RestateFollower.start(setting, config);
    setting.say('measuring the lag');
    await calls.sustain(Infinity, warmUpMs);
    const [rate, lags] = await Promise.all([calls.sustain(Infinity, lagMs), follower.sampleLag(lagMs)]);
    const lines = [
      atMost(`lag at ${Math.round(rate)} calls/s, p99`, single((await statisticsOf(lags)).p99), GOAL.lagMs),
      await stopAndDescribeMemory('under that load', follower),
    ];
    for (const { name, bytes, atATime } of RECORDS) {
      const count = atATime * Math.ceil((backlogMb * 1e6) / bytes / atATime);
      const backlog = `a backlog of ${count.toLocaleString('en')} records of ${name}`;
      setting.say(backlog);
      // The arguments are random, so that compression does not make the follower's objects unrealistically small.
      const makeBody = (): string => JSON.stringify(randomBytes(bytes * 0.75).toString('base64'));
      for (let sent = 0; sent < count; sent += atATime) await calls.send(atATime, makeBody);
      lines.push(
        await stopAndDescribeMemory(`with ${backlog}`, await RestateFollower.start(setting, config)),
      );
    }
    return { lines };
  },
};

async function startCluster(setting: Setting): Promise<{ calls: RestateCalls; config: string }> {
  await requireRestate(setting);
  const storage = inBucket(await startS3(setting));
  const dir = join(setting.dir, 'cluster');
  setting.defer(() => vlogDr(['sandbox', 'down', '--dir', dir, '--delete'], { mayFail: true }));
  // A node refuses a record that does not fit into its write buffers.
  const env = { RESTATE_ROCKSDB_TOTAL_MEMORY_SIZE: '1 GiB' };
  const up = await vlogDr(['sandbox', 'up', '--driver', 'restate', '--logs', '4', '--dir', dir, '--json'], {
    env,
  });
  const { restate, config } = JSON.parse(up.stdout) as SandboxStatus;
  const calls = new RestateCalls(restate?.ingress ?? []);
  setting.defer(async () => calls.close());
  // An ingress answers 404 until its node has learned of the deployment.
  await retry(
    systemClock,
    { forMs: 60_000, everyMs: 1_000 },
    () => calls.send(6),
    () => true,
  );
  return { calls, config: await configureRepository({ dir, config }, storage, 'encrypted') };
}

async function stopAndDescribeMemory(situation: string, follower: RestateFollower): Promise<Line> {
  await follower.awaitArchived();
  const peak = single(readPeakMegabytes(follower.pid), 'MB');
  await follower.stop();
  return atMost(`peak memory ${situation}`, peak, GOAL.megabytes);
}
