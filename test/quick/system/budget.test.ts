import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { eachLog } from '../../../src/engines/native/manyLogs.ts';
import { Budget } from '../../../src/system/budget.ts';

const MIB = 2 ** 20;

/** Returns the most bytes that were held at once, and the most tasks that ran at once. */
async function readOneEntryEach(entryBytes) {
  const budget = new Budget();
  const seen = { bytes: 0, tasks: 0, mostBytes: 0, mostTasks: 0 };
  async function* read() {
    seen.bytes += entryBytes;
    seen.mostBytes = Math.max(seen.mostBytes, seen.bytes);
    yield [{ payload: { length: entryBytes } }];
  }
  await eachLog(Array(100).fill(0), () =>
    budget.takeForReading(1n, read(), async () => {
      seen.mostTasks = Math.max(seen.mostTasks, ++seen.tasks);
      await setImmediate();
      seen.tasks -= 1;
      seen.bytes -= entryBytes;
    }),
  );
  return seen;
}

test('small logs are all handled at once, and logs with one huge entry are not', async () => {
  expect((await readOneEntryEach(100)).mostTasks).toBe(100);
  expect((await readOneEntryEach(8 * MIB)).mostBytes).toBeLessThanOrEqual(128 * MIB);
});
