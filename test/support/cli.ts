import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex, Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { runMain } from './inProcess.ts';
import { mustBePasteable } from './printed.ts';
import { realClock } from './realClock.ts';

const BIN = new URL('../../bin/vlog-dr.js', import.meta.url).pathname;
const AT_RECORD = new URL('./atRecord.mjs', import.meta.url).pathname;
const CALL_KILLER = new URL('./killAtCall.mjs', import.meta.url).pathname;

export interface CliResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CliOptions {
  readonly stdin?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** Kills a command that takes longer, so that a test can show what it was waiting for. */
  readonly timeoutMs?: number;
  /** The launcher of another build. */
  readonly bin?: string;
  /** Sends SIGKILL as soon as this many records of the run's journal are durable. */
  readonly killAtRecord?: number;
  /**
   * Pauses the command as soon as this many records of the run's journal are durable, until `goOn` is called.
   */
  readonly holdAtRecord?: number;
  /**
   * Sends SIGKILL right after the first reply to the n-th kind of server call, counting kinds in the order in
   * which they occur.
   */
  readonly killAtCall?: number;
}

/** A running command. */
export interface RunningCli {
  /** Resolves to true when the command pauses at `holdAtRecord`, or to false if it exits first. */
  readonly held: Promise<boolean>;
  goOn(): void;
  kill(signal: NodeJS.Signals): void;
  readonly ended: Promise<CliResult>;
}

/** Runs the built program as a user would, without a terminal. */
export function runCli(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
  return startCli(args, options).ended;
}

export function startCli(args: readonly string[], options: CliOptions = {}): RunningCli {
  const { killAtRecord, holdAtRecord, killAtCall } = options;
  const atRecord = killAtRecord ?? holdAtRecord;
  const loaded = [
    ...(atRecord === undefined ? [] : ['--import', AT_RECORD]),
    ...(killAtCall === undefined ? [] : ['--import', CALL_KILLER]),
  ];
  const child = spawn(process.execPath, [...loaded, options.bin ?? BIN, ...args], {
    env: {
      ...process.env,
      NO_COLOR: '1',
      TEST_AT_RECORD: String(atRecord ?? 0),
      TEST_AT_RECORD_DO: holdAtRecord === undefined ? 'kill' : 'hold',
      TEST_KILL_AT_CALL: String(killAtCall ?? 0),
      ...options.env,
    },
    ...(options.cwd !== undefined && { cwd: options.cwd }),
    ...(options.timeoutMs !== undefined && { timeout: options.timeoutMs, killSignal: 'SIGKILL' }),
    stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
  });
  const { stdin, stdout, stderr } = child as ChildProcessByStdio<Writable, Readable, Readable>;
  const control = child.stdio[3] as Duplex;
  stdin.end(options.stdin ?? '');
  control.on('error', () => undefined);
  const printed = Promise.all([text(stdout), text(stderr)]);
  const ended = new Promise<CliResult>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', async (code, signal) => {
      const [out, err] = await printed;
      try {
        mustBePasteable(args, out);
        mustBePasteable(args, err);
      } catch (error) {
        reject(error);
      }
      resolve({ code, signal, stdout: out, stderr: err });
    });
  });
  const held = new Promise<boolean>((resolve) => {
    control.once('data', () => resolve(true));
    child.once('exit', () => resolve(false));
  });
  return { held, ended, goOn: () => void control.write('on'), kill: (signal) => void child.kill(signal) };
}

/**
 * Creates a private `TMPDIR` for one command, so that a test can see which files it leaves behind. The
 * directory of reserved ports stays shared.
 */
export async function ownTmpdir(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-tmp-'));
  const ports = `vlog-dr-ports-${process.getuid?.() ?? 0}`;
  await mkdir(join(tmpdir(), ports), { recursive: true });
  await symlink(join(tmpdir(), ports), join(dir, ports));
  return dir;
}

/** A sandbox of real processes for one test, with helpers that run commands against it. */
export class CliSandbox {
  readonly dir: string;

  constructor(dir: string) {
    this.dir = dir;
  }

  static async up(...flags: string[]): Promise<CliSandbox> {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-test-'));
    const sandbox = new CliSandbox(dir);
    // Each sandbox has its own repository, in a directory next to the sandbox's directory.
    const repo = `file://${dir}.repo`;
    const given = flags.map((flag) => flag.replace('file:///REPO', repo));
    // The same tests run against every kind of MetaStore (vitest.config.ts).
    const kind = process.env.TEST_METASTORE;
    if (kind !== undefined && !flags.includes('--metastore')) given.push('--metastore', kind);
    await sandbox.must(0, 'sandbox', 'up', '--dir', dir, '--json', ...given);
    return sandbox;
  }

