import { expect, test } from 'vitest';
import { limitHandover } from '../../../../src/engines/restate/standby/stopProduction.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

test('a handover that the repository holds up fails after two minutes', async () => {
  const clock = new VirtualClock();
  const startedAt = clock.now();
  await expect(limitHandover(clock, new Promise(() => {}))).rejects.toMatchObject({ code: 'E_STANDBY' });
  expect(clock.now() - startedAt).toBe(120_000);
});

test('a handover that ends in time keeps its own outcome', async () => {
  const clock = new VirtualClock();
  await expect(limitHandover(clock, Promise.resolve())).resolves.toBeUndefined();
  await expect(limitHandover(clock, Promise.reject(new Error('not applied')))).rejects.toThrow('not applied');
});
