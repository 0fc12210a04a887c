import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SandboxStatus } from '../src/lab/sandbox/results.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { Benchmark, Line, Outcome, Setting } from './harness/benchmark.ts';
import { listCores, pin } from './harness/cores.ts';
import { type Measured, statisticsOf } from './harness/measure.ts';
import { listDescendants, readCpuMs, readPeakMegabytes } from './harness/processUsage.ts';
import { vlogDr } from './harness/programs.ts';
import { RestateCalls } from './harness/restateCalls.ts';
import { RestateFollower } from './harness/restateFollower.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { lagMs: 2_000, megabytes: 500, callsPerSecond: 1_000 };
const WARM_UP_MS = 8_000;
const LAG_MS = 30_000;
/**
 * Latency is compared at these fractions of the sustained rate. Restate batches its work under load, so the
 * nodes use most of their CPU at half that rate already, and calls then spend most of their time in queues.
 */
const UTILIZATIONS = [0.5, 0.1];
const PAIRS = 16;
const INTERVAL_MS = 2_000;
/**
 * After a pause, the follower needs this long to archive the records of the pause. That work is not steady
 * state.
 */
const SETTLE_MS = 800;
/** The longest time between two rounds of the follower. */
const ROUND_MS = 700;
/** The backlog is ten times the usual size of the untrimmed logs, which is assumed to be 30 MiB. */
const BACKLOG_MIB = 300;
const PAYLOAD_BYTES = 64 * 1024;

interface Running {
  readonly calls: RestateCalls;
  readonly follower: RestateFollower;
  readonly nodePids: readonly number[];
  readonly s3Pids: readonly number[];
  /** The service and the callers. */
  readonly applicationPids: readonly number[];
}

/**
 * Measures the record archive of a three-node Restate cluster: the archive's lag, its effect on call latency,
 * and the follower's memory use. The nodes, the service, the callers, the follower and the S3 server run on
 * this machine.
 */
export const restateArchive: Benchmark = {
  name: 'restate-archive',
  async run(setting) {
    if (setting.quick) return { lines: [], notes: ['The Restate archive is measured only without --quick.'] };
    const missing = s3Missing();
    const others = listDescendants(process.pid);
    const repository =
      missing.length > 0 ? ['--repo', `file://${setting.dir}/repo`] : (await startS3(setting)).flags;
    const s3Pids = listDescendants(process.pid).filter((pid) => !others.includes(pid));
    const dir = join(setting.dir, 'cluster');
    setting.defer(() => vlogDr(['sandbox', 'down', '--dir', dir, '--delete'], { mayFail: true }));
    const up = ['sandbox', 'up', '--driver', 'restate', '--logs', '4', '--dir', dir, ...repository, '--json'];
    const { restate, logServers, config } = JSON.parse((await vlogDr(up)).stdout) as SandboxStatus;
    const calls = new RestateCalls(restate?.ingress ?? []);
    setting.defer(async () => calls.close());
    // An ingress answers 404 until its node has learned of the deployment.
    await retry(
      systemClock,
      { forMs: 60_000, everyMs: 1_000 },
      () => calls.send(6),
      () => true,
    );
    const follower = await RestateFollower.start(setting, config);
    const nodePids = logServers.flatMap(({ pid }) => pid ?? []);
    const applicationPids = [process.pid, restate?.counters.pid].filter((pid) => typeof pid === 'number');
    const running = { calls, follower, s3Pids, nodePids, applicationPids };
    const loads = [await measureApart(setting, running), await measureLoad(setting, running, 'shared cores')];
    const steady = await describeMemory('under load', follower);
    await follower.stop();
    const backlog = await measureBacklog(setting, calls, config);
    return {
      lines: [...loads.flatMap(({ lines }) => lines), steady, backlog],
      notes: loads.flatMap(({ notes = [] }) => notes),
      missing,
    };
  },
};

/**
 * Gives the follower and the S3 server one core, and the cluster the others. In production they run on other
 * machines than the nodes, and slow the calls down only through their requests. Here they still share the
 * disk.
 */
async function measureApart(setting: Setting, running: Running): Promise<Outcome> {
  const cores = listCores();
  if (cores.length < 2) return { lines: [], notes: ['Separate cores need a machine with at least two.'] };
  const archive = [running.follower.pid, ...running.s3Pids];
  const cluster = [...running.nodePids, ...running.applicationPids];
  pin(archive, cores.slice(0, 1));
  pin(cluster, cores.slice(1));
  try {
    return await measureLoad(setting, running, 'separate cores');
  } finally {
    pin([...archive, ...cluster], cores);
  }
}

async function measureLoad(setting: Setting, running: Running, layout: string): Promise<Outcome> {
  const lag = await measureLag(setting, running);
  const [lines, notes] = [[lag.line], [] as string[]];
  for (const utilization of setting.goalsOnly ? [] : UTILIZATIONS) {
    const latency = await measureLatency(setting, running, Math.ceil(utilization * lag.rate));
    lines.push(...latency.lines);
    notes.push(...(latency.notes ?? []));
  }
  return {
    lines: lines.map((line) => ({ ...line, what: `${layout}: ${line.what}` })),
    notes: [`On ${layout}: ${notes.join(' ')}`],
  };
}

async function measureLag(
  { say }: Setting,
  { calls, follower }: Running,
): Promise<{ line: Line; rate: number }> {
  say(`lag at up to ${GOAL.callsPerSecond} calls/s`);
  await calls.sustain(GOAL.callsPerSecond, WARM_UP_MS);
  const [rate, samples] = await Promise.all([
    calls.sustain(GOAL.callsPerSecond, LAG_MS),
    follower.sampleLag(LAG_MS),
  ]);
  const ours = await statisticsOf(samples);
  const goal = { says: `≤ ${GOAL.lagMs / 1_000} s`, met: ours.p99 <= GOAL.lagMs };
  return {
    line: {
      what: `archive lag at ${Math.round(rate)} calls/s, p99`,
      ours: { ...ours, median: ours.p99 },
      goal,
    },
    rate,
  };
}

