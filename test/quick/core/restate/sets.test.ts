import { expect, test } from 'vitest';
import { asMade } from '../../../../src/core/restate/rebuild/setEvidence.ts';
import { epochAbove, FIRST_GUESS, newestCopy, versionAbove } from '../../../../src/core/restate/sets.ts';
import {
  CHAINS,
  inFillOrder,
  NODES,
  PARTITIONS,
  RULES,
  SCHEMA,
} from '../../../../src/core/restate/values.ts';
import { evidence, found, live } from '../../../support/restate/evidence.ts';

const value = { version: 1, bytes: new Uint8Array() };

test('among copies of the same version, the store is preferred, then the cache of a live node', () => {
  const sets = [found('backup', 'a backup'), found('cache', 'a cache'), found('store', 'the store')];
  expect(newestCopy(CHAINS, sets)?.set.name).toBe('the store');
  expect(newestCopy(CHAINS, sets.slice(0, 2))?.set.name).toBe('a cache');
});

test('a second recovery within the same second uses a higher version and epoch than the first', () => {
  const second = 1_797_501_000;
  expect(versionAbove(second, second)).toBeGreaterThan(second);
  expect(epochAbove([BigInt(second)], second)).toBeGreaterThan(second);
});

const ahead = 2 * FIRST_GUESS;

test.each([
  ['a backup has', { sets: [found('backup', 'backup B', { version: ahead })] }],
  ['a live node caches', { observed: [live(1, { [CHAINS]: ahead })] }],
])('a recreated register gets a higher version than the one that %s', (_, given) => {
  const made = asMade(evidence(given), { key: CHAINS, content: { kind: 'lifted', value }, from: 'a test' });
  expect(made.version).toBeGreaterThan(ahead);
});

test('an empty store receives the epoch registers first and the nodes register last', () => {
  const order = ['pp_epoch_0', 'pp_epoch_1', RULES, SCHEMA, CHAINS, PARTITIONS, NODES];
  for (const keys of [order, order.toReversed(), order.toSorted()])
    expect(inFillOrder(new Map(keys.map((key) => [key, value]))).map(([key]) => key)).toEqual(order);
});
