import { describe, expect, test } from 'vitest';
import { CHAINS } from '../../../../src/core/restate/values.ts';
import { copy, found, live, waiting } from '../../../support/restate/evidence.ts';
import { CACHED, rebuilt } from './rebuilt.ts';

const BACKUP = found('backup', 'backup B');
const CACHE = found('cache', 'the cache of n1');
const STORE = found('store', 'the store');
const RUNNING = [live(1, CACHED), live(3, CACHED)];

/** The loglets on n1 and n3. n2 is unreachable. */
function storedOn(first: string[], third = first) {
  const copies = (states: string[]) => states.map((state, index) => copy(0, index, state));
  return new Map([
    ['http://n1/', copies(first)],
    ['http://n3/', copies(third)],
  ]);
}

/** Returns the nodes that the consent must name. */
function listDoubted(given) {
  const { verdict, logs } = rebuilt({ stored: storedOn(['open 9/9']), ...given });
  const doubt = logs[0].problems.find(({ message }) => message.includes('further records on n2 (N2)'));
  expect([verdict, doubt.wouldSettle]).toEqual(['unproven', [['N2']]]);
  return doubt.consentFor;
}

describe('while a node is unreachable, no log is proven, and the rebuild', () => {
  const placeholder = { version: 1, chains: new Map(), only: [CHAINS] };

  test.each([
    ['the other nodes were restarted', { sets: [BACKUP], observed: [waiting(1), waiting(3)] }],
    ['only one node has kept running', { sets: [CACHE], observed: [live(1, CACHED), waiting(3)] }],
    [
      'the nodes run on chains that must be completed',
      { sets: [STORE, CACHE], observed: RUNNING, stored: storedOn(['sealed 9/9', 'open 5/5']) },
    ],
    [
      'the nodes have joined only the placeholders of a rebuild',
      {
        sets: [found('store', 'the store', placeholder), found('cache', 'a cache', placeholder), BACKUP],
        observed: [live(1, { [CHAINS]: 1 }), live(3, { [CHAINS]: 1 })],
      },
    ],
  ])('needs a consent for that node if %s', (_, given) => {
    expect(listDoubted(given)).toEqual(['N2']);
  });

  test.each([
    ['the other nodes already run on its chains', { sets: [CACHE], observed: RUNNING }],
    ['the store already has its chains', { sets: [STORE] }],
  ])('needs no consent if %s', (_, given) => {
    expect(listDoubted(given)).toEqual([]);
  });
});

test('a log is proven once every node answers', () => {
  const stored = new Map([...storedOn(['open 9/9']), ['http://n2/', [copy(0, 0, 'open 9/9')]]]);
  expect(rebuilt({ sets: [BACKUP], stored }).verdict).toBe('proven');
});

test('a node with an empty disk proves as little as an unreachable one', () => {
  const stored = storedOn(['open 9/9'], ['open 1/1']);
  expect(listDoubted({ sets: [STORE], stored })).toEqual(['N2', 'N3']);
  stored.set('http://n2/', [copy(0, 0, 'open 9/9')]);
  expect(rebuilt({ sets: [BACKUP], stored }).logs[0].problems).toMatchObject([{ consentFor: ['N3'] }]);
});

test('a plan says so if the only reachable node is empty', () => {
  const stored = new Map([['http://n1/', [copy(0, 0, 'open 1/1')]]]);
  expect(rebuilt({ sets: [BACKUP], stored }).says).toContain('no record on n1');
});
