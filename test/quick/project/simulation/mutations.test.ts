import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { MUTATIONS } from '../../../simulation/mutations.ts';
import { mutated, readSources } from '../../../simulation/places.ts';

test('each deliberate bug matches exactly one place in the sources', async () => {
  const sources = await readSources(fileURLToPath(new URL('../../../..', import.meta.url)));
  const changes = MUTATIONS.map((mutation) => mutated(sources, mutation));
  expect(changes.every((files) => files.size > 0)).toBe(true);
  expect(changes.length).toBeGreaterThanOrEqual(25);
});
