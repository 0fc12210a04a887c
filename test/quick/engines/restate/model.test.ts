import { expect, test } from 'vitest';
import { runSeed } from '../../../simulation/restateArchive/run.ts';

// `npm run simulate:archive` runs 5,000 seeds.
test.each([1, 2, 3, 4, 5])('every restore matches the true history of seed %i', async (seed) => {
  expect((await runSeed(seed)).violation).toBeUndefined();
});
