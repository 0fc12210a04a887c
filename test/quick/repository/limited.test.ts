import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { limitProbes } from '../../../src/repository/limited.ts';
import { mapAhead } from '../../../src/system/concurrency.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';

test('reading ahead keeps the order, and stays within its limit', async () => {
  const repository = new MemoryRepository();
  let [running, most] = [0, 0];
  vi.spyOn(repository, 'get').mockImplementation(async (key) => {
    running += 1;
    most = Math.max(most, running);
    for (let turn = Number(key) % 3; turn >= 0; turn -= 1) await setImmediate();
    running -= 1;
    return Buffer.from(key);
  });
  const keys = Array.from({ length: 20 }, (_, index) => String(index));
  const read: string[] = [];
  for await (const bytes of mapAhead(keys, 4, (key) => repository.get(key))) read.push(String(bytes));
  expect(read).toEqual(keys);
  expect(most).toBe(4);
});

test('an error of a later item is thrown only after the earlier results', async () => {
  const results = mapAhead([1, 2], 2, async (item) => (item === 2 ? Promise.reject(new Error('two')) : item));
  expect((await results.next()).value).toBe(1);
  await expect(results.next()).rejects.toThrow('two');
});

test('a successful probe is reused until it expires, and a failed one is not', async () => {
  const repository = new MemoryRepository();
  const probe = vi.spyOn(repository, 'probe').mockRejectedValueOnce(new Error('down'));
  let now = 0;
  const limited = limitProbes(repository, { now: () => now }, 1_000);
  await expect(limited.probe()).rejects.toThrow('down');
  for (now of [0, 500, 999]) await limited.probe();
  expect(probe).toHaveBeenCalledTimes(2);
  now = 1_000;
  await limited.probe();
  expect(probe).toHaveBeenCalledTimes(3);
});
