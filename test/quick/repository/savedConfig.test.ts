import { expect, test } from 'vitest';
import { Snapshots } from '../../../src/repository/native/snapshots/snapshots.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect, fixedParts } from '../../support/snapshots.ts';

test("loads the configuration that was saved last, even if an earlier writer's clock was ahead", async () => {
  const repository = new MemoryRepository();
  const by = (now: number) =>
    new Snapshots({ repository, ...fixedParts, clock: { now: () => now, sleep: async () => {} } });
  await by(30 * 86_400_000).saveConfig('old servers');
  expect(await by(1_000).saveConfig('new servers')).toBe('saved');
  expect(await by(2_000).saveConfig('new servers')).toBe('there');
  expect(await by(2_000).loadConfig()).toMatchObject({ text: 'new servers' });
  expect(await collect(repository.list(''))).toHaveLength(2);
});
