import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { freePorts } from '../../src/system/network.ts';
import type { Setting } from './benchmark.ts';
import type { BenchCluster } from './cluster.ts';
import { BIN, ROOT } from './programs.ts';

export type Trace = readonly { readonly at: number; readonly method: string; readonly path: string }[];

export interface NativeFollower {
  readonly pid: number;
  /** Resolves once the follower is healthy, and has archived a moment after this call. */
  caughtUp(): Promise<void>;
  readLagMs(): Promise<number>;
  stop(): Promise<Trace>;
}

/** The checks that a follower runs when it starts are not part of its steady work. */
const SETTLE_MS = 3_000;
const PATIENCE_MS = 180_000;

/** Starts `backup --follow` with a trace of its requests. */
export async function startNativeFollower(
  { defer, quick }: Setting,
  cluster: Pick<BenchCluster, 'dir' | 'config'>,
  ...flags: string[]
): Promise<NativeFollower> {
  const [port] = await freePorts(1);
  const env = { ...process.env, REQUEST_TRACE: join(cluster.dir, 'trace.json') };
  const tracer = `--import=${pathToFileURL(join(ROOT, 'bench', 'harness', 'traceRequests.mjs'))}`;
  const args = ['backup', '--follow', '--config', cluster.config, `--metrics-port=${port}`, ...flags];
  const child = spawn(process.execPath, [tracer, BIN, ...args], { env, stdio: 'ignore' });
  const ended = once(child, 'exit');
  defer(async () => child.kill('SIGKILL') && (await ended));
  const caughtUp = async (): Promise<void> => {
    for (const began = Date.now(); Date.now() - began < PATIENCE_MS && child.exitCode === null; ) {
      await sleep(500);
      const waitedMs = Date.now() - began;
      const metrics = await fetch(`http://127.0.0.1:${port}/metrics`).then(
        (reply) => reply.text(),
        () => '',
      );
      const ageMs = 1_000 * Number(/^vlog_dr_archive_moment_age_seconds (.+)$/m.exec(metrics)?.[1]);
      if (/^vlog_dr_backed_up 1$/m.test(metrics) && ageMs < waitedMs) return;
    }
    throw new Error('the follower did not catch up');
  };
  await caughtUp();
  if (!quick) await sleep(SETTLE_MS);
  const stop = async (): Promise<Trace> => {
    child.kill('SIGTERM');
    await ended;
    return JSON.parse(await readFile(env.REQUEST_TRACE, 'utf8'));
  };
  const readLagMs = async (): Promise<number> => {
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    return 1_000 * Number(/^vlog_dr_archive_lag_seconds (.+)$/m.exec(metrics)?.[1]);
  };
  return { pid: Number(child.pid), caughtUp, readLagMs, stop };
}
