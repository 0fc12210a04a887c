import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { followReplay } from '../../../../src/engines/restate/restore/replay.ts';
import { silentReporter } from '../../../../src/system/ports.ts';

const LOGS = ['0', '1'].map((logId) => ({ logId, from: 101n, end: 60_101n }));

/** `appliedAt` gives the applied LSN of each partition after some milliseconds. */
async function follow(appliedAt: (ms: number) => number[]) {
  const seen = { now: 0, queries: 0 };
  const clock = {
    now: () => seen.now,
    sleep: async (ms: number) => {
      seen.now += Math.round(ms);
    },
  };
  const replicas = async () => {
    seen.queries += 1;
    return appliedAt(seen.now).map((lsn, partitionId) => ({ partitionId, appliedLsn: BigInt(lsn) }));
  };
  await followReplay({ cluster: { replicas }, clock, reporter: silentReporter }, LOGS, 15_000);
  return seen;
}

test('follows a long replay with few queries, and notices its end promptly', async () => {
  const { now, queries } = await follow((ms) => [100 + 5 * ms, 100 + ms]);
  expect(now).toBeGreaterThanOrEqual(60_000);
  expect(now).toBeLessThanOrEqual(60_250);
  expect(queries).toBeLessThan(40);
});

test.each([
  ['one partition is stuck while the other serves', (ms: number) => [70_000 + ms, 500]],
  ['a partition has no replica', () => [70_000]],
  [
    'the nodes do not answer',
    () => {
      throw new PortError('unavailable', { subject: 'query', message: 'refused' });
    },
  ],
])('stops waiting if %s', async (_, appliedAt) => {
  const { now } = await follow(appliedAt);
  expect(now).toBeGreaterThan(15_000);
  expect(now).toBeLessThan(20_000);
});
