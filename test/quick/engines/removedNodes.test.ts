import { expect, test } from 'vitest';
import { RemovedNodes } from '../../../src/engines/restate/nodes/removedNodes.ts';

const listing = (version: number, names: string, fingerprint = 1n) => ({
  fingerprint,
  version,
  nodes: [...names].map((name) => ({ address: `http://${name}:5122` })),
});

test('an address is removed once a later configuration of the same cluster lacks it', () => {
  const removed = new RemovedNodes();
  expect(removed.findIn([listing(1, 'abc')])).toEqual([]);
  expect(removed.findIn([])).toEqual([]);
  expect(removed.findIn([listing(2, 'bcd')])).toEqual(['http://a:5122']);
  expect(removed.findIn([listing(2, 'bcd')])).toEqual([]);
  // A node that lags does not remove the new node, and does not bring the old one back.
  expect(removed.findIn([listing(1, 'abc')])).toEqual(['http://a:5122']);
  expect(removed.findIn([listing(9, 'x', 2n)])).toEqual([]);
});
