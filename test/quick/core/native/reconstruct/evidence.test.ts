import { describe, expect, test } from 'vitest';
import { logId, storeId } from '../../../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { inOrder } from '../../../../../src/core/native/reconstruct/order.ts';
import { logsIn, reconstructLog } from '../../../../../src/core/native/reconstruct/reconstruct.ts';
import { healthyWorld, ids, kinds, World } from '../../../../support/evidence.ts';

describe('conflicting descriptors of one loglet', () => {
  test('are all rejected, and the chain is unproven, if no evidence confirms one', () => {
    const world = healthyWorld();
    world.forge('s2', 'A', { createdAt: 7 });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(kinds(rebuilt)).toContain('descriptors differ');
    expect(rebuilt.rejected.map((one) => one.name)).toEqual(['A on s1', 'A on s2', 'A on s3']);
  });

  test('are resolved by the lineage of a successor, and the wrong one is reported', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.forge('s2', 'A', { start: 5n });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.rejected.map((one) => one.name)).toEqual(['A on s2']);
    expect(rebuilt.segments[0]?.responders).toEqual(['s1', 's3']);
  });

  test('are resolved by a snapshot', () => {
    const world = healthyWorld();
    world.snapshot();
    world.forge('s2', 'A', { index: 4 });
    expect(world.rebuild().rejected.map((one) => one.name)).toEqual(['A on s2']);
  });

  test('are resolved by a snapshot if they differ in only one member of the nodeset', () => {
    const world = healthyWorld({ size: 4 });
    world.reconfigure('B');
    world.snapshot();
    const { nodeset } = world.drafted('other', { on: ['s1', 's2', 's4'] });
    world.forge('s2', 'B', { nodeset });
    expect(world.rebuild().rejected.map((one) => one.name)).toEqual(['B on s2']);
  });

  test('disqualify their servers as witnesses until one is confirmed', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.successor('C');
    world.forge('s2', 'C', { createdAt: 7 });
    world.forge('s1', 'C', { createdAt: 8 });
    world.seal('B');
    expect(kinds(world.rebuild())).toEqual(['descriptors differ', 'successor may exist']);
  });
});

describe('chains from snapshots and caches', () => {
  test('a cached chain proves that a loglet was installed, as a snapshot does', () => {
    const world = healthyWorld({ size: 6 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4', 's5', 's6'] }));
    world.snapshot('cache');
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
    expect(kinds(rebuilt)).toContain('not sealable');
  });

  test('an old snapshot does not hide a newer segment', () => {
    const world = healthyWorld();
    world.snapshot();
    world.reconfigure('B');
    expect(ids(world.rebuild().segments)).toEqual(['A', 'B']);
  });

  test('a chain that disagrees with a descriptor about the start of a loglet is a contradiction', () => {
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

  test('versionSeen is the highest version in any evidence, including abandoned chains', () => {
    const world = healthyWorld();
    const before = world.chain;
    world.recover(2);
    world.snapshot('cache');
    world.register = before;
    world.reconfigure('B');
    expect(world.rebuild().versionSeen).toBe(1001);
  });

  test('a segment whose servers are all unreachable is taken from a snapshot', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.snapshot();
    world.silence('s1', 's2', 's3');
    expect(world.rebuild().chain?.segments).toEqual(world.chain.segments);
  });

  test('a snapshot gives an unproven chain when no server is reachable', () => {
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

test('the rebuilt chain records a loss that was accepted after the last reconfiguration', () => {
  const world = healthyWorld();
  world.snapshot();
  world.acceptLoss(4n);
  world.snapshot();
  expect(world.rebuild().chain?.segments).toMatchObject([{ loss: { from: 4n } }]);
});

test('copies with extra entries are no longer a contradiction once one close record shows an accepted loss', () => {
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

test('finds a log that only a trim record mentions', () => {
  const world = healthyWorld();
  world.trim(3n, ['s1']);
  world.drop('A');
  expect(logsIn(world.observe())).toEqual(['orders']);
});

test('a copy on a store outside the nodeset is evidence, but does not count towards a quorum', () => {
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
  'finds a restored loglet only if it is complete and not empty: $filled of $end entries give the path $path',
  ({ end, filled, path }) => {
    const world = new World(1);
    world.genesis();
    world.forge('s1', 'A', { restored: { point: 'point-1', end } });
    world.store('A', filled);
    expect(ids(world.rebuild().branching.path)).toEqual(path);
  },
);

test('inOrder computes its result only once per observation', () => {
  const observation = healthyWorld().observe();
  expect(inOrder(observation)).toBe(inOrder(observation));
});

test('the copies of other logs are not examined again for each log', () => {
  const seen = healthyWorld().observe();
  let reads = 0;
  const get = (state, key) => {
    reads += 1;
    return state[key];
  };
  const [logOfWorld] = logsIn(seen);
  const servers = seen.servers.map(({ answer, ...server }) => {
    const others = answer.loglets.map(
      (state) => new Proxy({ ...state, descriptor: { ...state.descriptor, logId: logId('other') } }, { get }),
    );
    return { ...server, answer: { ...answer, loglets: [...answer.loglets, ...others] } };
  });
  const observation = { ...seen, servers };
  reconstructLog(observation, logOfWorld, NO_CONSENT);
  expect(reads).toBeGreaterThan(0);
  reads = 0;
  expect(reconstructLog(observation, logOfWorld, NO_CONSENT).verdict).toBe('proven');
  expect(reads).toBe(0);
});
