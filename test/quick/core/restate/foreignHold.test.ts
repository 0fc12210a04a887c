import { expect, test } from 'vitest';
import { findSplitStore } from '../../../../src/core/findings/restate/checks/metaStore.ts';
import { hold } from '../../../../src/core/restate/nodes/inspection.ts';
import { segment } from '../../../support/restate/evidence.ts';

const OPEN = [segment(0, 0, 1n)];
const toSet = (source: string, [version, segments]) => ({
  source,
  chains: { version, logs: new Map([[0, segments]]) },
});

test.each([
  ['has learned of a hold that its store never had', [4, OPEN], [6, hold(OPEN)], 'METASTORE_SPLIT'],
  ['has the hold of its own store', [6, hold(OPEN)], [6, hold(OPEN)], undefined],
  ['has not yet learned that the hold was released', [7, OPEN], [6, hold(OPEN)], undefined],
  ['only has later chains than its store', [4, OPEN], [6, OPEN], undefined],
])('a node that %s', (_, stored, cached, code) => {
  const sets = [toSet('store', stored), toSet('cache', cached)];
  expect(findSplitStore({ members: [] }, sets)?.code).toBe(code);
});
