import { expect, test } from 'vitest';
import type { NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { onceEach } from '../../../src/engines/restate/nodes.ts';
import { exists, standingCluster } from '../../support/restate/standingCluster.ts';

/** Nodes advertise `http://n1` and so on. */
const looks = async (...ids: readonly number[]) => {
  const held = Object.fromEntries(ids.map((id) => [id, [exists(1n, 9n)]]));
  const all = await standingCluster({ held, tail: 10n }).observe();
  return all.map((look): NodeEvidence => ({ ...look, address: look.address.replace(/\/$/, '') }));
};
const addresses = (all: readonly NodeEvidence[]) => onceEach(all).map(({ address }) => address);

test('a node that is reachable at two addresses is listed once, at the configured address', async () => {
  const all = await looks(1, 2, 3);
  const typed = { ...all[0], address: 'http://localhost:5122' } as NodeEvidence;
  expect(addresses([typed, ...all])).toEqual(['http://localhost:5122', 'http://n2', 'http://n3']);
});

test('a node that answers at a published port is not also listed at its unreachable internal address', async () => {
  const [first, second, third] = await looks(1, 2, 3);
  const published = { ...first, address: 'http://localhost:15122' } as NodeEvidence;
  const inside = { address: 'http://n1', answer: { kind: 'silent', reason: 'ENOTFOUND' } } as const;
  const all = [published, second, third].flatMap((one) => one ?? []);
  expect(addresses([...all, inside])).toEqual(['http://localhost:15122', 'http://n2', 'http://n3']);
});

test('a node that answers at no address is still listed', async () => {
  expect(addresses(await looks(1, 3))).toEqual(['http://n1', 'http://n2', 'http://n3']);
});
