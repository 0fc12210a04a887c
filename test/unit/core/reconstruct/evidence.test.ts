import { describe, expect, test } from 'vitest';
import { storeId } from '../../../../src/core/ids.ts';
import { inOrder } from '../../../../src/core/reconstruct/order.ts';
import { logsIn } from '../../../../src/core/reconstruct/reconstruct.ts';
import { healthyWorld, ids, kinds, World } from '../../../support/evidence.ts';

describe('descriptors of one loglet that differ', () => {
  test('and nothing tells which is right: none is used, and nothing is proven', () => {
    const world = healthyWorld();
    world.forge('s2', 'A', { createdAt: 7 });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(kinds(rebuilt)).toContain('descriptors differ');
    expect(rebuilt.rejected.map((one) => one.name)).toEqual(['A on s1', 'A on s2', 'A on s3']);
  });

  test('and a successor’s lineage confirms one: that one is used, the other reported', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.forge('s2', 'A', { start: 5n });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.rejected.map((one) => one.name)).toEqual(['A on s2']);
    expect(rebuilt.segments[0]?.responders).toEqual(['s1', 's3']);
  });

  test('and a snapshot confirms one: that one is used', () => {
    const world = healthyWorld();
    world.snapshot();
    world.forge('s2', 'A', { index: 4 });
    expect(world.rebuild().rejected.map((one) => one.name)).toEqual(['A on s2']);
  });

  test('in one member of the nodeset: a snapshot confirms the one with all of its members', () => {
    const world = healthyWorld({ size: 4 });
    world.reconfigure('B');
    world.snapshot();
    const { nodeset } = world.drafted('other', { on: ['s1', 's2', 's4'] });
    world.forge('s2', 'B', { nodeset });
    expect(world.rebuild().rejected.map((one) => one.name)).toEqual(['B on s2']);
  });

  test('their servers are no witnesses while nothing tells which is right', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.successor('C');
    world.forge('s2', 'C', { createdAt: 7 });
    world.forge('s1', 'C', { createdAt: 8 });
    world.seal('B');
    expect(kinds(world.rebuild())).toEqual(['descriptors differ', 'successor may exist']);
  });
});

describe('chains that were read from the register once', () => {
  test('a cached chain is as good as a snapshot to show what was installed', () => {
    const world = healthyWorld({ size: 6 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4', 's5', 's6'] }));
    world.snapshot('cache');
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
    expect(kinds(rebuilt)).toContain('not sealable');
  });

  test('an old one takes nothing away: a newer segment shows all the same', () => {
    const world = healthyWorld();
    world.snapshot();
    world.reconfigure('B');
    expect(ids(world.rebuild().segments)).toEqual(['A', 'B']);
  });

  test('one that places a loglet elsewhere than its descriptor is a contradiction', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    const [first, second] = world.chain.segments;
    if (first === undefined || second === undefined) throw new Error('no segments');
    const segments = [
      { ...first, end: 7n },
      { ...second, start: 7n },
    ];
    world.snapshot('cache', { ...world.chain, segments });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('contradiction');
    expect(kinds(rebuilt)).toEqual(['disagreement']);
  });

  test('the version to rise above is the largest that anything mentions, abandoned or not', () => {
    const world = healthyWorld();
    const before = world.chain;
    world.recover(2);
    world.snapshot('cache');
    world.register = before;
    world.reconfigure('B');
    expect(world.rebuild().versionSeen).toBe(1001);
  });

  test('a segment whose servers are all silent stays as a snapshot has it', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.snapshot();
    world.silence('s1', 's2', 's3');
    expect(world.rebuild().chain?.segments).toEqual(world.chain.segments);
  });

  test('without any server a snapshot gives the chain, and nothing of it is proven', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.snapshot();
    world.silence('s1', 's2', 's3');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });
});

test('a loss that was accepted after the last reconfiguration is on record in the rebuilt chain', () => {
  const world = healthyWorld();
  world.snapshot();
  world.acceptLoss(4n);
  world.snapshot();
  expect(world.rebuild().chain?.segments).toMatchObject([{ loss: { from: 4n } }]);
});

test('one copy that was told of an accepted loss speaks for those that know of more', () => {
  const world = healthyWorld();
  world.acceptLoss(4n);
  world.seal('A');
  const next = world.successor('B', { start: 4n });
  world.install(next);
  world.activate('B');
  expect(kinds(world.rebuild())).toEqual(['committed beyond the tail']);
  world.close('A', next, ['s1']);
  expect(world.rebuild()).toMatchObject({ verdict: 'proven', segments: [{ end: 4n }, { start: 4n }] });
});

test('a log that only a trim record mentions is a log', () => {
  const world = healthyWorld();
  world.trim(3n, ['s1']);
  world.drop('A');
  expect(logsIn(world.observe())).toEqual(['orders']);
});

test('a copy on a store that the nodeset does not name gives evidence, not quorums', () => {
  const world = healthyWorld({ durability: { kind: 'majority' } });
  world.silence('s3');
  world.server('s2').storeId = storeId('restored from a backup');
  const rebuilt = world.rebuild();
  expect(ids(rebuilt.segments)).toEqual(['A']);
  expect(kinds(rebuilt)).toContain('not sealable');
  expect(rebuilt.segments[0]?.responders).toEqual(['s1']);
});

test.each([
  { end: 10n, filled: 9n, path: [] },
  { end: 10n, filled: 10n, path: ['A'] },
  { end: 0n, filled: 0n, path: [] },
])(
  'half a restored log is no log: $filled of $end entries show the loglets $path',
  ({ end, filled, path }) => {
    const world = new World(1);
    world.genesis();
    world.forge('s1', 'A', { restored: { point: 'point-1', end } });
    world.store('A', filled);
    expect(ids(world.rebuild().branching.path)).toEqual(path);
  },
);

test('what is worked out of an observation is worked out once, however many logs ask', () => {
  const observation = healthyWorld().observe();
  expect(inOrder(observation)).toBe(inOrder(observation));
});
