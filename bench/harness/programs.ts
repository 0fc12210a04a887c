import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants } from 'node:fs';
import { open } from 'node:fs/promises';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { readPeakMegabytes } from './processUsage.ts';

/**
 * The package root, which npm makes the working directory. It cannot be derived from this file's path,
 * because the compiled benchmarks run from another location.
 */
export const ROOT = process.cwd();
export const BIN = join(ROOT, 'bin', 'vlog-dr.js');

/** Returns the path of a peer's program, or undefined if it is not installed. */
export function findProgram(name: string): string | undefined {
  const places = [...(process.env.PATH ?? '').split(delimiter), join(ROOT, 'node_modules', '.bin')];
  return places.map((dir) => join(dir, name)).find(isExecutable);
}

/** The path at which `.ci/install-NAME` puts a program. A distribution's own version may be years older. */
export function locateInstalled(name: string): string {
  return join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'vlog-dr-ci', name, 'bin', name);
}

/** Returns an installation hint for each of these programs that is missing. */
export function listUninstalled(...names: string[]): string[] {
  return names
    .filter((name) => !isExecutable(locateInstalled(name)))
    .map((name) => `${name} is missing: run .ci/install-${name}`);
}

export interface Ran {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  readonly ms: number;
  /** The peak resident memory, in MB. */
  readonly residentMb: number;
}

/**
 * Runs a program to completion, as a user would. `stdoutFile` redirects large output so that this process
 * does not handle it.
 */
export async function runProgram(
  path: string,
  args: readonly string[],
  options: {
    readonly stdin?: string;
    readonly stdoutFile?: string;
    readonly mayFail?: boolean;
    readonly env?: NodeJS.ProcessEnv;
    /** Kills the program. */
    readonly signal?: AbortSignal;
    /** Receives all that the program has printed to stderr so far. */
    readonly onStderr?: (text: string) => void;
  } = {},
): Promise<Ran> {
  const file = options.stdoutFile === undefined ? undefined : await open(options.stdoutFile, 'w');
  const began = performance.now();
  const child = spawn(path, args, {
    env: { ...process.env, NO_COLOR: '1', ...options.env },
    stdio: [options.stdin === undefined ? 'ignore' : 'pipe', file?.fd ?? 'pipe', 'pipe'],
  });
  options.signal?.addEventListener('abort', () => child.kill('SIGKILL'));
  child.stdin?.end(options.stdin);
  let [stdout, stderr, residentMb] = ['', '', 0];
  child.stdout?.on('data', (chunk) => {
    stdout += chunk;
  });
  child.stderr?.on('data', (chunk) => {
    stderr += chunk;
    options.onStderr?.(stderr);
  });
  const looking = setInterval(() => {
    residentMb = Math.max(residentMb, residentPeakMb(child.pid));
  }, 10);
  const [code] = (await once(child, 'close').finally(() => clearInterval(looking))) as [number | null];
  const ms = performance.now() - began;
  await file?.close();
  if (code !== 0 && options.mayFail !== true)
    throw new Error(
      `${path} ${args.join(' ')}: exit ${code}\n${stdout.slice(-2_000)}\n${stderr.slice(-2_000)}`,
    );
  return { code: code ?? -1, stdout, stderr, ms, residentMb };
}

export function vlogDr(args: readonly string[], options?: Parameters<typeof runProgram>[2]): Promise<Ran> {
  return runProgram(process.execPath, [BIN, ...args], options);
}

/** Returns the first version number that a program prints. MinIO's is a date. */
export async function readVersion(path: string, ...args: string[]): Promise<string> {
  const { stdout } = await runProgram(path, args);
  return /\d+[.-]\d+[.-]\d+/.exec(stdout.split('\n')[0] ?? '')?.[0] ?? 'of an unknown version';
}

/**
 * Reads a process's peak resident memory from the kernel. The value disappears when the process exits, so the
 * caller polls it.
 */
function residentPeakMb(pid: number | undefined): number {
  try {
    return readPeakMegabytes(pid ?? 0) || 0;
  } catch {
    return 0;
  }
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
