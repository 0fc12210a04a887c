import { type ChildProcess, execFile, type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { access, constants, statfs } from 'node:fs/promises';
import { hostname } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { parseJson } from '../core/codec/json.ts';
import { fileFailure, isFileError, openForAppending, succeeds } from './durableFile.ts';
import { errorCode, replaceFile } from './files.ts';
import { readText } from './input.ts';
import type { Clock } from './ports.ts';
import { pollUntil } from './retry.ts';

/**
 * Identifies exactly one process. A pid alone is not enough: it is eventually reused, and the new process
 * must not be killed or mistaken for the holder of a lock.
 */
export const processIdentitySchema = z.strictObject({
  pid: z.number().int().min(1),
  /** Opaque; equal for the same process only. */
  startedAt: z.string(),
  host: z.string(),
});
export type ProcessIdentity = Readonly<z.infer<typeof processIdentitySchema>>;

const run = promisify(execFile);

/** Returns `undefined` if no process has that pid. Throws `PortError` if /proc cannot be read. */
export async function identifyProcess(pid: number): Promise<ProcessIdentity | undefined> {
  const startedAt = process.platform === 'linux' ? await startFromProc(pid) : await ps(pid, 'lstart');
  return startedAt === undefined ? undefined : { pid, startedAt, host: hostname() };
}

export async function identifySelf(): Promise<ProcessIdentity> {
  const self = await identifyProcess(process.pid);
  if (self === undefined) throw new Error('this process cannot find itself in the process table');
  return self;
}

/** `paused` means that the process was stopped by SIGSTOP and can be continued. */
export async function processState(
  identity: ProcessIdentity | undefined,
): Promise<'running' | 'paused' | 'gone'> {
  if (identity === undefined || !(await isAlive(identity))) return 'gone';
  const state =
    process.platform === 'linux'
      ? (await procStat(identity.pid).catch(() => []))[0]
      : await ps(identity.pid, 'state');
  return /^T/i.test(state ?? '') ? 'paused' : 'running';
}

/** A process on another machine cannot be checked, so it counts as alive. */
export async function isAlive(identity: ProcessIdentity): Promise<boolean> {
  if (identity.host !== hostname()) return true;
  const found = await identifyProcess(identity.pid);
  return found?.startedAt === identity.startedAt;
}

/** ext4, XFS, Btrfs, ZFS and F2FS, by their `statfs` types on Linux. Only one machine can mount them. */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0xf2f52010];

/**
 * Like `isAlive`, for a process that works in this directory. If the directory is on a local disk and the
 * process ran under another kernel, the disk has been moved or the machine restarted, whatever its name is now.
 */
export async function isAliveIn(directory: string, identity: ProcessIdentity): Promise<boolean> {
  if (!(await isAlive(identity))) return false;
  if (identity.host === hostname() || process.platform !== 'linux') return true;
  const [bootId] = (await identifySelf()).startedAt.split(':');
  if (identity.startedAt.startsWith(`${bootId}:`)) return true;
  return !LOCAL_FILE_SYSTEMS.includes((await statfs(directory)).type);
}

/**
 * Returns the fields from the state onward. The command name before them is in parentheses and may contain
 * anything.
 */
