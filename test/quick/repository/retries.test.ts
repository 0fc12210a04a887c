import { expect, test } from 'vitest';
import { TimedOut } from '../../../src/repository/backends/progress.ts';
import { Requester } from '../../../src/repository/backends/requester.ts';
import { withWaitLimit } from '../../../src/repository/backends/waitLimit.ts';
import type { Clock } from '../../../src/system/ports.ts';
import { Rng } from '../../simulation/sim/rng.ts';

/** A store whose time passes only in the pauses between attempts. `serves` decides by that time. */
function openStore(refusal: { name: string; status: number }, serves: (now: number, key: string) => boolean) {
  const seen = { now: 0, attempts: 0, warnings: [] as string[] };
  const clock: Clock = {
    now: () => seen.now,
    sleep: async (ms) => {
      seen.now += ms;
    },
  };
  const service = {
    authenticate: async () => {},
    describe: () => ({ ...refusal, message: 'refused', codes: [] }),
    retries: { everyMs: 75, busyForMs: 0, busyEveryMs: 250 },
  };
  const interrupt = new AbortController();
  const warn = (message: string) => seen.warnings.push(message);
  const requester = new Requester(service, { warn, interrupt: interrupt.signal }, clock);
  const send = (key: string) => async () => {
    seen.attempts += 1;
    if (!serves(seen.now, key)) throw new Error('refused');
    return 'value';
  };
  const get = (key = 'k') => requester.read(`get ${key}`, send(key));
  const put = (key = 'k') => requester.write(`put ${key}`, send(key));
  return { seen, get, put, requester, interrupt };
}

const SLOW_DOWN = { name: 'SlowDown', status: 503 };

test.each([SLOW_DOWN, { name: 'ServerBusy', status: 503 }, { name: 'ApiError', status: 429 }])(
  'backs off, warns once and continues after $name ($status)',
  async (refusal) => {
    const { seen, get } = openStore(refusal, (now) => now > 45_000);
    expect(await get()).toBe('value');
    expect(seen.attempts).toBeLessThan(30);
    expect(seen.warnings).toEqual([expect.stringContaining(`throttling requests (${refusal.name}`)]);
  },
);

test('gives up on a store that serves nothing for a minute, and does not wait again for the next request', async () => {
  const { seen, get } = openStore(SLOW_DOWN, () => false);
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.now).toBeGreaterThanOrEqual(60_000);
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.now).toBeLessThan(70_000);
});

test('does not wait for a store that is down', async () => {
  const { seen, get } = openStore({ name: 'ServiceUnavailable', status: 503 }, () => false);
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen).toMatchObject({ attempts: 3, warnings: [] });
});

test('stops waiting when the repository is closed', async () => {
  const { seen, get, requester } = openStore(SLOW_DOWN, () => false);
  const result = get();
  requester.close();
  await expect(result).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.attempts).toBe(1);
});

const INTERNAL_ERROR = { name: 'InternalError', status: 500 };

test.each([
  INTERNAL_ERROR,
  { name: 'ServiceUnavailable', status: 503 },
  { name: 'Error', status: undefined },
])('completes 20,000 requests in series if one attempt in ten fails with $name', async (failure) => {
  const rng = new Rng(1, 'store');
  const { seen, get, put } = openStore(failure, (_, key) => key === 'first' || !rng.chance(0.1));
  await get('first');
  for (let sent = 0; sent < 20_000; sent += 1) await (rng.chance(0.5) ? get() : put());
  expect(seen.attempts).toBeGreaterThan(22_000);
});

test('waits only once, and briefly, for a store that goes down during a command', async () => {
  const { seen, get } = openStore(INTERNAL_ERROR, (_, key) => key === 'first');
  await get('first');
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.now).toBeLessThan(2_000);
  seen.attempts = 0;
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.attempts).toBe(3);
});

test.each([
  ['completes a request that fails slowly five times', new Error('refused'), 'value', 6],
  ['makes no extra attempts after timeouts while nothing is served', new TimedOut(), 'unavailable', 3],
])('%s', async (_, error, outcome, attempts) => {
  const { seen, get } = openStore(INTERNAL_ERROR, (_, key) => {
    if (key === 'first' || seen.attempts > 6) return true;
    seen.now += 30_000;
    throw error;
  });
  await get('first');
  expect(await get().catch(({ failure }) => failure)).toBe(outcome);
  expect(seen.attempts).toBe(1 + attempts);
});

test('does not take successful reads for progress of the writes', async () => {
  const { seen, get, put } = openStore(INTERNAL_ERROR, (_, key) => key === 'readable');
  await get('readable');
  await expect(put()).rejects.toMatchObject({ failure: 'outcomeUnknown' });
  await get('readable');
  seen.attempts = 0;
  await expect(put()).rejects.toMatchObject({ failure: 'outcomeUnknown' });
  expect(seen.attempts).toBe(3);
});

test('gives up on one request that keeps failing while others succeed', async () => {
  let [attempts, isOver] = [0, false];
  const { get } = openStore(INTERNAL_ERROR, (_, key) => key !== 'damaged' || ++attempts < 0);
  await get();
  const failure = get('damaged')
    .catch((error) => error)
    .finally(() => (isOver = true));
  while (!isOver) await get();
  expect(await failure).toMatchObject({ failure: 'unavailable' });
  expect(attempts).toBe(16);
});

test('keeps to the wait limit of an operation that can do without the store', async () => {
  const { seen, get } = openStore(INTERNAL_ERROR, (_, key) => key === 'first');
  await get('first');
  await expect(withWaitLimit(500, get)).rejects.toMatchObject({ failure: 'unavailable' });
  expect(seen.now).toBeLessThanOrEqual(500);
});

test.each([
  ['after an interrupt', INTERNAL_ERROR, true, 3],
  ['if the request is denied', { name: 'AccessDenied', status: 403 }, false, 1],
])('makes no extra attempts %s', async (_, failure, isInterrupted, attempts) => {
  const { seen, get, interrupt } = openStore(failure, (_, key) => key === 'first');
  await get('first');
  if (isInterrupted) interrupt.abort();
  await expect(get()).rejects.toThrow();
  expect(seen.attempts).toBe(1 + attempts);
});
