import { expect, test } from 'vitest';
import { rebuiltUnderLoad } from '../../../support/restate/rebuiltUnderLoad.ts';
import { shareSandbox } from '../../../support/restate/sharedSandbox.ts';
import type { RestateSandbox } from '../../../support/restate.ts';

let sandbox: RestateSandbox;
shareSandbox(['builtin', '--metadata-nodes', '3'], (begun) => {
  sandbox = begun;
});

/**
 * A node that holds part of the metadata store exits at its next write once the store's files are gone. All
 * metadata can therefore be lost with all caches intact only if dedicated nodes hold the store.
 */
test('metadata lost on dedicated nodes is rebuilt under load without a failed call or a panic', async () => {
  const { nodes } = await rebuiltUnderLoad(sandbox);
  expect(nodes.filter(({ setAside }) => setAside)).toEqual([]);
});
