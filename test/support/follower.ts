import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { type FollowEvent, followEventSchema } from '../../src/engines/common/follow/status.ts';

const BIN = new URL('../../bin/vlog-dr.js', import.meta.url).pathname;

/** With these flags, the follower checks the repository only at its start and at its stop. */
export const RARE_CHECKS = ['--verify-every', '1h', '--metrics-port', '0'];

/** Runs `backup --follow` in a separate process. */
export class FollowerProcess {
  readonly events: FollowEvent[] = [];
  stderr = '';
  /** The error code, if the process ended with an error. */
  failure: string | undefined;
  readonly #child: ChildProcessByStdio<null, Readable, Readable>;
  /** Its exit code, once it has ended. */
  readonly ended: Promise<number | null>;
  #changed: () => void = () => {};

  constructor(config: string, flags: readonly string[] = [], env: Readonly<Record<string, string>> = {}) {
    const args = [BIN, 'backup', '--follow', '--json', '--check-every', '1', '--config', config, ...flags];
    this.#child = spawn(process.execPath, args, {
      env: { ...process.env, NO_COLOR: '1', ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child.stderr.on('data', (chunk) => {
      this.stderr += chunk;
    });
    const lines = createInterface(this.#child.stdout);
    lines.on('line', (line) => {
      const said = JSON.parse(line) as { event?: string; error?: { code: string; message: string } };
      if (said.error !== undefined) {
        this.failure = said.error.code;
        this.stderr += line;
      }
      if (said.error === undefined) this.events.push(followEventSchema.parse(said));
      this.#changed();
    });
    this.ended = new Promise((resolve) => this.#child.on('close', resolve));
    this.ended.then(() => this.#changed());
  }

  /** Resolves with the first matching event, and rejects if the process ends without one. */
  async until<E extends FollowEvent['event']>(
    event: E,
    fits: (one: Extract<FollowEvent, { event: E }>) => boolean = () => true,
  ): Promise<Extract<FollowEvent, { event: E }>> {
    for (;;) {
      const found = this.events.find(
        (one): one is Extract<FollowEvent, { event: E }> =>
          one.event === event && fits(one as Extract<FollowEvent, { event: E }>),
      );
      if (found !== undefined) return found;
      if (this.#child.exitCode !== null || this.#child.signalCode !== null)
        throw new Error(`the follower ended without ${event}: ${this.stderr}`);
      await new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
    }
  }

  async snapshots(count: number): Promise<void> {
    await this.until('snapshot', () => this.events.filter((one) => one.event === 'snapshot').length >= count);
  }

  /** Waits until the first check of the repository has ended. It needs `--metrics-port`. */
  async firstCheck(): Promise<void> {
    const url = new URL('/metrics', (await this.until('started')).metrics ?? '');
    while (!/^vlog_dr_verify_checks_total [1-9]/m.test(await (await fetch(url)).text())) await sleep(100);
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.ended;
  }

  /** Sends SIGTERM and returns the exit code. */
  async stop(): Promise<number | null> {
    this.#child.kill('SIGTERM');
    return await this.ended;
  }
}