/** One interval of the fixed-rate load. CPU use is in milliseconds per second. */
interface Interval {
  readonly from: number;
  readonly to: number;
  readonly cpu: Readonly<Record<'follower' | 'nodes' | 's3', number>>;
}

/**
 * Pauses and resumes the follower during one continuous load. The ratio is the median over pairs of adjacent
 * intervals, so neither a slow drift of the machine nor a few disturbed intervals decide it.
 */
async function measureLatency({ say }: Setting, running: Running, rate: number): Promise<Outcome> {
  say(`latency at ${rate} calls/s, ${PAIRS} pairs of intervals`);
  const answers: { startedAt: number; latencyMs: number }[] = [];
  const done = new AbortController();
  const [{ alone, followed }] = await Promise.all([
    alternate(running).finally(() => done.abort()),
    running.calls.pace(rate, done.signal, (startedAt, latencyMs) => answers.push({ startedAt, latencyMs })),
  ]);
  const summarize = (intervals: readonly Interval[]): Promise<Measured> =>
    statisticsOf(
      answers
        .filter(({ startedAt }) => intervals.some(({ from, to }) => from <= startedAt && startedAt < to))
        .map(({ latencyMs }) => latencyMs),
    );
  const ratios: number[] = [];
  for (const [index, interval] of followed.entries()) {
    const [ours, peer] = [await summarize([interval]), await summarize(alone.slice(index, index + 1))];
    ratios.push(ours.median / peer.median);
  }
  const { median: ratio } = await statisticsOf(ratios);
  const [ours, measured] = [await summarize(followed), await summarize(alone)];
  const cpu = (intervals: readonly Interval[], of: keyof Interval['cpu']): Promise<Measured> =>
    statisticsOf(
      intervals.map((interval) => interval.cpu[of]),
      'ms/s',
    );
  const name = 'follower paused';
  const compareCpu = async (what: string, of: keyof Interval['cpu']): Promise<Line> => ({
    what,
    ours: await cpu(followed, of),
    peer: { name, measured: await cpu(alone, of) },
  });
  const sorted = ratios.toSorted((a, b) => a - b).map((one) => one.toFixed(2));
  return {
    lines: [
      { what: `call latency at ${rate} calls/s`, ours, peer: { name, measured }, ratio },
      { what: 'CPU of the follower at that rate', ours: await cpu(followed, 'follower') },
      await compareCpu('CPU of the three nodes', 'nodes'),
      ...(running.s3Pids.length > 0 ? [await compareCpu('CPU of the S3 server', 's3')] : []),
    ],
    notes: [
      `At ${rate} calls/s, the middle half of the ${PAIRS} latency ratios lies between ` +
        `${sorted[PAIRS / 4]} and ${sorted.at(-1 - PAIRS / 4)}. The calls' p99 is ${ours.p99.toFixed(1)} ` +
        `ms, and ${measured.p99.toFixed(1)} ms with the follower paused.`,
    ],
  };
}

async function alternate(running: Running): Promise<{ alone: Interval[]; followed: Interval[] }> {
  const [alone, followed]: [Interval[], Interval[]] = [[], []];
  await sleep(SETTLE_MS);
  for (let pair = 0; pair < PAIRS; pair += 1) {
    followed.push(await observeInterval(running));
    running.follower.pause();
    alone.push(await observeInterval(running));
    running.follower.resume();
    // A resumed follower begins a round at once. The extra wait spreads the intervals over all phases of its
    // rounds.
    await sleep(SETTLE_MS + (ROUND_MS * pair) / PAIRS);
  }
  return { alone, followed };
}

async function observeInterval({ follower, nodePids, s3Pids }: Running): Promise<Interval> {
  const readCpu = (): Interval['cpu'] => ({
    follower: readCpuMs([follower.pid]),
    nodes: readCpuMs(nodePids),
    s3: readCpuMs(s3Pids),
  });
  const [before, from] = [readCpu(), performance.now()];
  await sleep(INTERVAL_MS);
  const [after, to] = [readCpu(), performance.now()];
  const used = (of: keyof Interval['cpu']): number => (1_000 * (after[of] - before[of])) / (to - from);
  return { from, to, cpu: { follower: used('follower'), nodes: used('nodes'), s3: used('s3') } };
}

async function measureBacklog(setting: Setting, calls: RestateCalls, config: string): Promise<Line> {
  const sizeMib = setting.sizeMib ?? BACKLOG_MIB;
  setting.say(`writing a backlog of ${sizeMib} MiB`);
  // The arguments are random, so that compression does not make the follower's objects unrealistically small.
  const makeBody = (): string => JSON.stringify(randomBytes(PAYLOAD_BYTES / 2).toString('hex'));
  await calls.send(Math.ceil((sizeMib * 1024 * 1024) / PAYLOAD_BYTES), makeBody);
  setting.say('archiving the backlog');
  const follower = await RestateFollower.start(setting, config);
  const line = await describeMemory(`backlog of ${sizeMib} MiB`, follower);
  await follower.stop();
  return line;
}

async function describeMemory(situation: string, { pid }: RestateFollower): Promise<Line> {
  const peak = readPeakMegabytes(pid);
  return {
    what: `follower's peak memory, ${situation}`,
    ours: await statisticsOf([peak], 'MB'),
    goal: { says: `≤ ${GOAL.megabytes} MB`, met: peak <= GOAL.megabytes },
  };
}
