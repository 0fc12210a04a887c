import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { hasExited, stopServer } from '../remote/processes.ts';
import { eventually } from '../restate.ts';
import { countOpenFiles, KIB, type Reading } from './growth.ts';

const PROBE = new URL('./memoryProbe.mjs', import.meta.url).pathname;
/** V8 otherwise keeps adding feedback and optimized code as functions get hot, which looks like a leak. */
const STEADY = ['--no-lazy-feedback-allocation', '--no-opt', '--no-flush-bytecode'];
const NODE_FLAGS = [...STEADY, '--expose-gc', '--import', PROBE];

export interface RaisedAlarm {
  /** The process and the kind, such as `follower archiveFailing`. */
  readonly name: string;
  readonly message: string;
}

/** A long-running Node process, whose events, alarms and resources the soak test observes. */
export class Watched {
  readonly name: string;
  /** The alarms that were raised since the list was last emptied. An unexpected exit counts as one. */
  readonly raised: RaisedAlarm[] = [];
  /** The names of the alarms that have not cleared, by name and log. */
  readonly active = new Map<string, string>();
  readonly #args: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  readonly #log: (line: string) => void;
  readonly #latest = new Map<string, ReturnType<typeof JSON.parse>>();
  #child: ChildProcess | undefined;

  constructor(name: string, args: readonly string[], env: NodeJS.ProcessEnv, log: (line: string) => void) {
    this.name = name;
    this.#args = args;
    this.#env = env;
    this.#log = (line) => log(`${name}: ${line}`);
    onTestFinished(() => this.kill());
  }

  /** Resolves when the process has printed its first line. */
  async start(...flags: string[]): Promise<void> {
    const child = spawn(process.execPath, [...NODE_FLAGS, ...this.#args, ...flags], {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    this.#child = child;
    let hasPrinted = false;
    createInterface(child.stdout).on('line', (line) => {
      hasPrinted = true;
      if (line.startsWith('{')) this.#receive(JSON.parse(line));
    });
    createInterface(child.stderr).on('line', (line) => {
      if (!line.includes('"log":"audit"')) this.#log(line);
    });
    child.on('exit', (code, signal) => {
      if (this.#child === child) this.#raise('exited', `with ${code ?? signal}`);
    });
    await eventually(`the start of ${this.name}`, () => hasPrinted || hasExited(child));
    if (hasExited(child)) throw new Error(`${this.name} did not start`);
  }

  async kill(graceMs = 0): Promise<void> {
    const child = this.#child;
    this.#child = undefined;
    if (child !== undefined) await stopServer(child, graceMs);
    this.active.clear();
  }

  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  latest(event: string, logId?: string): ReturnType<typeof JSON.parse> {
    return this.#latest.get(logId === undefined ? event : `${event} ${logId}`);
  }

  /** Whether `/health` answers with 200. */
  async isHealthy(): Promise<boolean> {
    const response = await fetch(new URL('/health', this.latest('started').metrics));
    await response.text();
    return response.ok;
  }

  async measure(storePorts: readonly number[]): Promise<Reading[]> {
    const child = this.#child;
    if (child === undefined || !child.connected) return [];
    child.send('measure');
    const [{ live, rss }] = await once(child, 'message', { signal: AbortSignal.timeout(10_000) });
    const { pooled, others } = await countOpenFiles(child.pid, storePorts);
    return [
      { name: `${this.name}: live bytes`, value: live, slack: 512 * KIB },
      { name: `${this.name}: resident bytes`, value: rss, slack: 24 * MIB },
      { name: `${this.name}: open files`, value: others, slack: 4 },
      // The pool's size follows the recent bursts of requests. A read-ahead alone opens 32 connections.
      { name: `${this.name}: connections to the store`, value: pooled, slack: 32 },
    ];
  }

  #receive(event: ReturnType<typeof JSON.parse>): void {
    this.#latest.set(event.event, event).set(`${event.event} ${event.logId}`, event);
    const key = `${event.kind} ${event.logId}`;
    if (event.error !== undefined) this.#log(JSON.stringify(event.error));
    if (event.event === 'cleared') this.active.delete(key);
    if (event.event !== 'alarm') return;
    this.active.set(key, `${this.name} ${event.kind}`);
    this.#raise(event.kind, event.message);
  }

  #raise(kind: string, message: string): void {
    this.raised.push({ name: `${this.name} ${kind}`, message });
    this.#log(`${kind}: ${message}`);
  }
}
