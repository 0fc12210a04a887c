import { PassThrough } from 'node:stream';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { readChunks, TimedOut, withTimeout } from '../../../src/repository/backends/progress.ts';
import { findSizeLimit } from '../../../src/repository/backends/sizeLimit.ts';
import { readReplyText } from '../../../src/system/input.ts';

beforeEach(
  () => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval', 'setTimeout', 'clearTimeout'] }),
);
afterEach(() => void vi.useRealTimers());

const CHUNK = Buffer.alloc(MIB);
const COUNT = 8;

async function* largeBody() {
  for (let count = 0; count < COUNT; count += 1) yield CHUNK;
}

function download(
  body: AsyncIterable<Buffer>,
  { key = 'a.json', declaredBytes = NaN, timeoutMs = 1_000 } = {},
) {
  return withTimeout(timeoutMs, (attempt) =>
    readChunks(body, { ...attempt, sizeLimit: findSizeLimit(key) }, () => declaredBytes),
  );
}

/** Starts a large download of unknown size that stays open. */
async function holdTurn() {
  const body = new PassThrough();
  onTestFinished(() => void body.destroy());
  body.write(Buffer.alloc(COUNT * MIB));
  download(body, { timeoutMs: 3_600_000 }).catch(() => {});
  await vi.advanceTimersByTimeAsync(0);
  return body;
}

test.each(['end', 'destroy'] as const)(
  'pauses a large download, without a timeout, until the %s of another',
  async (finish) => {
    const first = await holdTurn();
    const body = largeBody();
    const next = vi.spyOn(body, 'next');
    const second = download(body);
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
  await vi.advanceTimersByTimeAsync(5_000);
  expect(await second).toBeInstanceOf(TimedOut);
});

test.each([
  ['its reply declares', { declaredBytes: COUNT * MIB }],
  ['its name states', { key: `0-${String(COUNT * MIB).padStart(10, '0')}-${'0'.repeat(64)}.entries` }],
])('does not pause a download whose size %s', async (_, options) => {
  await holdTurn();
  expect(await download(largeBody(), options)).toHaveLength(COUNT);
});

test('does not pause a reply that has no progress timeout', async () => {
  await holdTurn();
  expect(await readReplyText(largeBody())).toHaveLength(COUNT * MIB);
});
