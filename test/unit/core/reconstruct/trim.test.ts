import { describe, expect, test } from 'vitest';
import { FIRST_GENERATION } from '../../../../src/core/generation.ts';
import { trustedTrim } from '../../../../src/verbs/rebuild-metastore/native/consent.ts';
import { healthyWorld, ids, kinds, LOG, type World } from '../../../support/evidence.ts';

/** A below 10, B below 20, C active with entries to 30. */
function threeSegments(): World {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  world.acknowledge('B', 20n);
  world.reconfigure('C', { on: ['s1', 's2', 's3'] });
  world.acknowledge('C', 30n);
  return world;
}

describe('a trimmed head', () => {
  test('is not missing: a walk back that reaches the trim point is complete', () => {
    const world = threeSegments();
    world.trim(20n);
    world.drop('A');
    world.drop('B');
    for (const id of ['s1', 's2', 's3']) world.forge(id, 'C', { lineage: [] });
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.segments)).toEqual(['C']);
    expect(rebuilt.chain?.trimPoint).toBe(20n);
    expect(rebuilt.loss.safe).toEqual([{ from: 20n }]);
  });

  test('without a trim point is missing: segments below are unknown', () => {
    const world = threeSegments();
    world.drop('A');
    world.drop('B');
    for (const id of ['s1', 's2', 's3']) world.forge(id, 'C', { lineage: [] });
    expect(kinds(world.rebuild())).toEqual(['segments unknown']);
  });

  test('a lost segment below the trim point is trimmed, not lost', () => {
    const world = threeSegments();
    world.trim(20n);
    world.silence('s4', 's5', 's6');
    const { segments, loss } = world.rebuild();
    expect(segments.map((one) => one.state)).toEqual(['trimmed', 'trimmed', 'active']);
    expect(loss.lost).toEqual([]);
  });

  test('a lost segment that the trim point cuts is lost above it only', () => {
    const world = threeSegments();
    world.trim(15n);
    world.silence('s4', 's5', 's6');
    expect(world.rebuild().loss.lost).toEqual([{ from: 15n, to: 20n }]);
  });

  test('the largest trim point holds, though one store alone heard of it', () => {
    const world = threeSegments();
    world.trim(12n, ['s1', 's2']);
    world.trim(17n, ['s3']);
    expect(world.rebuild().trimPoint).toBe(17n);
  });

  test('a member of the old MetaStore confirms it', () => {
    const world = threeSegments();
    world.snapshot('metastore', { ...world.chain, trimPoint: 12n });
    expect(world.rebuild().trimPoint).toBe(12n);
  });
});

describe('a trim point that a snapshot alone tells of', () => {
  const claimed = (trimPoint: bigint): World => {
    const world = threeSegments();
    world.snapshot('snapshot', { ...world.chain, trimPoint });
    return world;
  };

  test('hides nothing that servers hold', () => {
    const rebuilt = claimed(25n).rebuild();
    expect(rebuilt.chain?.trimPoint).toBe(0n);
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.loss.safe).toEqual([{ from: 0n }]);
  });

  test('hides nothing that silent servers may hold, and what they hold is not called lost', () => {
    const world = claimed(12n);
    world.silence('s1', 's2', 's3');
    const rebuilt = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(rebuilt.chain?.trimPoint).toBe(0n);
    expect(rebuilt.loss.possiblyLost).not.toContainEqual(expect.objectContaining({ from: 0n }));
  });

  test('takes nothing back of what servers know to be trimmed', () => {
    const world = claimed(12n);
    world.trim(5n, ['s4']);
    world.silence('s1', 's2', 's3');
    expect(world.rebuild({ acceptLoss: new Set([LOG]) }).chain?.trimPoint).toBe(5n);
  });

  test('is told of for what no server that answers has: whoever accepts the plan knows why it is not called lost', () => {
    const world = claimed(10n);
    world.silence('s1');
    world.drop('A');
    const rebuilt = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(rebuilt.loss.lost).toEqual([]);
    expect(trustedTrim(rebuilt)).toEqual([
      expect.stringContaining('Positions 0 to 10 of log orders were trimmed'),
    ]);
  });

  test('stands for what nobody has any more: it was trimmed', () => {
    const world = claimed(10n);
    world.drop('A');
    const rebuilt = world.rebuild();
    expect(rebuilt.chain?.trimPoint).toBe(10n);
    expect(rebuilt.loss).toMatchObject({ lost: [], possiblyLost: [], safe: [{ from: 10n }] });
  });

  test('above the tail, where nothing can follow, is unproven, and forbids nothing', () => {
    const world = claimed(40n);
    world.seal('C');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
    expect(rebuilt.verdict).toBe('unproven');
  });

  test('above a tail up to which stores confirm it: who says so is named, and no position is given twice', () => {
    const world = claimed(40n);
    world.trim(30n);
    world.seal('C');
    const { verdict, problems, chain } = world.rebuild();
    expect(verdict).toBe('unproven');
    expect(problems[0]?.message).toContain(
      'trimmed to 40, as only snapshot 1/3 says, but segment 2 ends at 30',
    );
    expect(chain?.segments.at(-1)?.loss?.from).toBe(40n);
  });

  test.each([
    { claim: 15n, begins: 15n },
    { claim: 22n, begins: 22n },
    { claim: 25n, begins: 23n },
  ])('of $claim, where the first intact entry is 23: the log begins at $begins', ({ claim, begins }) => {
    const world = claimed(claim);
    world.drop('A');
    world.drop('B');
    for (const id of ['s1', 's2', 's3']) world.state(id, 'C').corrupt = [{ from: 20n, to: 23n }];
    expect(world.rebuild().trimPoint).toBe(begins);
  });

  test.each([
    { claim: 5n, begins: 5n },
    { claim: 15n, begins: 10n },
  ])(
    'of $claim, where the last loglet starts at 10 and no entry is intact: the log begins at $begins',
    ({ claim, begins }) => {
      const world = healthyWorld();
      world.reconfigure('B');
      world.acknowledge('B', 12n);
      for (const id of ['s1', 's2', 's3']) world.state(id, 'B').corrupt = [{ from: 10n, to: 12n }];
      world.snapshot('snapshot', { ...world.chain, trimPoint: claim });
      world.drop('A');
      expect(world.rebuild().trimPoint).toBe(begins);
    },
  );

  test('does not wait for a silent member of a segment that is trimmed for certain', () => {
    const world = claimed(15n);
    world.trim(10n);
    world.drop('B');
    world.silence('s1');
    expect(world.rebuild().trimPoint).toBe(15n);
  });
});

