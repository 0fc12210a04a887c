import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SandboxStatus } from '../src/lab/sandbox/results.ts';
import { systemClock } from '../src/system/machine.ts';
import { retry } from '../src/system/retry.ts';
import type { FollowEvent } from '../src/verbs/backup/follow/status.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { statisticsOf } from './harness/measure.ts';
import { BIN, vlogDr } from './harness/programs.ts';
import { s3Missing, startS3 } from './harness/s3Peer.ts';

const GOAL = { lagMs: 1_000, latency: 1.05, megabytes: 300, callsPerSecond: 1_000 };
/**
 * The fixed-rate load runs at this fraction of the maximum rate, because latency at saturation measures only queueing.
 */
const UTILIZATION = 0.5;
const ROUNDS = 3;
const ROUND_MS = 6_000;
/** The backlog is ten times the usual size of the untrimmed logs, which is assumed to be 30 MiB. */
const BACKLOG_MIB = 300;
const PAYLOAD = JSON.stringify('x'.repeat(64 * 1024));

/**
 * Measures the record archive of a three-node Restate cluster: the archive's lag, its effect on call latency, and the
 * follower's memory use while it works through a backlog.
 */
export const restateArchive: Benchmark = {
  name: 'restate-archive',
  async run(setting) {
    if (setting.quick) return { lines: [], notes: ['The Restate archive is measured only without --quick.'] };
    const missing = s3Missing();
    const s3 = missing.length > 0 ? undefined : await startS3(setting);
    const repository =
      s3 === undefined
        ? ['--repo', `file://${setting.dir}/repo`]
        : ['--repo', `s3://${s3.bucket}/dr`, '--repo-endpoint', s3.endpoint, '--repo-region', s3.region];
    const dir = join(setting.dir, 'cluster');
    setting.defer(() => vlogDr(['sandbox', 'down', '--dir', dir, '--delete'], { mayFail: true }));
    const up = ['sandbox', 'up', '--driver', 'restate', '--logs', '4', '--dir', dir, ...repository, '--json'];
    const { restate } = JSON.parse((await vlogDr(up)).stdout) as SandboxStatus;
    const calls = new Calls(restate?.ingress ?? []);
    setting.defer(async () => calls.close());
    const start = (): Promise<Follower> => Follower.start(setting, join(dir, 'vlog-dr.yaml'));
    const lines = [
      ...(await measureUnderLoad(setting, calls, start)),
      await measureBacklog(setting, calls, start),
    ];
    return { lines, missing };
  },
};

async function measureUnderLoad(
  { say }: Setting,
  calls: Calls,
  start: () => Promise<Follower>,
): Promise<Line[]> {
  // An ingress answers 404 until its node has learned of the deployment.
  await retry(
    systemClock,
    { forMs: 60_000, everyMs: 1_000 },
    () => calls.saturate(6),
    () => true,
  );
  await calls.saturate(300);
  const rate = Math.min(GOAL.callsPerSecond, Math.round(UTILIZATION * (await calls.saturate(1_000))));
  const [alone, followed, lags]: [number[], number[], number[]] = [[], [], []];
  for (let round = 1; round <= ROUNDS; round += 1) {
    say(`${rate} calls/s, round ${round}`);
    alone.push(...(await calls.pace(rate)));
    const follower = await start();
    const sampling = follower.sampleLag(ROUND_MS);
    followed.push(...(await calls.pace(rate)));
    lags.push(...(await sampling));
    await follower.stop();
  }
  const [lag, ours, measured] = [
    await statisticsOf(lags),
    await statisticsOf(followed),
    await statisticsOf(alone),
  ];
  const ratio = ours.median / measured.median;
  return [
    {
      what: `archive lag at ${rate} calls/s`,
      ours: lag,
      goal: { says: 'p99 ≤ 1 s', met: lag.p99 <= GOAL.lagMs },
    },
    {
      what: `call latency at ${rate} calls/s`,
      ours,
      peer: { name: 'without the follower', measured },
      ratio,
      goal: { says: `≤ ${GOAL.latency} ×`, met: ratio <= GOAL.latency },
    },
  ];
}

