import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { FollowEvent } from '../../../src/engines/common/follow/status.ts';
import type { StandbyEvent } from '../../../src/engines/restate/standby/follower.ts';
import { RESULT_SCHEMAS } from '../../../src/schemas.ts';
import { freeze } from '../freeze.ts';
import { eventually } from '../restate.ts';

const BIN = new URL('../../../bin/vlog-dr.js', import.meta.url).pathname;

type Config = string | { readonly file: string; readonly env: NodeJS.ProcessEnv };

/** A follower in a process of its own. Every event is checked against the published schema. */
class EventProcess<Event extends { event: string }> {
  readonly #events: Event[] = [];
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown[]>;

  constructor(schema: string, config: Config, command: readonly string[]) {
    const { file, env } = typeof config === 'string' ? { file: config, env: {} } : config;
    const args = [BIN, ...command, '--json', '--config', file];
    const child = spawn(process.execPath, args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#child = child;
    this.#closed = once(child, 'close');
    createInterface(child.stdout).on('line', (line) => {
      if ('error' in JSON.parse(line)) throw new Error(line);
      this.#events.push(RESULT_SCHEMAS[schema].parse(JSON.parse(line)) as Event);
    });
  }

  seen<Name extends Event['event']>(name: Name): Extract<Event, { event: Name }>[] {
    return this.#events.filter((event): event is Extract<Event, { event: Name }> => event.event === name);
  }

  /** Waits until this many events of one kind have been printed, and returns the last of them. */
  async until<Name extends Event['event']>(name: Name, count = 1): Promise<Extract<Event, { event: Name }>> {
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

  get isRunning(): boolean {
    return (this.#child.exitCode ?? this.#child.signalCode) === null;
  }

  freeze(): Promise<void> {
    return freeze(this.#child);
  }

  thaw(): void {
    this.#child.kill('SIGCONT');
  }

  /** Returns the exit code. */
  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<unknown> {
    this.#child.kill(signal);
    const hasExited = () => (this.#child.exitCode ?? this.#child.signalCode) !== null;
    await Promise.race([this.#closed, eventually(`the follower's exit after ${signal}`, hasExited)]);
    return (await this.#closed)[0];
  }
}

export class DataFollowerProcess extends EventProcess<FollowEvent> {
  constructor(config: Config, ...flags: string[]) {
    super('backup-follow', config, ['backup', '--follow', '--data', ...flags]);
  }
}

export class StandbyFollowerProcess extends EventProcess<StandbyEvent> {
  constructor(config: Config, ...flags: string[]) {
    super('standby-follow', config, ['standby', 'follow', '--metrics-port', '0', ...flags]);
  }
}
