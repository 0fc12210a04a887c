import { describe, expect, test } from 'vitest';
import { logletId } from '../../../../src/core/ids.ts';
import {
  givenUpIn,
  listHoldings,
  lostBeside,
  positionsText,
} from '../../../../src/core/reconstruct/holdings.ts';
import { healthyWorld, ids, type World } from '../../../support/evidence.ts';

describe('what servers hold of a loglet', () => {
  const held = (world: World) => listHoldings(world.rebuild().branching.path);

  test('was acknowledged as far as a commit quorum stored it, though no store was told', () => {
    const world = healthyWorld();
    world.store('A', 12n);
    world.store('A', 14n, ['s1']);
    expect(held(world)).toMatchObject([{ from: 0n, acknowledged: 12n, to: 14n }]);
  });

  test('begins at the first entry that is left, on the servers that have any', () => {
    const world = healthyWorld();
    world.trim(4n);
    world.trim(10n, ['s3']);
    expect(held(world)).toMatchObject([{ from: 4n, to: 10n, servers: ['s1', 's2'] }]);
  });

  test('is what the stores of its nodeset hold, and no other store', () => {
    const world = healthyWorld();
    world.server('s3').storeId = 'restored from a backup';
    world.store('A', 14n, ['s3']);
    expect(held(world)).toMatchObject([{ to: 10n, servers: ['s1', 's2'] }]);
  });
});

describe('what came back beyond an accepted loss', () => {
  const givenUp = (world: World) => world.rebuild().branching.path.flatMap((facts) => givenUpIn(facts) ?? []);

  /** The loss is accepted at 10, where s3 ends; s1 and s2 have more. */
  function returned(): World {
    const world = healthyWorld({ durability: { kind: 'majority' } });
    world.acknowledge('A', 13n, ['s1', 's2']);
    world.store('A', 15n, ['s1']);
    return world;
  }

  test('is told with its positions and its servers', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.snapshot();
    expect(givenUp(world)).toEqual([
      { logletId: 'A', index: 0, from: 10n, acknowledged: 13n, to: 15n, servers: ['s1', 's2'] },
    ]);
  });

  test('is known from a close record alone, which no longer tells how much was acknowledged', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.reconfigure('B', { start: 10n });
    expect(givenUp(world)).toMatchObject([{ logletId: 'A', from: 10n, acknowledged: 10n, to: 15n }]);
  });

  test('is nothing while those who have more are silent', () => {
    const world = returned();
    world.acceptLoss(10n);
    world.snapshot();
    world.silence('s1', 's2');
    expect(givenUp(world)).toEqual([]);
  });

  test('is nothing where no loss was accepted', () => {
    expect(givenUp(returned())).toEqual([]);
  });
});

test('the log lacks what an abandoned loglet acknowledged, until somebody dismisses it', () => {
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
  [40n, 40n, 80n, '40 to 80 perhaps acknowledged'],
  [40n, 78n, 80n, '40 to 78 acknowledged, 78 to 80 perhaps acknowledged'],
])('from %s, acknowledged below %s, held below %s reads "%s"', (from, acknowledged, to, text) => {
  expect(positionsText({ from, acknowledged, to })).toBe(text);
});
