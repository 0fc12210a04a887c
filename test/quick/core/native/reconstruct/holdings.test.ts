import { describe, expect, test } from 'vitest';
import { logletId } from '../../../../../src/core/ids.ts';
import {
  givenUpIn,
  listHoldings,
  lostBeside,
  positionsText,
} from '../../../../../src/core/native/reconstruct/holdings.ts';
import { healthyWorld, ids, type World } from '../../../../support/evidence.ts';

describe('the holdings of a loglet', () => {
  const held = (world: World) => listHoldings(world.rebuild().branching.path);

  test('count entries on a commit quorum as acknowledged, even if no store knows that they are committed', () => {
    const world = healthyWorld();
    world.store('A', 12n);
    world.store('A', 14n, ['s1']);
    expect(held(world)).toMatchObject([{ from: 0n, acknowledged: 12n, to: 14n }]);
  });

  test('start at the first untrimmed entry, and list only servers that still have entries', () => {
    const world = healthyWorld();
    world.trim(4n);
    world.trim(10n, ['s3']);
    expect(held(world)).toMatchObject([{ from: 4n, to: 10n, servers: ['s1', 's2'] }]);
  });

  test('include only the stores of its nodeset', () => {
    const world = healthyWorld();
    world.server('s3').storeId = 'restored from a backup';
    world.store('A', 14n, ['s3']);
    expect(held(world)).toMatchObject([{ to: 10n, servers: ['s1', 's2'] }]);
  });
});

describe('entries that return after their loss was accepted', () => {
  const givenUp = (world: World) => world.rebuild().branching.path.flatMap((facts) => givenUpIn(facts) ?? []);

  /** s3 ends at 10, where the tests accept the loss. s1 and s2 have more entries. */
  function returned(): World {
    const world = healthyWorld({ durability: { kind: 'majority' } });
    world.acknowledge('A', 13n, ['s1', 's2']);
    world.store('A', 15n, ['s1']);
    return world;
  }

  test('are reported with their positions and servers', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.snapshot();
    expect(givenUp(world)).toEqual([
      { logletId: 'A', index: 0, from: 10n, acknowledged: 13n, to: 15n, servers: ['s1', 's2'] },
    ]);
  });

  test('are found from a close record alone, but are then no longer known to be acknowledged', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.reconfigure('B', { start: 10n });
    expect(givenUp(world)).toMatchObject([{ logletId: 'A', from: 10n, acknowledged: 10n, to: 15n }]);
  });

  test('are not reported while the servers that hold them are unreachable', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.snapshot();
    world.silence('s1', 's2');
    expect(givenUp(world)).toEqual([]);
  });

  test('are not reported if no loss was accepted', () => {
    expect(givenUp(returned())).toEqual([]);
  });
});

test('reports an abandoned loglet with acknowledged entries as lost until it is dismissed', () => {
  const world = healthyWorld();
  const before = world.chain;
  world.reconfigure('B');
  world.acknowledge('B', 20n);
  world.reconfigure('never acknowledged');
  world.store('never acknowledged', 22n, ['s1']);
  world.register = before;
  world.recover(2);
  world.reconfigure('C');
  const { branching } = world.rebuild();
  expect(ids(lostBeside(branching, undefined))).toEqual(['B']);
  expect(lostBeside(branching, { dismissed: [logletId('B')] })).toEqual([]);
});

test.each([
  [40n, 40n, 40n, 'no entries'],
  [40n, 80n, 80n, '40 to 80 acknowledged'],
  [40n, 40n, 80n, '40 to 80 possibly acknowledged'],
  [40n, 78n, 80n, '40 to 78 acknowledged, 78 to 80 possibly acknowledged'],
])(
  'describes entries from %s, acknowledged below %s and held below %s as "%s"',
  (from, acknowledged, to, text) => {
    expect(positionsText({ from, acknowledged, to })).toBe(text);
  },
);
