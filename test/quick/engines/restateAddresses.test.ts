import { describe, expect, test } from 'vitest';
import type { NodeEvidence } from '../../../src/core/restate/evidence.ts';
import { onceEach, withoutFormerAddresses } from '../../../src/engines/restate/client/nodes.ts';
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

describe('a node that answers but has not joined', () => {
  /** n1 answers at `http://new` and advertises `advertised`. No node answers at its listed address. */
  async function remaining(names: Record<string, string>, advertised = 'http://new') {
    const [first] = await standingCluster({ held: { 1: [] }, tail: 1n, waiting: [1] }).observe();
    if (first?.answer.kind !== 'answered') throw new Error('n1 does not answer');
    const ident = { ...first.answer.ident, advertised: { fabric: advertised } };
    const all = [{ address: 'http://new', answer: { ...first.answer, ident } }, ...(await looks())];
    return withoutFormerAddresses(all, new Map(Object.entries(names))).map(({ address }) => address);
  }

  test('is not also listed at its former address', async () => {
    expect(await remaining({ 'http://new': 'n1' })).toEqual(['http://new', 'http://n2', 'http://n3']);
  });

  test('is not also listed at the address that it advertises behind a port-forward', async () => {
    expect(await remaining({}, 'http://n1')).toEqual(['http://new', 'http://n2', 'http://n3']);
  });

  test('hides no address if it cannot be identified, or if another node is configured there', async () => {
    expect(await remaining({})).toHaveLength(4);
    expect(await remaining({ 'http://new': 'n1', 'http://n1': 'n2' })).toHaveLength(4);
  });
});
