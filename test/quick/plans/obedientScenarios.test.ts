import { expect, test } from 'vitest';
import { listKinds, SCENARIOS } from '../../support/obedient/scenarios.ts';

test.each([
  ['native', 'rebuild-metastore'],
  ['restate', 'promote-standby'],
] as const)('every kind of %s plan has a scenario for the operator who only obeys', (engine, example) => {
  const kinds = listKinds(engine);
  expect(kinds).toContain(example);
  expect(kinds.filter((kind) => !SCENARIOS[engine][kind]?.length)).toEqual([]);
});
