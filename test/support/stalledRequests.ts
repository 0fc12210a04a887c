import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, afterEach } from 'vitest';

/**
 * Fails a test during which a file system request stalls, even if the request completes later. The report is
 * also printed at once, because a timeout names only the test that waited. The kernel functions in which the
 * threads sleep distinguish a stalled disk from an idle thread pool.
 */

const CHECK_MS = 30_000;
const seen = new WeakSet<object>();
const reports: string[] = [];

const timer = setInterval(() => {
  const pending = process
    ._getActiveRequests()
    .filter((request) => /^FS|Close/.test(request.constructor.name));
  if (pending.some((request) => seen.has(request))) {
    const report = `A file system request has been pending for over ${CHECK_MS} ms. Threads: ${listWaits()}`;
    console.warn(report);
    reports.push(report);
  }
  for (const request of pending) seen.add(request);
}, CHECK_MS).unref();

afterEach(assertNoStall);
afterAll(() => {
  clearInterval(timer);
  assertNoStall();
});

function assertNoStall(): void {
  const [first] = reports.splice(0);
  if (first !== undefined) throw new Error(first);
}

function listWaits(): string {
  try {
    const threads = readdirSync('/proc/self/task');
    return threads.map((id) => readFileSync(`/proc/self/task/${id}/wchan`, 'utf8')).join(', ');
  } catch {
    return 'unknown';
  }
}