async function measureBacklog(setting: Setting, calls: Calls, start: () => Promise<Follower>): Promise<Line> {
  const sizeMib = setting.sizeMib ?? BACKLOG_MIB;
  setting.say(`writing a backlog of ${sizeMib} MiB`);
  await calls.saturate(Math.ceil((sizeMib * 1024 * 1024) / PAYLOAD.length), PAYLOAD);
  const follower = await start();
  const peak = await follower.peakMegabytes();
  await follower.stop();
  return {
    what: `follower's peak memory, backlog of ${sizeMib} MiB`,
    ours: await statisticsOf([peak], 'MB'),
    goal: { says: `≤ ${GOAL.megabytes} MB`, met: peak <= GOAL.megabytes },
  };
}

/** Calls the sandbox's counters through all ingresses. */
class Calls {
  readonly #origins: readonly string[];
  readonly #agent = new Agent({ keepAlive: true });
  #count = 0;

  constructor(origins: readonly string[]) {
    this.#origins = origins;
  }

  /** Makes `total` calls as fast as possible, and returns the number of calls per second. */
  async saturate(total: number, body?: string): Promise<number> {
    const [began, last] = [performance.now(), this.#count + total];
    const client = async (): Promise<void> => {
      while (this.#count < last) await this.#call(body);
    };
    await Promise.all(Array.from({ length: 32 }, client));
    return (1_000 * total) / (performance.now() - began);
  }

  /** Starts calls at a fixed rate for one round, and returns their latencies. */
  async pace(rate: number): Promise<number[]> {
    const began = performance.now();
    const started: Promise<number>[] = [];
    for (let elapsed = 0; elapsed < ROUND_MS; elapsed = performance.now() - began) {
      while (started.length < (elapsed * rate) / 1_000) {
        const call = this.#call();
        // The call is awaited below. This prevents an unhandled rejection until then.
        call.catch(() => undefined);
        started.push(call);
      }
      await sleep(2);
    }
    return await Promise.all(started);
  }

  close(): void {
    this.#agent.destroy();
  }

  #call(body?: string): Promise<number> {
    this.#count += 1;
    const url = new URL(
      `/counter/c${this.#count % 997}/add`,
      this.#origins[this.#count % this.#origins.length],
    );
    const headers = body === undefined ? {} : { 'content-type': 'application/json' };
    const began = performance.now();
    return new Promise((resolve, reject) => {
      const sent = request(url, { method: 'POST', agent: this.#agent, headers }, (response) => {
        response.resume().on('end', () => {
          if (response.statusCode === 200) resolve(performance.now() - began);
          else reject(new Error(`${url} answered ${response.statusCode}`));
        });
      });
      sent.on('error', reject).end(body);
    });
  }
}

class Follower {
  readonly #child: ChildProcess;
  readonly #metrics: string;

  private constructor(child: ChildProcess, metrics: string) {
    this.#child = child;
    this.#metrics = metrics;
  }

  /** Resolves when the follower has caught up with the logs. */
  static async start({ defer }: Setting, config: string): Promise<Follower> {
    const args = [BIN, 'backup', '--follow', '--data', '--json', '--metrics-port', '0', '--config', config];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    defer(async () => child.kill('SIGKILL'));
    const [line] = await once(createInterface(child.stdout), 'line');
    const { metrics } = JSON.parse(line as string) as Extract<FollowEvent, { event: 'started' }>;
    const follower = new Follower(child, metrics ?? '');
    const deadline = performance.now() + 300_000;
    while ((await follower.#read('backed_up')) !== 1 || (await follower.#read('archive_lag_seconds')) > 1) {
      if (performance.now() > deadline) throw new Error('the follower did not catch up');
      await sleep(250);
    }
    return follower;
  }

  /**
   * Samples the archive lag: the time since the newest moment that is completely archived. A disaster would lose the
   * records of that interval. The first second is skipped, because an idle archive advances only every five seconds.
   */
  async sampleLag(forMs: number): Promise<number[]> {
    const [samples, until] = [[] as number[], performance.now() + forMs];
    await sleep(1_000);
    while (performance.now() < until) {
      samples.push(1_000 * (await this.#read('archive_lag_seconds')));
      await sleep(130);
    }
    return samples;
  }

  async peakMegabytes(): Promise<number> {
    const status = await readFile(`/proc/${this.#child.pid}/status`, 'utf8');
    return (Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6;
  }

  async stop(): Promise<void> {
    const closed = once(this.#child, 'close');
    this.#child.kill('SIGTERM');
    await closed;
  }

  async #read(name: string): Promise<number> {
    const text = await (await fetch(new URL('/metrics', this.#metrics))).text();
    return Number(new RegExp(`^vlog_dr_${name} (\\S+)$`, 'm').exec(text)?.[1]);
  }
}
