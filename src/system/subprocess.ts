import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { causeOf } from '../core/errors.ts';
import { errorCode } from './files.ts';
import { sharePortClaims } from './network.ts';

export interface Subprocess {
  readonly program: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
  /** Receives the end of stdout and stderr when the program has ended. */
  readonly onOutput?: (text: string) => void;
}

export interface Exited {
  readonly ok: boolean;
  /** For example `exit code 1` or `SIGKILL`. */
  readonly status: string;
  /** The last line of the output that is neither empty nor a `next:` hint, shortened if it is long. */
  readonly lastLine: string;
}

const TAIL_BYTES = 64 * 1024;
const LINE_LENGTH = 300;
/** How long a program may take to stop its own children after SIGTERM. */
const GRACE_MS = 10_000;

/**
 * Runs a program in its own process group, with its own temporary directory. Both are removed when the
 * program ends, so even a program that was killed leaves no server and no data behind. The output goes to a
 * file instead of a pipe, so that the program can finish and clean up if this process is killed.
 */
export async function runSubprocess(launch: Subprocess): Promise<Exited> {
  let dir: string | undefined;
  try {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-'));
    await sharePortClaims(dir);
    const output = await open(join(dir, 'output.txt'), 'a+');
    try {
      const [code, killedBy] = await runInGroup(
        { ...launch, env: { ...launch.env, TMPDIR: dir } },
        output.fd,
      );
      const position = Math.max(0, (await output.stat()).size - TAIL_BYTES);
      const { buffer, bytesRead } = await output.read({ buffer: Buffer.alloc(TAIL_BYTES), position });
      const tail = buffer.toString('utf8', 0, bytesRead);
      launch.onOutput?.(tail);
      const line = tail.split('\n').findLast((one) => one.trim() !== '' && !one.startsWith('next: '));
      const lastLine = (line ?? '').trim().slice(0, LINE_LENGTH);
      return { ok: code === 0, status: killedBy ?? `exit code ${code}`, lastLine };
    } finally {
      await output.close();
    }
  } catch (error) {
    return { ok: false, status: 'an error', lastLine: causeOf(error) };
  } finally {
    if (dir !== undefined) await rm(dir, { recursive: true, force: true, maxRetries: 5 });
  }
}

async function runInGroup(
  { program, args, cwd, env, signal }: Subprocess,
  output: number,
): Promise<[code: number | null, killedBy: string | null]> {
  const child = spawn(program, args, { cwd, env, detached: true, stdio: ['ignore', output, output] });
  let timer: NodeJS.Timeout | undefined;
  const stop = (): void => {
    signalGroup(child.pid, 'SIGTERM');
    timer = setTimeout(() => signalGroup(child.pid, 'SIGKILL'), GRACE_MS);
  };
  signal.addEventListener('abort', stop);
  if (signal.aborted) stop();
  try {
    const [code, killedBy] = await once(child, 'exit');
    return [code, killedBy];
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
    signalGroup(child.pid, 'SIGKILL');
  }
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal);
  } catch (error) {
    // macOS answers EPERM if only zombies are left in the group.
    if (errorCode(error) !== 'ESRCH' && errorCode(error) !== 'EPERM') throw error;
  }
}
