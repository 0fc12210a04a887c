import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';

const BIN = new URL('../../bin/vlog-dr.js', import.meta.url).pathname;

/** `vlog-dr serve …` as a process. */
export class Served {
  static readonly #running = new Set<Served>();
  readonly url: string;
  /** The lines that the server wrote to stderr. */
  readonly said: readonly string[];
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess, url: string, said: readonly string[]) {
    this.#child = child;
    this.url = url;
    this.said = said;
  }

  static async start(...args: string[]): Promise<Served> {
    const child = spawn(process.execPath, [BIN, 'serve', ...args, '--json'], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const said: string[] = [];
    createInterface(child.stderr).on('line', (line) => said.push(line));
    const first = once(createInterface(child.stdout), 'line') as Promise<[string]>;
    const ended = once(child, 'close').then(() => {
      throw new Error(`the server ended: ${said.join('\n')}`);
    });
    ended.catch(() => undefined);
    const [line] = await Promise.race([first, ended]);
    const served = new Served(child, (JSON.parse(line) as { url: string }).url, said);
    Served.#running.add(served);
    return served;
  }

  /** Kills any servers that a failed test left running. */
  static async killRest(): Promise<void> {
    await Promise.all([...Served.#running].map((served) => served.end('SIGKILL')));
  }

  /** The parsed lines of the server's audit log. */
  get audit(): Record<string, unknown>[] {
    return this.said
      .filter((line) => line.startsWith('{"log":"audit"'))
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async end(signal: NodeJS.Signals): Promise<number | null> {
    Served.#running.delete(this);
    const ended = once(this.#child, 'close') as Promise<[number | null]>;
    this.#child.kill(signal);
    return (await ended)[0];
  }
}
