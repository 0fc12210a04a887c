import { expect, test } from 'vitest';
import { TaskPool } from '../../../src/system/concurrency.ts';

test('after a failure, TaskPool starts no new task and rejects only when the running tasks have ended', async () => {
  const begun: number[] = [];
  let end = () => {};
  const slow = new Promise<void>((resolve) => {
    end = resolve;
  });
  let isTold = false;
  const all = TaskPool.each([1, 2, 3], 2, async (item) => {
    begun.push(item);
    if (item === 1) throw new Error('one');
    await slow;
  }).finally(() => {
    isTold = true;
  });
  all.catch(() => undefined);
  await new Promise(setImmediate);
  expect(isTold).toBe(false);
  end();
  await expect(all).rejects.toThrow('one');
  expect(begun).toEqual([1, 2]);
});
