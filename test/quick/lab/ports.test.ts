import { expect, it } from 'vitest';
import { freePorts } from '../../../src/system/network.ts';

it('never returns the same port twice, even if nothing listens on it', async () => {
  const given = await Promise.all([freePorts(20), freePorts(20)]);
  const all = [...given.flat(), ...(await freePorts(20))];
  expect(new Set(all).size).toBe(60);
});