describe('a trim point of a generation that a recovery left', () => {
  /** A recovery goes on from A at 10 with N; the old control plane has trimmed its own B to 18. */
  function recovered(): World {
    const world = healthyWorld({ size: 9 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.acknowledge('B', 20n);
    world.register = before;
    world.recover(2);
    world.install(world.successor('N', { on: ['s7', 's8', 's9'], start: 10n }));
    world.activate('N');
    world.acknowledge('N', 20n);
    world.trim(18n, ['s4'], FIRST_GENERATION);
    return world;
  }

  test('above what the recovery wrote is ignored: nothing is born trimmed', () => {
    const rebuilt = recovered().rebuild();
    expect(rebuilt.trimPoint).toBe(0n);
    expect(rebuilt.verdict).toBe('proven');
  });

  test('is listed as ignored only where it says more than what holds', () => {
    const world = recovered();
    expect(world.rebuild().trim.ignored).toMatchObject([{ by: 's4', trimPoint: 18n }]);
    world.trim(18n, ['s7']);
    expect(world.rebuild().trim.ignored).toEqual([]);
  });

  test('is ignored where the recovery’s own loglet has no descriptor left', () => {
    const world = recovered();
    world.reconfigure('O', { on: ['s1', 's2', 's3'] });
    world.silence('s7', 's8', 's9');
    const rebuilt = world.rebuild();
    expect(rebuilt.trimPoint).toBe(0n);
    expect(rebuilt.loss.lost).toEqual([{ from: 10n, to: 20n }]);
  });

  test('below what the recovery wrote holds', () => {
    const world = recovered();
    world.trim(7n, ['s4'], FIRST_GENERATION);
    expect(world.rebuild().trimPoint).toBe(7n);
  });
});

describe('a trim point in the last segment', () => {
  test('above what stores know to be committed is normal: they learn late', () => {
    const world = healthyWorld();
    world.store('A', 14n);
    world.trim(14n);
    world.seal('A', ['s1']);
    world.silence('s3');
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('above the tail, where nothing can follow, is a contradiction', () => {
    const world = healthyWorld();
    world.trim(14n);
    world.seal('A');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('contradiction');
    expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
  });

  test('above the tail stays a contradiction where a snapshot of the same generation ends with that loglet', () => {
    const world = healthyWorld();
    world.trim(14n);
    world.seal('A');
    world.snapshot();
    expect(world.rebuild().problems).toMatchObject([
      {
        weighs: 'contradiction',
        message: 'The log was trimmed to 14, but segment 0 ends at 10, and nothing follows it.',
      },
    ]);
  });

  test('above the tail where an earlier recovery ended the log is its decision: it holds nobody up', () => {
    const world = healthyWorld();
    world.trim(14n);
    world.seal('A');
    world.recover(2);
    world.snapshot();
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toContain('trim beyond the tail');
    expect(rebuilt.verdict).toBe('unproven');
  });

  test('above the tail, where a successor may be unseen, shows that there is one', () => {
    const world = healthyWorld({ size: 6 });
    const next = world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    for (const id of ['s1', 's2', 's3']) {
      delete world.state(id, 'A').close;
      world.state(id, 'A').knownCommitted = 10n;
    }
    world.acknowledge(next.logletId, 30n);
    world.trim(14n);
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(kinds(rebuilt)).toContain('trim beyond the tail');
  });
});
