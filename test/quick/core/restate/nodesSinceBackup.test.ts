import { expect, test } from 'vitest';
import type { ObservedNode } from '../../../../src/core/restate/nodes/nodeTable.ts';
import { NODES } from '../../../../src/core/restate/values.ts';
import { decodeNodes } from '../../../../src/engines/restate/format/decode.ts';
import { registerValue } from '../../../../src/engines/restate/format/encode.ts';
import { copy, everywhere, found, waiting, writtenByOneLeader } from '../../../support/restate/evidence.ts';
import { registersOfThree } from '../../../support/restate/standingCluster.ts';
import { rebuilt } from './rebuilt.ts';

/** All nodes were restarted. The only remaining metadata is a backup that lists three nodes. */
const backup = found('backup', 'the backup');

/** Segment 1 was created after n4 joined. Its eight records are on n4 and on n3, which is unreachable. */
const SINCE = new Map([
  ...everywhere({ 0: ['sealed 11/11', 'sealed 1/1', 'open 5/5'] }, [1, 2]),
  [
    'http://n4/',
    [
      copy(0, 0, 'open 1/1'),
      { ...copy(0, 1, 'sealed 9/1'), records: [{ from: 1n, to: 9n }] },
      copy(0, 2, 'open 5/5'),
    ],
  ],
]);
const silent = { address: 'http://n3/', name: 'n3' };

test('keeps the records acknowledged by a node that joined after the backup', () => {
  const set = rebuilt({
    sets: [backup],
    stored: SINCE,
    observed: [waiting(1), waiting(2), silent, waiting(4)],
  });
  expect(set.logs[0]?.segments.map(({ segment }) => segment.base)).toEqual([1n, 11n, 19n]);
  expect(set.nodes.map(({ name }) => name)).toEqual(['n1', 'n2', 'n3', 'n4']);
});

test('adds a node that joined later to the written configuration, with the id from its directory', () => {
  const registers = registersOfThree();
  const observed = [waiting(1), waiting(2), silent, waiting(4)];
  const sets = [{ ...backup, registers }];
  const register = rebuilt({ sets, observed, stored: SINCE }).registers.find(({ key }) => key === NODES);
  const decoded = register && decodeNodes(registerValue(register).bytes);
  expect(decoded?.ok && decoded.value.nodes.map(({ id, name }) => `${id} ${name}`)).toEqual([
    ...['1 n1', '2 n2', '3 n3', '4 n4'],
  ]);
});

test('asks for the id of an unidentified node only if the node holds records', () => {
  const observed = [waiting(1), waiting(2), silent, waiting(4, false)];
  const set = rebuilt({ sets: [backup], stored: SINCE, observed });
  expect(set.verdict).toBe('contradiction');
  expect(set.says).toContain('--node n4=ID');
  const stored = everywhere({ 0: ['open 10/8'] }, [1, 2, 3]).set('http://n4/', [copy(0, 0, 'open 1/1')]);
  const fresh = rebuilt({
    sets: [backup],
    stored,
    observed: [waiting(1), waiting(2), waiting(3), waiting(4, false)],
  });
  expect([fresh.verdict, fresh.nodes.length]).toEqual(['proven', 3]);
});

test("identifies nodes by name when they return at each other's addresses", () => {
  // n1 has the old address of n2, n2 has the old address of n3, and n3 has a new address.
  const observed = [2, 3, 4].map((at) => ({ ...waiting(at - 1, false), address: `http://n${at}/` }));
  const stored = new Map([
    ['http://n2/', [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'open 5/5')]],
    ['http://n3/', [copy(0, 0, 'sealed 11/11'), copy(0, 1, 'open 5/5')]],
    ['http://n4/', [copy(0, 0, 'open 1/11'), copy(0, 1, 'open 5/5')]],
  ]);
  const set = rebuilt({
    sets: [backup],
    stored,
    observed,
    configured: { name: 'lab' },
    ...writtenByOneLeader(10, 4),
  });
  expect(set).toMatchObject({ verdict: 'proven', nodes: [{ id: 1 }, { id: 2 }, { id: 3 }] });
  expect(set.logs[0]?.segments[0]?.observed?.sealedOn).toEqual(['N1', 'N2']);
});

test('an unreachable node that joined later leaves the logs unproven, and is listed only if its id is given', () => {
  const plan = (...more: ObservedNode[]) => {
    const set = rebuilt({ sets: [backup], observed: [waiting(1), waiting(2), waiting(3), ...more] });
    return [set.verdict, set.register(NODES)?.from];
  };
  const fourth = { address: 'http://n4/', name: 'n4' };
  expect(plan()).toEqual(['proven', 'the backup']);
  expect(plan(fourth)).toEqual(['unproven', 'the backup']);
  expect(plan({ ...fourth, givenId: 4 })).toEqual(['unproven', 'the backup, with n4, which joined later']);
});

test('counts a stopped node known only from its directory, because it and an unreachable node may hold a later loglet', () => {
  const { ident: _, ...stopped } = waiting(4);
  const stored = everywhere({ 0: ['sealed 11/11'] }, [1, 2]);
  const set = rebuilt({ sets: [backup], stored, observed: [waiting(1), waiting(2), silent, stopped] });
  expect([set.verdict, set.nodes.length]).toEqual(['unproven', 4]);
});
