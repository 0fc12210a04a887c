import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';

const exec = promisify(execFile);

/** npm scripts and Vitest both run in the root of the checkout. */
export const CHECKOUT = resolve('.');

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  readonly child: ChildProcess;
  readonly ended: Promise<Result>;
  /** Everything that the command has printed so far, on both streams. */
  output(): string;
  /** Interrupts the command and waits for it to exit. */
  stop(): Promise<Result>;
}

type Env = Readonly<Record<string, string>>;

/** A built copy of vlog-dr, of any version, driven only through its command line. */
export class Build {
  readonly root: string;
  readonly #env: Env;

  constructor(root: string, env: Env = {}) {
    this.root = root;
    this.#env = env;
  }

  /** Builds a commit outside the checkout. A later call reuses the result. */
  static async ofCommit(commit: string): Promise<Build> {
    const root = join(process.env.RELEASE_BUILDS ?? join(tmpdir(), 'vlog-dr-releases'), commit);
    const marker = join(root, '.built');
    if (existsSync(marker)) return new Build(root);
    await rm(root, { recursive: true, force: true });
    await mkdir(root, { recursive: true });
    await exec('git', ['archive', '--output', join(root, 'source.tar'), commit], { cwd: CHECKOUT });
    await exec('tar', ['-xf', 'source.tar'], { cwd: root });
    await exec('npm', ['ci', '--ignore-scripts'], { cwd: root });
    await exec('npm', ['run', 'build'], { cwd: root });
    await writeFile(marker, '');
    return new Build(root);
  }

  start(args: readonly string[], env: Env = {}): Running {
    const child = spawn(process.execPath, [join(this.root, 'bin/vlog-dr.js'), ...args], {
      env: { ...process.env, NO_COLOR: '1', AWS_EC2_METADATA_DISABLED: 'true', ...this.#env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
      });
    const closed = new Promise<number | null>((done) => child.on('close', done));
    const ended = Promise.all([closed, text(child.stdout), text(child.stderr)]).then(
      ([code, stdout, stderr]) => ({ code, stdout, stderr }),
    );
    const stop = () => {
      child.kill('SIGINT');
      return ended;
    };
    return { child, ended, stop, output: () => output };
  }

  /** Runs a command and throws unless it exits with one of the given codes. */
  async must(codes: readonly number[], args: readonly string[]): Promise<Result> {
    const result = await this.start(args).ended;
    if (codes.includes(result.code ?? -1)) return result;
    throw new Error(`vlog-dr ${args.join(' ')}: exit ${result.code}\n${result.stdout}\n${result.stderr}`);
  }

  /**
   * Kills a command right after the given number of journal records that contain `like` are durable.
   * Returns false if the command finished before that.
   */
  async killAtRecord(args: readonly string[], record: number, like = '', env = {}): Promise<boolean> {
    const preload = `--import=${join(CHECKOUT, 'test/support/atRecord.mjs')}`;
    const { code, stdout, stderr } = await this.start(args, {
      NODE_OPTIONS: `${this.#env.NODE_OPTIONS ?? ''} ${preload}`,
      TEST_AT_RECORD: String(record),
      TEST_AT_RECORD_LIKE: like,
      ...env,
    }).ended;
    if (code === null || code === 0 || code === 3) return code === null;
    throw new Error(`vlog-dr ${args.join(' ')}: exit ${code}\n${stdout}\n${stderr}`);
  }
}

/** One build pointed at one sandbox. A command line is a string in which `DIR` stands for the sandbox. */
export class Operator {
  readonly build: Build;
  readonly dir: string;

  constructor(build: Build, dir: string) {
    this.build = build;
    this.dir = dir;
  }

  args(line: string): string[] {
    const words = line.split(' ').map((word) => word.replace('DIR', this.dir));
    const place = words[0] === 'sandbox' ? ['--dir', this.dir] : ['--config', join(this.dir, 'vlog-dr.yaml')];
    return [...words, ...place];
  }

  run(line: string, ...codes: number[]): Promise<Result> {
    return this.build.must(codes.length === 0 ? [0] : codes, this.args(line));
  }

  async json(line: string, ...codes: number[]) {
    return JSON.parse((await this.run(`${line} --json`, ...codes)).stdout);
  }

  start(line: string): Running {
    return this.build.start(this.args(line));
  }

  killAtRecord(line: string, record: number, like = '', env = {}): Promise<boolean> {
    return this.build.killAtRecord(this.args(line), record, like, env);
  }
}

/** Polls until `check` returns a value. The limit only guards against a hang. */
export async function until<T>(what: string, check: () => Promise<T | undefined | false>): Promise<T> {
  for (let tries = 0; tries < 1_200; tries += 1) {
    const value = await check();
    if (value !== undefined && value !== false) return value;
    await new Promise((done) => setTimeout(done, 100));
  }
  throw new Error(`Timed out waiting for ${what}.`);
}
