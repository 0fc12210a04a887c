import { access, readdirSync, readFileSync } from 'node:fs';
import { afterAll } from 'vitest';

/**
 * Reports file system requests that do not complete, because a timeout names only the test that waited. The
 * kernel functions in which the threads sleep distinguish a stalled disk from an idle thread pool.
 */

const CHECK_MS = 30_000;
const seen = new WeakSet<object>();

const timer = setInterval(() => {
  const pending = process
    ._getActiveRequests()
    .filter((request) => /^FS|Close/.test(request.constructor.name));
  if (pending.some((request) => seen.has(request))) {
    console.warn(`A file system request has been pending for over ${CHECK_MS} ms. Threads: ${listWaits()}`);
    // If the thread pool has missed a wake-up, another request makes it continue.
    access('.', () => {});
  }
  for (const request of pending) seen.add(request);
}, CHECK_MS).unref();

afterAll(() => clearInterval(timer));

function listWaits(): string {
  try {
    const threads = readdirSync('/proc/self/task');
    return threads.map((id) => readFileSync(`/proc/self/task/${id}/wchan`, 'utf8')).join(', ');
  } catch {
    return 'unknown';
  }
}
