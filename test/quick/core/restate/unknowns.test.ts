import { expect, test } from 'vitest';
import type { FoundSet } from '../../../../src/core/restate/sets.ts';
import { CHAINS, NODES, PARTITIONS } from '../../../../src/core/restate/values.ts';
import { everywhere, found } from '../../../support/restate/evidence.ts';
import { rebuilt } from './rebuilt.ts';

const SERVICES = { what: 'services and deployments', guessed: false, mayBeMissing: true };
const LATER_SERVICES = { ...SERVICES, what: 'services and deployments that were registered after backup B' };
const LIMITS = { what: 'limits and concurrency rules', guessed: false };
const HOLDERS = { what: 'which nodes hold the state of a partition', guessed: true };
const FEATURES = { what: 'features and locations of the nodes', guessed: true };
const TABLE = { what: 'the partition table', guessed: true };

const only = [NODES, CHAINS, PARTITIONS, 'pp_epoch_0'];

const OTHER_SERVERS = { what: 'whether the cluster had any log-server besides n1, n2 and n3', guessed: true };

test.each<[string, FoundSet[], object[]]>([
  ['nothing', [], [FEATURES, TABLE, SERVICES, LIMITS, HOLDERS, OTHER_SERVERS]],
  ['a backup', [found('backup', 'backup B')], [LATER_SERVICES, LIMITS]],
  ['a backup without services', [found('backup', 'backup B', { only })], [SERVICES, LIMITS]],
  [
    'a backup and an empty store',
    [found('backup', 'backup B'), found('store', 'the store', { only: [] })],
    [LATER_SERVICES, LIMITS],
  ],
  ['a cache, which shows that there are no services', [found('cache', 'n1', { only })], [LIMITS, HOLDERS]],
  ['the store, which shows that there are no rules', [found('store', 'the store')], []],
])('lists the guessed and possibly missing settings, given %s', (_, sets, expected) => {
  const { unknowns } = rebuilt({ sets });
  expect(unknowns.map(({ what, guessed, mayBeMissing }) => ({ what, guessed, mayBeMissing }))).toEqual(
    expected,
  );
});

test('the replica sets count as guessed if even one partition has no known replica set', () => {
  const stored = everywhere({ 0: ['open 5/5'], 1: ['open 5/5'] });
  const partitions = [{ partitionId: 0, leaderEpoch: 9n, currentVersion: 5, currentReplicaSet: [2, 3] }];
  expect(rebuilt({ stored, partitions }).unknowns).toContainEqual(expect.objectContaining(HOLDERS));
});