  /**
   * Runs a command against this cluster and returns the result, whatever the exit code. By default the
   * command runs in this process from the sources, which takes a tenth of the time. It gets its own process
   * if the options require one: to kill or pause it, or to set its environment or working directory.
   */
  async run(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
    const place = args[0] === 'sandbox' ? ['--dir', this.dir] : ['--config', join(this.dir, 'vlog-dr.yaml')];
    const all = args.includes('--dir') || args.includes('--config') ? args : [...args, ...place];
    const { stdin, ...forProcess } = options;
    // `init` writes no `stateDir`. Without this variable, all sandboxes with such a configuration would share
    // one lock in the user's home directory.
    const env = { XDG_STATE_HOME: this.file('home'), ...options.env };
    if (Object.keys(forProcess).length > 0) return await runCli(all, { ...options, env });
    const result = await runMain(all, { env: { ...process.env, ...env }, stdin: stdin ?? '' });
    return { ...result, signal: null };
  }

  /** Runs a command, and throws unless it exits with this code. */
  async must(code: number, ...args: string[]): Promise<CliResult> {
    const result = await this.run(args);
    if (result.code !== code)
      throw new Error(`vlog-dr ${args.join(' ')}: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
    return result;
  }

  /** Runs a command that must exit with this code, and returns its `--json` result. */
  async json<T = Record<string, unknown>>(code: number, ...args: string[]): Promise<T> {
    return JSON.parse((await this.must(code, ...args, '--json')).stdout) as T;
  }

  /** Runs a command that must exit with this code, and returns its standard output. */
  async here(code: number, args: readonly string[], stdin = ''): Promise<string> {
    const result = await this.run(args, { stdin });
    if (result.code !== code)
      throw new Error(`vlog-dr ${args.join(' ')}: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
    return result.stdout;
  }

  async hereJson<T = Record<string, unknown>>(code: number, ...args: string[]): Promise<T> {
    return JSON.parse(await this.here(code, [...args, '--json'])) as T;
  }

  file(...path: string[]): string {
    return join(this.dir, ...path);
  }

  text(...path: string[]): Promise<string> {
    return readFile(this.file(...path), 'utf8');
  }

  /**
   * Kills an etcd member, and waits until the others have elected a leader, because they accept no writes
   * before that.
   */
  async killMember(id: string): Promise<void> {
    await this.must(0, 'sandbox', 'kill', id);
    const health = async (): Promise<string> =>
      JSON.parse((await this.run(['assess', '--json'])).stdout).metaStore.health;
    while ((await health()) !== 'degraded') await realClock.sleep(100);
  }

  /** Starts a load that runs until it is stopped. */
  startLoad(log: string): Load {
    return new Load(this.dir, log);
  }

  async down(): Promise<void> {
    await this.run(['sandbox', 'down', '--delete']);
    await rm(this.dir, { recursive: true, force: true });
    for (const repository of ['repo', 'repo.old'])
      await rm(`${this.dir}.${repository}`, { recursive: true, force: true });
  }
}

/** `sandbox load --forever` in the background. */
export class Load {
  readonly #child: ChildProcessByStdio<null, Readable, Readable>;
  readonly #acked: string;
  readonly #closed: Promise<string>;
  count = 0;

  constructor(dir: string, log: string) {
    this.#acked = join(dir, 'acked.jsonl');
    const args = [BIN, 'sandbox', 'load', '--dir', dir, '--log', log, '--forever', '--json'];
    this.#child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#closed = new Promise((resolve) => {
      let stdout = '';
      this.#child.stdout.on('data', (chunk) => {
        stdout += chunk;
      });
      this.#child.stderr.resume();
      this.#child.on('close', () => resolve(stdout));
    });
  }

  /** Resolves once this many entries have been recorded as acknowledged. */
  async acknowledged(wanted: number): Promise<void> {
    const ended = this.#closed.then((said) => {
      throw new Error(`the load ended: ${said}`);
    });
    while (this.count < wanted) {
      const text = await readFile(this.#acked, 'utf8').catch(() => '');
      this.count = text.split('\n').length - 1;
      if (this.count < wanted) await Promise.race([ended, changeOf(this.#acked)]);
    }
    ended.catch(() => undefined);
  }

  async stop(): Promise<Record<string, unknown>> {
    this.#child.kill('SIGINT');
    return JSON.parse(await this.#closed) as Record<string, unknown>;
  }
}

/**
 * Waits briefly for a file to change. It uses a timer because a watcher could be set up after the change and
 * miss it.
 */
function changeOf(path: string): Promise<unknown> {
  return new Promise((resolve) => setTimeout(resolve, 50, path));
}
