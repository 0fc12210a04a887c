import { expect, test } from 'vitest';
import type { NodeSettings } from '../../../../src/core/restate/evidence.ts';
import { logsAtPoint } from '../../../../src/core/restate/rebuild/atPoint.ts';
import { checkSettings } from '../../../../src/engines/restate/backup/createPoint.ts';
import { copy, found, node, segment } from '../../../support/restate/evidence.ts';
import { seal } from '../../core/restate/rebuilt.ts';

const THREE = found('store', 'the store');
const ONE = {
  ...THREE,
  nodes: { version: 1, clusterName: 'lab', fingerprint: 1n, features: [], nodes: [node(1)] },
  table: { version: 1, partitions: [] },
};
const settings = (own: Partial<NodeSettings>) => [{ nodeId: 1, etcd: [], ...own }];

test('refuses a point when Restate trims without snapshots, by default or by a setting', () => {
  expect(() => checkSettings(settings({}), ONE)).toThrow('without waiting for a snapshot');
  expect(() => checkSettings(settings({ durabilityMode: 'replica-set-only' }), THREE)).toThrow(
    'without waiting for a snapshot',
  );
  expect(checkSettings(settings({ durabilityMode: 'balanced' }), ONE)).toEqual([]);
  expect(checkSettings(settings({}), THREE)).toEqual([]);
});

test('refuses a point when a log-server keeps its records in memory', () => {
  expect(() => checkSettings(settings({ isLogInMemory: true }), THREE)).toThrow(
    'n1 keeps its records in memory',
  );
});

test('records count as missing when one node has trimmed them and another has not yet', () => {
  const chains = { version: 1, logs: new Map([[0, [segment(0, 0, 1n), seal(0, 10n)]]]) };
  const stored = new Map([
    [1, [{ ...copy(0, 0, 'sealed 10/10 trim 4'), held: [{ from: 5n, to: 10n }] }]],
    [2, [{ ...copy(0, 0, 'sealed 10/10'), held: [{ from: 1n, to: 10n }] }]],
  ]);
  const missingFrom = (first: bigint) =>
    logsAtPoint(chains, { nodes: [1, 2, 3].map((id) => node(id)), stored }, new Map([[0, first]]))[0]
      ?.missing;
  expect(missingFrom(1n)).toEqual([{ from: 1n, to: 5n }]);
  expect(missingFrom(5n)).toEqual([]);
});
