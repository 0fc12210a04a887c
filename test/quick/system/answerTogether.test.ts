import { expect, test } from 'vitest';
import type { Repository } from '../../../src/repository/repository.ts';
import { answerTogether } from '../../../src/system/answerTogether.ts';
import { withMethods } from '../../../src/system/ports.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { VirtualClock } from '../../support/virtualClock.ts';

/** Starts reads that take these times, and returns how and when each of them ends. A read of 13 ms fails. */
function readAll(durations: readonly number[]): Promise<string[]> {
  const clock = new VirtualClock();
  const get = async (key: string): Promise<undefined> => {
    await clock.sleep(Number(key));
    if (key === '13') throw new Error('refused');
  };
  const repository = answerTogether(
    withMethods(new MemoryRepository() as Repository, { get }),
    ['get'],
    clock,
  );
  const began = clock.now();
  return Promise.all(
    durations.map(async (ms) => {
      const [result] = await Promise.allSettled([repository.get(String(ms))]);
      return `${result.status} at ${clock.now() - began}`;
    }),
  );
}

test('a single request does not wait', async () => {
  expect(await readAll([10])).toEqual(['fulfilled at 10']);
});

test('concurrent requests return together, each with its own outcome', async () => {
  expect(await readAll([10, 13, 50])).toEqual(['fulfilled at 50', 'rejected at 50', 'fulfilled at 50']);
});

test('a stalled request delays the others by at most two seconds', async () => {
  expect(await readAll([10, 30_000])).toEqual(['fulfilled at 2010', 'fulfilled at 30000']);
});
