import { expect, test } from 'vitest';
import { shippedPlaybooks } from '../../support/playbooks.ts';
import { NATIVE_SCENARIOS } from '../../support/site/scenarios.ts';

test('every native playbook has a scenario on a real site', () => {
  const native = [...shippedPlaybooks().values()].filter(({ drivers }) => drivers.includes('native'));
  const played = NATIVE_SCENARIOS.flatMap(({ name, playbooks = [name] }) => playbooks);
  expect(new Set(played)).toEqual(new Set(native.map(({ id }) => id)));
});
