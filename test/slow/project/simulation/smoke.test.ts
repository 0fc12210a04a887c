import { expect, test } from 'vitest';
import { PROFILES } from '../../../simulation/profiles.ts';
import { runSeed } from '../../../simulation/run.ts';

// test/extended/project/simulation runs more seeds.
test.each(Object.keys(PROFILES))('a simulated disaster violates no invariant: %s', async (profile) => {
  const { violations, story } = await runSeed(profile, 7, { told: true });
  expect(violations).toEqual([]);
  expect(story.length).toBeGreaterThan(20);
});
