import { expect, test } from 'vitest';
import { Requester } from '../../../src/repository/backends/requester.ts';
import type { Clock } from '../../../src/system/ports.ts';

/** A store whose time passes only in the pauses between attempts. `serves` decides by that time. */
function openStore(refusal: { name: string; status: number }, serves: (now: number) => boolean) {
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
  const requester = new Requester(service, { warn: (message) => seen.warnings.push(message) }, clock);
  const get = () =>
    requester.read('get k', async () => {
      seen.attempts += 1;
      if (!serves(seen.now)) throw new Error('refused');
      return 'value';
    });
  return { seen, get, requester };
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
