import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FollowEvent } from '../../src/engines/follow/status.ts';
import type { Setting } from './benchmark.ts';
import { BIN } from './programs.ts';

const CATCH_UP_MS = 300_000;
/** This is not a divisor of the follower's own interval, so the samples fall on all phases of its rounds. */
const SAMPLE_MS = 67;

/** A running `backup --follow --data`. */
export class RestateFollower {
  readonly #child: ChildProcess;
  readonly #metrics: string;

  private constructor(child: ChildProcess, metrics: string) {
    this.#child = child;
    this.#metrics = metrics;
  }

  /** Resolves when the follower has a base and has caught up with the logs. */
  static async start({ defer }: Setting, config: string): Promise<RestateFollower> {
    const args = [BIN, 'backup', '--follow', '--data', '--json', '--metrics-port', '0', '--config', config];
    // Linux divides the CPU between sessions first. Like each node, the follower gets a session of its own.
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], detached: true });
    defer(async () => child.kill('SIGKILL'));
    const [line] = await once(createInterface(child.stdout), 'line');
    const { metrics } = JSON.parse(line as string) as Extract<FollowEvent, { event: 'started' }>;
    const follower = new RestateFollower(child, metrics ?? '');
    const deadline = performance.now() + CATCH_UP_MS;
    while ((await follower.#read('backed_up')) !== 1 || (await follower.#read('archive_lag_seconds')) > 1) {
      if (performance.now() > deadline) throw new Error('the follower did not catch up');
      await sleep(250);
    }
    return follower;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /**
   * Samples the archive lag in milliseconds: the time since the newest moment that is completely archived. A disaster
   * would lose the records of that interval. A slow answer does not delay the next sample.
   */
  async sampleLag(forMs: number): Promise<number[]> {
    const samples = Array.from({ length: Math.floor(forMs / SAMPLE_MS) }, async (_, index) => {
      await sleep(index * SAMPLE_MS);
      return 1_000 * (await this.#read('archive_lag_seconds'));
    });
    return await Promise.all(samples);
  }

  /** Freezes the process. Unlike a restart, this keeps its connections and its compiled code. */
  pause(): void {
    this.#child.kill('SIGSTOP');
  }

  resume(): void {
    this.#child.kill('SIGCONT');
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
