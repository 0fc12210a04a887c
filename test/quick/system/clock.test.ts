import { expect, test } from 'vitest';
import { systemClock } from '../../../src/system/machine.ts';

test('sleep supports delays above the timer limit, and can be aborted', async () => {
  const stop = new AbortController();
  let isOver = false;
  const sleep = systemClock.sleep(60 * 86_400_000, stop.signal).finally(() => {
    isOver = true;
  });
  // A timer whose delay exceeds the limit fires after 1 ms, so it would fire before this sleep ends.
  await systemClock.sleep(5);
  expect(isOver).toBe(false);
  stop.abort('told to stop');
  await expect(sleep).rejects.toBe('told to stop');
});
