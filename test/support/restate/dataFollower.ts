import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { FollowEvent } from '../../../src/engines/follow/status.ts';
import { RESULT_SCHEMAS } from '../../../src/schemas.ts';
import { eventually } from '../restate.ts';

const BIN = new URL('../../../bin/vlog-dr.js', import.meta.url).pathname;

type EventOf<Name> = Extract<FollowEvent, { event: Name }>;

/** `backup --follow --data` in a process of its own. Every event is checked against the published schema. */
export class DataFollowerProcess {
  readonly #events: FollowEvent[] = [];
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown[]>;

  constructor(
    config: string | { readonly file: string; readonly env: NodeJS.ProcessEnv },
    ...flags: string[]
  ) {
    const { file, env } = typeof config === 'string' ? { file: config, env: {} } : config;
    const args = [BIN, 'backup', '--follow', '--data', '--json', '--config', file, ...flags];
    const child = spawn(process.execPath, args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#child = child;
    this.#closed = once(child, 'close');
    createInterface(child.stdout).on('line', (line) => {
      this.#events.push(RESULT_SCHEMAS['backup-follow'].parse(JSON.parse(line)) as FollowEvent);
    });
  }

  seen<Name extends FollowEvent['event']>(name: Name): EventOf<Name>[] {
    return this.#events.filter((event): event is EventOf<Name> => event.event === name);
  }

  /** Waits until this many events of one kind have been printed, and returns the last of them. */
  async until<Name extends FollowEvent['event']>(name: Name, count = 1): Promise<EventOf<Name>> {
    await eventually(
      `${count} ${name} events`,
      () => this.#child.exitCode !== null || this.seen(name).length >= count,
    ).catch(() => {});
    const event = this.seen(name)[count - 1];
    if (event === undefined)
      throw new Error(`no ${name} event ${count} among ${JSON.stringify(this.seen('alarm'))}`);
    return event;
  }

  async metric(name: string): Promise<number> {
    const response = await fetch(new URL('/metrics', (await this.until('started')).metrics ?? ''));
    return Number(new RegExp(`^vlog_dr_${name} (\\S+)$`, 'm').exec(await response.text())?.[1]);
  }

  /** Returns the exit code. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<unknown> {
    this.#child.kill(signal);
    return (await this.#closed)[0];
  }
}
