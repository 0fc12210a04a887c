import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { OverLimit } from '../../../src/core/limits.ts';
import { MIB } from '../../../src/core/quantities.ts';
import { Connection } from '../../../src/log/http/connection.ts';
import { readChunks, TimedOut, withTimeout } from '../../../src/repository/backends/progress.ts';
import { findSizeLimit } from '../../../src/repository/backends/sizeLimit.ts';
import { processBudget } from '../../../src/system/budget.ts';
import { readBytes, readReplyText } from '../../../src/system/input.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

beforeEach(
  () => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] }),
);
afterEach(async () => {
  vi.useRealTimers();
  await new Promise(setImmediate);
});

const CHUNK = Buffer.alloc(MIB);
const COUNT = 8;

async function* largeBody(chunks = COUNT) {
  for (let count = 0; count < chunks; count += 1) yield CHUNK;
}

function download(
  body: AsyncIterable<Buffer>,
  { key = 'a.json', declaredBytes = NaN, timeoutMs = 1_000 } = {},
) {
  return withTimeout(timeoutMs, (attempt) =>
    readChunks(body, { ...attempt, sizeLimit: findSizeLimit(key) }, () => ({
      'content-length': String(declaredBytes),
    })),
  );
}

/** Starts a download of unknown size that fills the budget, exceeds it, and stays open. */
async function holdTurn() {
  const body = new PassThrough({ objectMode: true });
  for (let count = 0; count < 40; count += 1) body.write(CHUNK);
  // A very large read returns its memory in the next turn of the event loop.
  const released = download(body, { timeoutMs: 3_600_000 })
    .catch(() => {})
    .then(() => new Promise(setImmediate));
  onTestFinished(() => body.destroy() && released);
  await vi.advanceTimersByTimeAsync(0);
  return Object.assign(body, { released });
}

/** Resolves when the next read has to wait for memory. */
function watchForPause(): Promise<void> {
  const read = processBudget.beginRead();
  const spy = vi.spyOn(processBudget, 'beginRead');
  onTestFinished(() => spy.mockRestore());
  return new Promise((resolve) => {
    const reserve: typeof read.reserve = (...request) => {
      const pause = read.reserve(...request);
      if (pause !== undefined) resolve();
      return pause;
    };
    spy.mockReturnValueOnce({ ...read, reserve });
  });
}

test.each([
  ['end', NaN],
  ['destroy', NaN],
  ['end', COUNT * MIB],
] as const)(
  'pauses a document, without a timeout, until the %s of another (declared length: %d)',
  async (finish, declaredBytes) => {
    const first = await holdTurn();
    const body = largeBody();
    const next = vi.spyOn(body, 'next');
    const second = download(body, { declaredBytes });
    await vi.advanceTimersByTimeAsync(60_000);
    expect(next.mock.calls.length).toBeLessThan(COUNT / 2);
    first[finish]();
    expect(await second).toHaveLength(COUNT);
  },
);

test('times out a download that stalls after its pause', async () => {
  const first = await holdTurn();
  const body = new PassThrough();
  onTestFinished(() => void body.destroy());
  body.write(Buffer.alloc(COUNT * MIB));
  const second = download(body).catch((error) => error);
  await vi.advanceTimersByTimeAsync(5_000);
  first.end();
  await first.released;
  await vi.advanceTimersByTimeAsync(5_000);
  expect(await second).toBeInstanceOf(TimedOut);
});

test.each([
  ['its reply declares', { key: 'a.chunk', declaredBytes: COUNT * MIB }],
  ['its name states', { key: `0-${String(COUNT * MIB).padStart(10, '0')}-${'0'.repeat(64)}.entries` }],
])('does not pause a chunk or a data object whose size %s', async (_, options) => {
  await holdTurn();
  expect(await download(largeBody(), options)).toHaveLength(COUNT);
});

test('does not pause a reply that has no progress timeout', async () => {
  await holdTurn();
  expect(await readReplyText(largeBody())).toHaveLength(COUNT * MIB);
});

test('does not pause a small document', async () => {
  await holdTurn();
  expect(await download(Readable.from([CHUNK.subarray(0, 100_000)]))).toHaveLength(1);
});

test('does not pause documents that fit into the budget together', async () => {
  const open = [new PassThrough(), new PassThrough()];
  const stalled = open.map((body) => download(body, { declaredBytes: COUNT * MIB }));
  for (const body of open) body.write(CHUNK);
  await vi.advanceTimersByTimeAsync(0);
  expect(await download(largeBody())).toHaveLength(COUNT);
  for (const body of open) body.end();
  await Promise.all(stalled);
});

test('finishes documents that exceed the budget together and each alone', async () => {
  const sizes = [20, 50, 20, 50, 20];
  const bodies = await Promise.all(sizes.map((chunks) => download(largeBody(chunks))));
  expect(bodies.map(({ length }) => length)).toEqual(sizes);
});

test.each([39, 40, 41])('returns all %i MiB of a download that declares 40', async (count) => {
  const chunks = Array.from({ length: count }, (_, index) => Buffer.alloc(MIB, index));
  const pieces = await download(Readable.from(chunks), { declaredBytes: 40 * MIB });
  expect(pieces.length).toBeLessThanOrEqual(2);
  expect(Buffer.concat(pieces).equals(Buffer.concat(chunks))).toBe(true);
});

test('refuses an endless document as a reply, and not as a damaged object', async () => {
  const refusal = await download(largeBody(Infinity)).catch((error) => error);
  expect(refusal).toBeInstanceOf(OverLimit);
  expect(refusal.message).toBe('The reply is larger than 288 MiB.');
});

test('reads a large file only when the budget has room', async () => {
  const path = join(await directoryForTest(), 'a.json');
  await writeFile(path, CHUNK);
  const first = await holdTurn();
  const paused = watchForPause();
  const bytes = readBytes(path);
  await paused;
  first.end();
  expect((await bytes).length).toBe(MIB);
});

async function connectToLargeReplies(headers = {}): Promise<Connection> {
  const server = createServer((_, response) => response.writeHead(200, headers).end(CHUNK));
  const url = `http://127.0.0.1:${(await listenForTest(server)).port}`;
  const connection = new Connection({ url, requestTimeoutMs: 60_000 });
  onTestFinished(() => connection.close());
  return connection;
}

test("pauses a server's large reply, without a timeout, until the budget has room", async () => {
  const connection = await connectToLargeReplies();
  const first = await holdTurn();
  const paused = watchForPause();
  const reply = connection.ask({ subject: 'get', path: '/' }, 1_000);
  await paused;
  await vi.advanceTimersByTimeAsync(5_000);
  first.end();
  expect((await reply).body.length).toBe(MIB);
});

test.each([{ 'content-length': MIB }, { connection: 'close' }])(
  "does not pause a server's reply with %j",
  async (headers) => {
    const connection = await connectToLargeReplies(headers);
    await holdTurn();
    expect((await connection.ask({ subject: 'get', path: '/' })).body.length).toBe(MIB);
  },
);
