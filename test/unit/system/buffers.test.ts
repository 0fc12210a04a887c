import { randomBytes } from 'node:crypto';
import { runInNewContext } from 'node:vm';
import { expect, onTestFinished, test, vi } from 'vitest';
import { sha256 } from '../../../src/core/canonical.ts';
import { recycleBuffer, takeBuffer } from '../../../src/system/bufferPool.ts';
import { discardTransferred, freeBuffer } from '../../../src/system/garbage.ts';
import { HashWorker } from '../../../src/system/hashWorker.ts';

const LARGE = 3_000_000;

test('a recycled buffer is handed out once, and its earlier views cannot see the new content', () => {
  const first = takeBuffer(LARGE).fill(7);
  const view = first.subarray(10, 20);
  recycleBuffer(first);
  recycleBuffer(first);
  const second = takeBuffer(LARGE + 1);
  takeBuffer(LARGE).fill(9);
  expect([view.length, second.length, second[10]]).toEqual([0, LARGE + 1, 7]);
});

test('a small buffer is not recycled, because it may share its allocation', () => {
  const whole = takeBuffer(LARGE);
  recycleBuffer(whole.subarray(0, 100));
  expect(whole.length).toBe(LARGE);
});

test('a freed buffer is empty', () => {
  const bytes = new Uint8Array(100);
  freeBuffer(bytes.buffer);
  expect(bytes.length).toBe(0);
});

test("a collection does not expose `gc` to the application's contexts", () => {
  const before = runInNewContext('typeof gc');
  discardTransferred(2 ** 30);
  expect(runInNewContext('typeof gc')).toBe(before);
});

test('the worker hashes each view, returns its bytes, and stops only when it is idle', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const worker = new HashWorker();
  await vi.waitUntil(() => worker.state === 'ready', { timeout: 30_000 });
  const views = [1, 2, 3].map((offset) => randomBytes(LARGE).subarray(offset, -offset));
  const expected = views.map((view) => sha256(view));
  const hashing = Promise.all(views.map((view) => worker.hash(view)));
  vi.runAllTimers();
  const results = await hashing;
  expect(results.map(({ digest }) => digest)).toEqual(expected);
  expect(results.map(({ bytes }) => sha256(bytes))).toEqual(expected);
  vi.runAllTimers();
  expect(worker.state).toBe('stopped');
});
