import { afterAll, describe, expect, test } from 'vitest';
import { NATIVE_SCENARIOS } from '../../../support/obedient/nativeScenarios.ts';

/** A sample of `test/extended/project/faults/obedientSweep.test.ts`. */
describe('an operator who only obeys', () => {
  const [scenario] = NATIVE_SCENARIOS.seal ?? [];
  afterAll(() => scenario.close?.());

  test('learns from assess that a seal was killed before it changed anything', async () => {
    const screens = await scenario.run({ mishap: 'kill', seed: 1, chooseStep: ([first]) => first });
    expect(String(screens)).toMatch(/Next: finish the killed run of seal .* `vlog-dr runs resume /);
  });

  test('is not sent in a circle after a seal was killed in its last step, which the writer may overtake', async () => {
    const screens = await scenario.run({ mishap: 'kill', seed: 1, chooseStep: () => 'complete' });
    expect(String(screens)).not.toContain('Resume it with');
  });
});
