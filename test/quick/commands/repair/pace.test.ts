import { expect, test } from 'vitest';
import { Pace } from '../../../../src/system/pace.ts';

const MIB = 1024 * 1024;

test('Pace waits long enough to keep to its limit, and reports the rate', async () => {
  let now = 1_000;
  const sleep = async (ms: number) => {
    now += ms;
  };
  const pace = new Pace({ now: () => now, sleep }, 2);
  for (let chunk = 0; chunk < 6; chunk += 1) await pace.spend(MIB);
  expect(now).toBe(4_000);
  expect(pace.rate).toBe('2.0 MiB/s');
  // Time that was spent on other work counts toward the wait.
  now += 5_000;
  await pace.spend(MIB);
  expect(now).toBe(9_000);
});
