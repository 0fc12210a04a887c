import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FollowEvent } from '../../src/engines/common/follow/status.ts';
import type { Setting } from './benchmark.ts';
import { BIN } from './programs.ts';

const CATCH_UP_MS = 300_000;
/** This is not a divisor of the follower's own interval, so the samples fall on all phases of its rounds. */
const SAMPLE_MS = 67;

/** The command of each follower, and the metrics that show when it has caught up. */
const KINDS = {
  backup: { command: ['backup', '--follow'], ready: { backed_up: 1 }, lag: 'archive_lag_seconds' },
  standby: {
    command: ['standby', 'follow'],
    ready: { standby_ready: 1, standby_unapplied_records: 0 },
    lag: 'standby_lag_seconds',
  },
};

/** A running `backup --follow` or `standby follow`. */
export class RestateFollower {
  readonly #child: ChildProcess;
  readonly #metrics: string;
  readonly #lag: string;
  readonly #closed: Promise<unknown>;

  private constructor(child: ChildProcess, metrics: string, lag: string) {
    this.#lag = lag;
    this.#closed = once(child, 'close');
    this.#child = child;
    this.#metrics = metrics;
  }

  /** Resolves when the follower has a base and has caught up with the logs. */
  static async start(
    { defer }: Setting,
    config: string,
    kind: keyof typeof KINDS = 'backup',
  ): Promise<RestateFollower> {
    const { command, ready, lag } = KINDS[kind];
    const args = [BIN, ...command, '--json', '--metrics-port', '0', '--config', config];
    // Linux divides the CPU between sessions first. Like each node, the follower gets a session of its own.
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], detached: true });
    defer(async () => child.kill('SIGKILL'));
    const lines = createInterface(child.stdout);
    // A standby takes its first snapshots right after seeding, which is not part of its steady state.
    let isSettled = kind === 'backup';
    lines.on('line', (text) => {
      isSettled ||= JSON.parse(text).event === 'trimmed';
    });
    const [line] = await Promise.race([once(lines, 'line'), once(lines, 'close')]);
    if (line === undefined) throw new Error('the follower ended before it had started');
    const { metrics } = JSON.parse(line as string) as Extract<FollowEvent, { event: 'started' }>;
    const follower = new RestateFollower(child, metrics ?? '', lag);
    const deadline = performance.now() + CATCH_UP_MS;
    const check = () =>
      Promise.all(Object.entries(ready).map(async ([name, value]) => (await follower.#read(name)) === value));
    while ((await check()).includes(false) || !isSettled || (await follower.#read(lag)) > 1) {
      if (performance.now() > deadline) throw new Error('the follower did not catch up');
      await sleep(250);
    }
    return follower;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /**
   * Samples the archive lag in milliseconds: the time since the newest moment that is completely archived. A
   * disaster would lose the records of that interval. A slow answer does not delay the next sample.
   */
  async sampleLag(forMs: number): Promise<number[]> {
    const samples = Array.from({ length: Math.floor(forMs / SAMPLE_MS) }, async (_, index) => {
      await sleep(index * SAMPLE_MS);
      return 1_000 * (await this.#read(this.#lag));
    });
    return await Promise.all(samples);
  }

  /** Resolves when the archive holds every record that was written before this call. */
  async awaitArchived(): Promise<void> {
    const began = performance.now();
    for (let waitedMs = 0; waitedMs < CATCH_UP_MS; waitedMs = performance.now() - began) {
      if (1_000 * (await this.#read(this.#lag)) < waitedMs) return;
      await sleep(250);
    }
    throw new Error('the follower did not catch up');
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    this.#child.kill(signal);
    await this.#closed;
  }

  async #read(name: string): Promise<number> {
    const began = performance.now();
    try {
      const text = await (await fetch(new URL('/metrics', this.#metrics))).text();
      return Number(new RegExp(`^vlog_dr_${name} (\\S+)$`, 'm').exec(text)?.[1]);
    } catch (error) {
      const waitedMs = Math.round(performance.now() - began);
      const state = await Promise.race([this.#closed.then((end) => `ended (${end})`), sleep(1_000, 'runs')]);
      throw new Error(
        `/metrics failed after ${waitedMs} ms (${(error as Error).cause}); the follower ${state}`,
      );
    }
  }
}
