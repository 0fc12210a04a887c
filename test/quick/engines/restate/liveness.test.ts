import { expect, test } from 'vitest';
import type { NodeEvidence } from '../../../../src/core/restate/evidence.ts';
import { findSignsOfLife, type LivenessProbe } from '../../../../src/engines/restate/observe/liveness.ts';
import { copy } from '../../../support/restate/evidence.ts';
import { exists, standingCluster } from '../../../support/restate/standingCluster.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

/**
 * Only n1 of the three nodes is reachable from this machine. `makeDeps` gets the time since the search began.
 */
async function findSigns(
  makeDeps: (elapsed: () => number) => Partial<LivenessProbe>,
  change: (look: NodeEvidence) => NodeEvidence = (look) => look,
): Promise<string[]> {
  const clock = new VirtualClock();
  const start = clock.now();
  const cluster = standingCluster({ held: { 1: [exists(1n, 9n)] }, tail: 10n });
  const deps = {
    ...cluster,
    clock,
    aliveAccordingTo: async () => [1],
    ...makeDeps(() => clock.now() - start),
  };
  const signs = await findSignsOfLife(deps, (await cluster.observe()).map(change));
  return signs.map(({ nodeId, sign }) => `N${nodeId} ${sign}`);
}

test('finds no sign of life from nodes that the reachable node considers dead', async () => {
  expect(await findSigns(() => ({}))).toEqual([]);
});

test('a node that answers through another node is alive, whatever the failure detector says', async () => {
  const settings = async () => [1, 3].map((nodeId) => ({ nodeId, etcd: [] }));
  expect(await findSigns(() => ({ settings }))).toEqual(['N3 relayed']);
});

test('trusts the failure detector only after it has had time to notice a crash', async () => {
  const signs = await findSigns((elapsed) => ({
    aliveAccordingTo: async () => (elapsed() < 2_000 ? [1, 2, 3] : [1, 2]),
  }));
  expect(signs).toEqual(['N2 gossip']);
});

test.each([
  ['keeps growing', Infinity, ['N2 tail', 'N3 tail']],
  ['advances once', 1_000, []],
])('watches the tail if no reachable node serves queries: it %s', async (_, growsForMs, expected) => {
  const signs = await findSigns((elapsed) => ({
    aliveAccordingTo: async () => undefined,
    copies: async () => [copy(0, 0, `open 9000/${10 + Math.min(elapsed(), growsForMs)}`)],
  }));
  expect(signs).toEqual(expected);
});

test('a node that fails the TLS handshake is running', async () => {
  const refuse = (look: NodeEvidence): NodeEvidence =>
    look.address === 'http://n2/'
      ? { ...look, answer: { kind: 'silent', reason: 'certificate has expired', accessFailure: 'tls' } }
      : look;
  expect(await findSigns(() => ({}), refuse)).toEqual(['N2 tls']);
});
