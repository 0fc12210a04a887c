import { expect, test, vi } from 'vitest';
import { PortError } from '../../../src/core/errors.ts';
import {
  backOffMs,
  endsWithinGrace,
  jitter,
  pollUntil,
  rest,
  retry,
  startEarly,
} from '../../../src/system/retry.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

const SCHEDULE = { forMs: 250, everyMs: 100 };
const unavailable = new PortError('unavailable', { subject: 'test', message: 'down' });

test('retry returns the first success', async () => {
  const act = vi.fn().mockRejectedValueOnce(unavailable).mockResolvedValue('done');
  expect(await retry(new VirtualClock(), SCHEDULE, act)).toBe('done');
  expect(act).toHaveBeenCalledTimes(2);
});

test('retry makes one last attempt after the deadline, and throws its error', async () => {
  const act = vi.fn().mockRejectedValue(unavailable);
  await expect(retry(new VirtualClock(), SCHEDULE, act)).rejects.toBe(unavailable);
  expect(act).toHaveBeenCalledTimes(4);
});

test('retry does not repeat after an error that is not retryable', async () => {
  const act = vi.fn().mockRejectedValue(new TypeError('bug'));
  await expect(retry(new VirtualClock(), SCHEDULE, act)).rejects.toThrow('bug');
  expect(act).toHaveBeenCalledTimes(1);
});

test.each([
  ['the first result that satisfies the condition', 2, 2],
  ['the last result when the time is up', 100, 4],
])('pollUntil returns %s', async (_, wanted, expected) => {
  let count = 0;
  const isDone = (result: number) => result === wanted;
  expect(await pollUntil(new VirtualClock(), SCHEDULE, () => ++count, isDone)).toBe(expected);
});

test('pollUntil stops when its signal is aborted', async () => {
  const schedule = { ...SCHEDULE, signal: AbortSignal.abort('interrupted') };
  await expect(pollUntil(new VirtualClock(), schedule, () => false)).rejects.toBe('interrupted');
});

test('retry stops after the given number of attempts, and sleeps as long as the schedule says', async () => {
  const clock = new VirtualClock();
  const sleep = vi.spyOn(clock, 'sleep');
  const act = vi.fn().mockRejectedValue(unavailable);
  const everyMs = (sleeps: number) => backOffMs({ firstMs: 100, mostMs: 300 }, sleeps);
  await expect(retry(clock, { attempts: 5, everyMs }, act)).rejects.toBe(unavailable);
  expect(act.mock.calls).toEqual([[0], [1], [2], [3], [4]]);
  expect(sleep.mock.calls.map(([ms]) => ms)).toEqual([100, 200, 300, 300]);
});

test('the backoff stays at its limit after any number of sleeps', () => {
  expect(backOffMs({ firstMs: 200, mostMs: 1_000 }, 5_000)).toBe(1_000);
});

test.each([1, 2, 25, 1_000])('jitter stays between half of %i ms and all of it', (ms) => {
  expect(jitter({ below: () => 0 }, ms)).toBeGreaterThanOrEqual(ms / 2);
  expect(jitter({ below: (bound) => bound - 1 }, ms)).toBeLessThanOrEqual(ms);
});

test('rest returns when its signal is aborted', async () => {
  await expect(rest(new VirtualClock(), 100, AbortSignal.abort())).resolves.toBeUndefined();
});

test.each([
  ['a recent success', false, 100, 1],
  ['an old success', false, 101, 2],
  ['a failure', true, 0, 2],
])('a check that was started early is repeated only if needed: %s', async (_, fails, laterMs, calls) => {
  let now = 0;
  const check = vi.fn(async () => {
    if (fails) throw unavailable;
  });
  const finish = startEarly({ now: () => now }, 100, check);
  await new Promise(setImmediate);
  now += laterMs;
  await (fails ? expect(finish()).rejects.toBe(unavailable) : finish());
  expect(check).toHaveBeenCalledTimes(calls);
});

test.each([
  { stopsAtMs: 5_000, endsAtMs: 5_900, hasEnded: true, tookMs: 5_900 },
  { stopsAtMs: 5_000, endsAtMs: 9_000, hasEnded: false, tookMs: 6_000 },
  { stopsAtMs: 9_000, endsAtMs: 5_000, hasEnded: true, tookMs: 5_000 },
])('the grace period begins with the interrupt: %j', async ({ stopsAtMs, endsAtMs, hasEnded, tookMs }) => {
  const [clock, stop] = [new VirtualClock(), new AbortController()];
  const began = clock.now();
  void clock.sleep(stopsAtMs).then(() => stop.abort());
  expect(await endsWithinGrace({ clock, signal: stop.signal }, 1_000, clock.sleep(endsAtMs))).toBe(hasEnded);
  expect(clock.now() - began).toBe(tookMs);
});
