import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { decodeJson } from '../../core/codec/chain.ts';
import { DrError, PortError } from '../../core/errors.ts';
import { handOver } from '../../system/durableFile.ts';
import { replaceFile } from '../../system/files.ts';
import { readText } from '../../system/input.ts';
import type { Clock } from '../../system/ports.ts';
import {
  endProcess,
  identifyProcess,
  identifySelf,
  processIdentitySchema,
  processState,
} from '../../system/processes.ts';
import { pollUntil, type Schedule } from '../../system/retry.ts';

/** A server that runs on a copy of a member's data, at an address that only this command can use. */
interface PrivateProcess<Ready> {
  readonly product: string;
  readonly dataDir: string;
  readonly program: string;
  readonly args: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  readonly stopSignal: NodeJS.Signals;
  /** Stops the server when it is aborted. */
  readonly signal?: AbortSignal;
  readonly starting: Schedule;
  /** Returns `undefined` until the server serves. */
  probe(): Promise<Ready | undefined>;
  /** Finds the reason for a failed start in the end of the server's output. */
  explain(output: string): string | undefined;
  spawnFailed?(error: unknown): Error;
}

/** The server exited when it was started on a copy. */
export class RejectedCopy extends PortError {}

/** A server that takes longer to stop is killed. It has flushed every write that it acknowledged. */
const STOPPING_MS = 60_000;

/** The suffix of the file that records a private process. `sweep` looks for these files. */
const MARK = '.running.json';
/** Earlier releases wrote these files too, so the server's key is `etcd` for every product. */
const markSchema = z.object({ etcd: processIdentitySchema, tool: processIdentitySchema });

/**
 * Runs the server while `use` runs. It is recorded in a file, so that the next vlog-dr can stop it if this
 * one is killed.
 */
export async function withPrivateProcess<Ready, T>(
  clock: Clock,
  server: PrivateProcess<Ready>,
  use: (ready: Ready) => Promise<T>,
): Promise<T> {
  const { env, cwd, signal, stopSignal: killSignal } = server;
  const mark = server.dataDir + MARK;
  const child = spawn(server.program, server.args, {
    env,
    cwd,
    signal,
    killSignal,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let output = '';
  let hasExited = false;
  child.stderr.on('data', (chunk) => {
    output = `${output}${chunk}`.slice(-20_000);
  });
  const exited = once(child, 'close')
    .catch(() => undefined)
    .then(() => (hasExited = true));
  await once(child, 'spawn').catch((error: unknown) => Promise.reject(server.spawnFailed?.(error) ?? error));
  try {
    const [etcd, tool] = await Promise.all([identifyProcess(child.pid ?? 0), identifySelf()]);
    if (etcd !== undefined) await replaceFile(mark, JSON.stringify({ etcd, tool }));
    const ready = await pollUntil(
      clock,
      server.starting,
      server.probe,
      (one) => one !== undefined || hasExited,
    );
    await handOver(server.dataDir);
    if (ready !== undefined) return await use(ready);
    // An interrupt says nothing about the copy.
    signal?.throwIfAborted();
    if (/permission denied/i.test(output))
      throw new DrError('E_DISK', {
        message: `${server.product} may not open ${server.dataDir}.`,
        hint: 'If root has begun this run, resume it as root.',
      });
    throw new (hasExited ? RejectedCopy : PortError)('unavailable', {
      subject: `${server.product} on a copy`,
      message: `failed to start. ${server.explain(output) ?? output.trim().split('\n').at(-1)}`.trim(),
      isTransient: false,
    });
  } finally {
    child.kill(killSignal);
    const timer = setTimeout(() => child.kill('SIGKILL'), STOPPING_MS);
    await exited;
    clearTimeout(timer);
    await handOver(server.dataDir);
    await rm(mark, { force: true });
  }
}

/** Stops the servers that dead vlog-dr processes left running in this directory. */
export async function sweep(clock: Clock, dir: string): Promise<void> {
  const names = await readdir(dir, { recursive: true }).catch(() => [] as string[]);
  for (const name of names.filter((one) => one.endsWith(MARK))) {
    const path = join(dir, name);
    const mark = decodeJson(markSchema, await readText(path).catch(() => ''));
    if (!mark.ok || (await processState(mark.value.tool)) !== 'gone') continue;
    await endProcess(mark.value.etcd, clock);
    await rm(path, { force: true });
  }
}