async function procStat(pid: number): Promise<string[]> {
  const stat = await readText(`/proc/${pid}/stat`);
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

async function startFromProc(pid: number): Promise<string | undefined> {
  try {
    const [fields, bootId] = await Promise.all([procStat(pid), readText('/proc/sys/kernel/random/boot_id')]);
    const [state] = fields;
    const [threads, ticks] = [Number(fields[17]), fields[19]];
    // A zombie has exited but has not been reaped. Its sockets stay open while another of its threads
    // remains.
    const hasEnded = state === 'Z' && threads <= 1;
    return hasEnded || ticks === undefined ? undefined : `${bootId.trim()}:${ticks}`;
  } catch (error) {
    // With the mount option `hidepid`, access is denied once the pid belongs to another user.
    if (isFileError(error, 'ENOENT', 'ESRCH', 'EACCES', 'EPERM')) return undefined;
    throw fileFailure(`process ${pid}`, error);
  }
}

async function ps(pid: number, column: 'lstart' | 'state'): Promise<string | undefined> {
  const result = await run('ps', ['-o', `${column}=`, '-p', String(pid)], { timeout: 30_000 }).catch(
    () => undefined,
  );
  return result?.stdout.trim() || undefined;
}

export async function isProgram(path: string): Promise<boolean> {
  return await succeeds(access(path, constants.X_OK));
}

export async function programInPath(name: string): Promise<string | undefined> {
  for (const directory of (process.env.PATH ?? '').split(delimiter)) {
    const path = join(directory, name);
    if (directory !== '' && (await isProgram(path))) return path;
  }
  return undefined;
}

/**
 * The shell becomes the program, under the same pid, only after that pid has been recorded. If this process is
 * killed before then, the shell exits, and leaves no server that later commands would not know.
 */
const WHEN_TOLD = 'read -r _ && exec "$0" "$@" </dev/null';

type Environment = Pick<SpawnOptions, 'env' | 'cwd'>;

/**
 * Starts a program in its own session, so that it outlives this process and its terminal. Writes the
 * process's identity to `file`, and appends its output to `output`. Returns false if it exited immediately.
 */
export async function startInBackground(
  program: string,
  args: readonly string[],
  { file, output, ...options }: { readonly file: string; readonly output: string } & Environment,
): Promise<boolean> {
  const log = await openForAppending(output);
  try {
    const isFound = program.includes('/') ? await isProgram(program) : await programInPath(program);
    // A missing program is started directly, so that the caller gets the usual error.
    const [path, all] = isFound ? ['/bin/sh', ['-c', WHEN_TOLD, program, ...args]] : [program, args];
    const child = spawn(path, all, { ...options, detached: true, stdio: ['pipe', log.fd, log.fd] });
    await once(child, 'spawn');
    const isRunning = await recordOrKill(child, file);
    child.stdin?.on('error', () => undefined).end('\n');
    return isRunning;
  } finally {
    await log.close();
  }
}

/** A process that cannot be recorded is killed, because no later command could stop it. */
async function recordOrKill(child: ChildProcess, file: string): Promise<boolean> {
  try {
    const identity = await identifyProcess(child.pid ?? 0);
    if (identity !== undefined) await replaceFile(file, JSON.stringify(identity));
    return identity !== undefined;
  } catch (error) {
    if (child.kill('SIGKILL')) await once(child, 'exit');
    throw error;
  } finally {
    child.unref();
  }
}

/** Returns the process that `startInBackground` recorded in this file, or `undefined` if there is none. */
export async function processIn(file: string): Promise<ProcessIdentity | undefined> {
  const text = await readText(file).catch((error: unknown) => {
    if (isFileError(error, 'ENOENT', 'ENOTDIR')) return undefined;
    throw fileFailure(file, error);
  });
  return text === undefined ? undefined : processIdentitySchema.parse(parseJson(text));
}

/** Sends a signal, and returns whether the process existed. Signal 0 only checks that it exists. */
export async function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals | 0): Promise<boolean> {
  // Do not use `isAlive` here: the pid of a process on another machine belongs to an unrelated process on
  // this one.
  if ((await identifyProcess(identity.pid))?.startedAt !== identity.startedAt) return false;
  try {
    return process.kill(identity.pid, signal);
  } catch (error) {
    if (errorCode(error) === 'ESRCH') return false;
    throw error;
  }
}

const POLL_MS = 20;

/** Resolves when the process is gone. It is killed if it has not exited within `graceMs` of a SIGTERM. */
export async function endProcess(identity: ProcessIdentity, clock: Clock, graceMs = 0): Promise<void> {
  const isGone = (signal: NodeJS.Signals | 0) => async () => !(await signalProcess(identity, signal));
  if (graceMs > 0) {
    await signalProcess(identity, 'SIGTERM');
    if (await pollUntil(clock, { forMs: graceMs, everyMs: POLL_MS }, isGone(0))) return;
  }
  await pollUntil(clock, { everyMs: POLL_MS }, isGone('SIGKILL'));
}
