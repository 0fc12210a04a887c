import { expect, test } from 'vitest';
import { runBackupSeed } from '../../../simulation/backups/run.ts';

test.each([1, 2, 4])('backups restore what the clients were promised: seed %i', async (seed) => {
  const { violations, verdicts } = await runBackupSeed(seed);
  expect(violations).toEqual([]);
  expect((verdicts['point restored'] ?? 0) + (verdicts['backup restored'] ?? 0)).toBeGreaterThan(0);
});

test.each([3, 6, 8, 9, 30, 57])(
  'archived moments restore what the clients were promised: seed %i',
  async (seed) => {
    const { violations, verdicts } = await runBackupSeed(seed);
    expect(violations).toEqual([]);
    expect(verdicts['moment restored']).toBeGreaterThan(0);
  },
);

test.each([5, 12])('seed %i always produces the same history', async (seed) => {
  expect(await runBackupSeed(seed, { told: true })).toEqual(await runBackupSeed(seed, { told: true }));
});

test.each([1, 2, 3])('sites that share a repository get their own history back: seed %i', async (seed) => {
  const { violations, verdicts } = await runBackupSeed(seed, { profile: 'sites' });
  expect(violations).toEqual([]);
  expect((verdicts['latest restored'] ?? 0) + (verdicts['time restored'] ?? 0)).toBeGreaterThan(1);
});

test.each([1, 2, 3, 4, 5])('what the reports offer after a deletion is restored: seed %i', async (seed) => {
  const { violations, verdicts } = await runBackupSeed(seed, { profile: 'deletions' });
  expect(violations).toEqual([]);
  expect(verdicts['single logs restored']).toBeGreaterThan(0);
});
