import { describe, expect, test } from 'vitest';
import { draftRebuild } from '../../../../../src/commands/rebuild-metastore/native/draft.ts';
import { recoveryId } from '../../../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { judgeStores } from '../../../../../src/core/native/siblingCheck.ts';
import {
  FENCEABLE,
  generation,
  healthyWorld,
  kinds,
  LOG,
  REQUIRED,
  rule,
  type World,
} from '../../../../support/evidence.ts';

function assumptionsOf(world: World): string {
  const input = {
    observation: world.observe(),
    clusterName: 'c',
    consent: NO_CONSENT,
    recoveryId: recoveryId('r'),
  };
  return draftRebuild(input).assumptions.join('\n');
}

describe('a trim', () => {
  /** s1 missed the seal of A and holds entries up to 30, of which only 10 were acknowledged. */
  function movedAndTrimmed(): World {
    const world = healthyWorld({ size: 4, nextRules: [rule(2)] });
    world.store('A', 30n, ['s1']);
    world.seal('A', ['s2', 's3']);
    world.install(world.successor('B', { on: ['s2', 's3'], start: 10n, nextRules: [rule(1)] }));
    world.reconfigure('C', { on: ['s4'], start: 10n });
    world.acknowledge('C', 40n);
    world.trim(15n, ['s2', 's3', 's4']);
    world.drop('A', ['s2', 's3']);
    world.drop('B');
    return world;
  }

  test('beyond the committed entries of the last known loglet leaves its end unproven', () => {
    const world = movedAndTrimmed();
    world.silence('s4');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['successor may exist']);
    expect(rebuilt.problems[0]).toMatchObject({
      message: expect.stringContaining('trimmed'),
      wouldSettle: [['s4']],
    });
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('above the tail of an open loglet is unproven if a member reports it, and the log continues above it', () => {
    const world = healthyWorld({ size: 4 });
    world.snapshot('register');
    world.trim(14n, ['s4']);
    expect(world.rebuild().verdict).toBe('proven');
    world.trim(14n, ['s1']);
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
    expect(rebuilt.chain?.segments.at(-1)?.loss?.from).toBe(14n);
  });

  test.each(['lost', 'fenced out'])(
    'above an open tail counts from any server if the register is %s',
    (state) => {
      const world = healthyWorld({ size: 4 });
      if (state === 'fenced out') world.snapshot('register');
      world.trim(14n, ['s4']);
      if (state === 'fenced out') world.server('s4').generation = generation(2);
      const rebuilt = world.rebuild();
      expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
      expect(rebuilt.chain?.segments.at(-1)?.loss?.from).toBe(14n);
    },
  );

  test('raises no doubt once every server answers', () => {
    const { verdict, end } = movedAndTrimmed().rebuild();
    expect([verdict, end?.tip.logletId]).toEqual(['proven', 'C']);
  });

  test('within the committed entries leaves a rebuild with one server down proven', () => {
    const world = healthyWorld({ nextRules: [rule(2)] });
    world.trim(10n);
    world.silence('s1');
    expect(world.rebuild().verdict).toBe('proven');
  });
});

describe('the log moves from A to C while s3, s4 and s5 are not checked', () => {
  function moved(shape: Parameters<typeof healthyWorld>[0], strike: (world: World) => void): World {
    const world = healthyWorld({ size: 6, ...shape });
    strike(world);
    world.reconfigure('C', { ...shape, on: ['s1', 's2', 's6'] });
    return world;
  }
  const replace =
    (...ids: string[]) =>
    (world: World) => {
      for (const id of ids) world.replaceDisk(id);
    };

  test('is unproven if their disks were replaced, and no reply can settle that', () => {
    const rebuilt = moved({}, replace('s3', 's4', 's5')).rebuild();
    expect(rebuilt.problems).toMatchObject([
      {
        kind: 'fork may be hidden',
        message: expect.stringContaining('replaced disks of s3, s4 and s5'),
        wouldSettle: [],
      },
    ]);
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('is proven if too few disks were replaced to hold a sibling', () => {
    expect(moved({}, replace('s3', 's4')).rebuild().verdict).toBe('proven');
  });

  test('is proven if A was open, because C then lists the old disks as well as the new ones', () => {
    const world = moved({}, replace('s4', 's5', 's6'));
    expect(world.rebuild().verdict).toBe('unproven');
    const reports = ['s4', 's5', 's6'].map((id) => {
      const { serverId, storeId } =
        world.state('s1', 'C').descriptor.stores.find((one) => one.serverId === id) ?? {};
      return { serverId, storeId, outsiders: [], trim: undefined, isDamaged: false };
    });
    const { stores } = judgeStores(world.chain, world.state('s1', 'A').descriptor.stores, reports);
    expect(stores).toHaveLength(9);
    for (const id of ['s1', 's2', 's6']) world.forge(id, 'C', { stores });
    expect(world.rebuild().verdict).toBe('proven');
    expect(judgeStores(world.chain, stores, []).stores).toEqual(
      stores.filter((_, at) => ![3, 5, 7].includes(at)),
    );
  });

  test('assumes that the repository was never rolled back if only the repository rules out a sibling', () => {
    const world = moved({ snapshots: REQUIRED }, (one) => one.silence('s3', 's4', 's5'));
    world.repository = FENCEABLE;
    world.snapshot();
    expect(world.rebuild().verdict).toBe('proven');
    expect(assumptionsOf(world)).toContain('never restored from an older copy');
  });

  test('is unproven if the repository does not even list C', () => {
    const world = moved({ snapshots: REQUIRED }, (one) => {
      one.snapshot();
      one.silence('s3', 's4', 's5');
    });
    world.repository = FENCEABLE;
    expect(kinds(world.rebuild())).toEqual(['fork may be hidden']);
  });
});

test.each([
  { repository: 'is current', problems: [] },
  { repository: 'lacks the parent', problems: ['fork may be hidden'] },
  { repository: 'lacks a recovery', problems: ['fork may be hidden'] },
])('a loglet still waits for its snapshot, and the repository $repository', ({ repository, problems }) => {
  const world = healthyWorld({ size: 6, snapshots: REQUIRED });
  world.repository = FENCEABLE;
  world.snapshot();
  world.reconfigure('B', { snapshots: REQUIRED });
  if (repository !== 'lacks the parent') world.snapshot();
  if (repository === 'lacks a recovery') world.recover(2);
  world.silence('s3', 's4', 's5');
  world.seal('B');
  world.install(world.successor('C', { snapshots: REQUIRED, on: ['s1', 's2', 's6'] }));
  world.snapshot('cache');
  expect(kinds(world.rebuild())).toEqual(problems);
});

test('a sibling may be on any unchecked server if the rules of its predecessor are lost', () => {
  const world = healthyWorld({ size: 7, nextRules: [rule(1)] });
  world.silence('s7');
  world.reconfigure('C', { on: ['s4', 's5', 's6'] });
  world.silence('s1', 's2', 's3');
  expect(world.rebuild().problems).toMatchObject([{ kind: 'fork may be hidden', wouldSettle: [['s7']] }]);
});

test.each([
  { trimPoint: 5n, problems: ['fork may be hidden'] },
  { trimPoint: 10n, problems: [] },
])('a loglet without a descriptor counts as trimmed only if the trim point $trimPoint covers it', (row) => {
  const world = healthyWorld({ size: 6 });
  world.trim(row.trimPoint);
  world.replaceDisk('s3');
  world.reconfigure('C', { on: ['s4', 's5', 's6'] });
  for (const id of ['s1', 's2']) world.replaceDisk(id);
  expect(kinds(world.rebuild()).filter((kind) => kind === 'fork may be hidden')).toEqual(row.problems);
});

describe('the assumptions', () => {
  test('name no server if every original disk answers', () => {
    expect(assumptionsOf(healthyWorld())).not.toMatch(/older register|--accept-loss/);
  });

  test('name the servers that joined later, if they could have held a loglet on earlier disks', () => {
    const world = healthyWorld({ nextRules: [rule(2)] });
    for (const id of ['s4', 's5']) world.add(id, 'eu/z9');
    world.reconfigure('B', { nextRules: [rule(2)] });
    expect(world.rebuild().verdict).toBe('proven');
    expect(assumptionsOf(world)).toContain('could be on any earlier disk of s4 and s5');
  });

  test.each([
    { replaced: ['s1', 's2', 's3'], isNamed: true },
    { replaced: ['s1', 's2'], isNamed: false },
  ])(
    'take the first loglet for deleted only if one of its disks answers: $replaced',
    ({ replaced, isNamed }) => {
      const world = healthyWorld({ size: 6 });
      world.replaceDisk('s4');
      world.reconfigure('C', { on: ['s4', 's5', 's6'] });
      world.trim(10n);
      world.drop('A');
      for (const id of replaced) world.replaceDisk(id);
      expect(/such a fork could be on [^.]*s4/.test(assumptionsOf(world))).toBe(isNamed);
    },
  );

  test('include an earlier accepted loss only if the unreachable servers could hold its successor', () => {
    const world = healthyWorld({ size: 6 });
    world.silence('s4', 's5');
    expect(assumptionsOf(world)).not.toContain('--accept-loss');
    world.silence('s6');
    expect(world.rebuild().verdict).toBe('proven');
    expect(assumptionsOf(world)).toMatch(/--accept-loss .* only on s4, s5 and s6/);
  });
});

test('a store that knows of a later trim than the register is not listed as checked', () => {
  const { chain, servers } = healthyWorld();
  const trim = { logId: LOG, trimPoint: 5n, generation: chain.generation };
  const report = {
    serverId: 's1',
    storeId: servers.get('s1')?.storeId,
    outsiders: [],
    trim,
    isDamaged: false,
  };
  expect(judgeStores(chain, [], [report]).stores).toEqual([]);
  expect(judgeStores({ ...chain, trimPoint: 5n }, [], [report]).stores).toHaveLength(1);
});

test('a rebuild from the loglets alone keeps the record of a loss that only a close record shows', () => {
  const world = healthyWorld({ size: 4 });
  world.seal('A', ['s1']);
  world.acceptLoss(10n);
  const next = world.successor('B', { on: ['s1', 's2', 's4'], start: 10n });
  world.install(next);
  world.activate('B');
  expect(world.rebuild().chain?.segments[0]?.loss).toBeUndefined();
  world.close('A', next, ['s1']);
  expect(world.rebuild().chain?.segments[0]).toMatchObject({ end: 10n, loss: { from: 10n } });
});
