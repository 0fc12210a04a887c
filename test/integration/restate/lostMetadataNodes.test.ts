import { expect, test } from 'vitest';
import { rebuiltUnderLoad } from '../../support/restate/rebuiltUnderLoad.ts';
import { shareSandbox } from '../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin', '--metadata-nodes', '3'], (begun) => {
  sandbox = begun;
});

/**
 * Where each node holds a part of the store, no node outlives the store's files (its next write ends it): all metadata
 * can be gone with all caches alive only where nodes of their own hold it.
 */
test('in nodes of its own: no call fails before, meanwhile and after; all logs reconfigure; no node panics, also when a leader dies', async () => {
  const { nodes } = await rebuiltUnderLoad(sandbox);
  expect(nodes.filter(({ setAside }) => setAside)).toEqual([]);
});
