import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { orInterrupted } from '../../../src/system/retry.ts';

test('removes its listener when the work ends, and rejects pending work on an interrupt', async () => {
  const stop = new AbortController();
  const { signal } = stop;
  expect(await orInterrupted({ signal }, Promise.resolve(7))).toBe(7);
  await expect(orInterrupted({ signal }, Promise.reject(new Error('no')))).rejects.toThrow('no');
  expect(getEventListeners(signal, 'abort')).toEqual([]);
  const endless = orInterrupted({ signal }, new Promise(() => {}));
  stop.abort(new Error('interrupted'));
  await expect(endless).rejects.toThrow('interrupted');
  await expect(orInterrupted({ signal }, new Promise(() => {}))).rejects.toThrow('interrupted');
});
