import { expect, test } from 'vitest';
import { observeForRestore } from '../../../../src/engines/restate/backup/pointVolumes.ts';
import type { NodeControl } from '../../../../src/engines/restate/cluster.ts';
import type { FoundPoint } from '../../../../src/engines/restate/moments/points.ts';
import { FINGERPRINT } from '../../../support/restate/evidence.ts';
import { registersOfThree, standingCluster } from '../../../support/restate/standingCluster.ts';

/** Observes the cluster before its volumes are restored, when no node is reachable. */
async function look(...lost: readonly string[]) {
  const cluster = standingCluster({ held: {}, tail: 10n });
  const dataDir = '/var/lib/restate';
  const locations = [1, 2, 3].map((id) => ({ name: `n${id}`, address: `http://n${id}`, dataDir }));
  // The command runs on the host of n1.
  const marker = async () => ({ nodeId: 1, nodeName: 'n1' });
  const processControl = { controlledBy: 'operator', locations, marker } as unknown as NodeControl;
  const registers = Object.fromEntries(
    [...registersOfThree()].map(([key, { version, bytes }]) => [
      key,
      { version, bytes: Buffer.from(bytes).toString('base64') },
    ]),
  );
  const point = { id: 'P', cluster: { name: 'lab', fingerprint: String(FINGERPRINT) }, registers, logs: [] };
  const found = { point, repository: 'file:///points' } as unknown as FoundPoint;
  return await observeForRestore({ name: 'lab', cluster, processControl }, found, lost);
}

test('`--lost` marks a known node as missing, and rejects an unknown node', async () => {
  const { nodes } = await look('N3');
  expect(nodes.map(({ copy }) => copy)).toEqual(['found', 'told', 'missing']);
  await expect(look('n9')).rejects.toMatchObject({ message: expect.stringContaining('--lost n9') });
});
