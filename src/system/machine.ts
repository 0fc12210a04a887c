import { spawn } from 'node:child_process';
import { randomInt, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { monotonicFactory } from 'ulidx';
import { succeeds } from './durableFile.ts';
import { packagePath } from './packageFiles.ts';
import type { Clock, Random } from './ports.ts';

/** About 25 days. A timer with a longer delay fires immediately. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  sleep: async (ms, signal) => {
    let left = ms;
    for (; left > LONGEST_TIMER_MS; left -= LONGEST_TIMER_MS) await timer(LONGEST_TIMER_MS, signal);
    await timer(left, signal);
  },
};

function timer(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason);
      return;
    }
    const onAbort = () => {
      clearTimeout(running);
      reject(signal?.reason);
    };
    const running = setTimeout(() => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    }, ms);
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** The machine's source of randomness. ULIDs of one process ascend. */
export function systemRandom(): Random {
  // The default source calls OpenSSL for each character, whereas `randomInt` draws from a buffer.
  const nextUlid = monotonicFactory(() => randomInt(256) / 256);
  return { ulid: () => nextUlid(), uuid: () => randomUUID(), below: (bound) => randomInt(bound) };
}

export const BIN = packagePath('bin/vlog-dr.js');
const WATCHDOG_START_MS = 60_000;

/**
 * Starts a watchdog: a vlog-dr command that acts if this process dies. The watchdog waits for its standard
 * input to close, which happens however this process dies. Once the watchdog is ready, this resolves to a
 * function that ends it. It resolves to `undefined` if the watchdog did not start.
 */
export async function startWatchdog(
  command: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<(() => void) | undefined> {
  // The watchdog has its own session, so that it survives an interrupt or the closing of the terminal.
  const child = spawn(process.execPath, [BIN, ...command], {
    detached: true,
    env,
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  child.stdin.on('error', () => undefined);
  const timer = setTimeout(() => child.kill('SIGKILL'), WATCHDOG_START_MS);
  const isReady = await Promise.race([
    once(child.stdout, 'data').then(() => true),
    succeeds(once(child, 'close')).then(() => false),
  ]).finally(() => clearTimeout(timer));
  if (!isReady) return undefined;
  child.unref();
  return () => void child.stdin.end();
}
