import { expect, test } from 'vitest';
import type { NodeControl } from '../../../src/engines/restate/cluster.ts';
import { observeRestate } from '../../../src/engines/restate/observe/observe.ts';
import { exists, standingCluster } from '../../support/restate/standingCluster.ts';

test('when all nodes have the same `base-dir`, the local directory is attributed only to the node that owns it', async () => {
  const locations = ['n1', 'n2', 'n3'].map((name) => ({
    name,
    address: `http://${name}/`,
    dataDir: '/var/lib/restate',
  }));
  const processControl = {
    controlledBy: 'operator',
    locations,
    marker: async () => ({ nodeId: 2, nodeName: 'n2' }),
  };
  const cluster = standingCluster({ held: { 1: [exists(1n, 9n)] }, tail: 10n });
  const { evidence } = await observeRestate(
    { name: 'lab', cluster, processControl: processControl as unknown as NodeControl },
    { useRepository: false, backups: [], dataDirs: [], stated: { nodes: [] } },
  );
  expect(evidence.observed.map(({ marker }) => marker?.nodeId)).toEqual([undefined, 2, undefined]);
});
