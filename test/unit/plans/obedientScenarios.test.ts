import { expect, test } from 'vitest';
import { listKinds, SCENARIOS } from '../../support/obedient/scenarios.ts';

test('every kind of native plan has a scenario for the operator who only obeys', () => {
  const kinds = listKinds('native');
  expect(kinds).toContain('rebuild-metastore');
  expect(kinds.filter((kind) => !SCENARIOS.native[kind]?.length)).toEqual([]);
});
