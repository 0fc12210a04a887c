import { describe, expect, test } from 'vitest';
import { trustedTrim } from '../../../../../src/commands/rebuild-metastore/native/assumptions.ts';
import { FIRST_GENERATION } from '../../../../../src/core/native/generation.ts';
import { healthyWorld, ids, kinds, LOG, type World } from '../../../../support/evidence.ts';

/** A holds the positions below 10, B holds 10 to 20, and C is active with entries up to 30. */
function threeSegments(): World {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  world.acknowledge('B', 20n);
  world.reconfigure('C', { on: ['s1', 's2', 's3'] });
  world.acknowledge('C', 30n);
  return world;
}

describe('a log with a trimmed head', () => {
  test('is complete if the chain can be traced back to the trim point', () => {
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

  test('has unknown earlier segments if no trim point is recorded', () => {
    const world = threeSegments();
    world.drop('A');
    world.drop('B');
    for (const id of ['s1', 's2', 's3']) world.forge(id, 'C', { lineage: [] });
    expect(kinds(world.rebuild())).toEqual(['segments unknown']);
  });

  test('reports a missing segment below the trim point as trimmed, not lost', () => {
    const world = threeSegments();
    world.trim(20n);
    world.silence('s4', 's5', 's6');
    const { segments, loss } = world.rebuild();
    expect(segments.map((one) => one.state)).toEqual(['trimmed', 'trimmed', 'active']);
    expect(loss.lost).toEqual([]);
  });

  test('reports only the part of a missing segment above the trim point as lost', () => {
    const world = threeSegments();
    world.trim(15n);
    world.silence('s4', 's5', 's6');
    expect(world.rebuild().loss.lost).toEqual([{ from: 15n, to: 20n }]);
  });

  test('uses the highest trim point, even if only one store knows it', () => {
    const world = threeSegments();
    world.trim(12n, ['s1', 's2']);
    world.trim(17n, ['s3']);
    expect(world.rebuild().trimPoint).toBe(17n);
  });

  test('accepts a trim point from a member of the old MetaStore', () => {
    const world = threeSegments();
    world.snapshot('metastore', { ...world.chain, trimPoint: 12n });
    expect(world.rebuild().trimPoint).toBe(12n);
  });
});

describe('a trim point that only a snapshot records', () => {
  const claimed = (trimPoint: bigint): World => {
    const world = threeSegments();
    world.snapshot('snapshot', { ...world.chain, trimPoint });
    return world;
  };

  test('does not hide entries that servers hold', () => {
    const rebuilt = claimed(25n).rebuild();
    expect(rebuilt.chain?.trimPoint).toBe(0n);
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.loss.safe).toEqual([{ from: 0n }]);
  });

  test('does not hide entries that unreachable servers may hold, or mark them as possibly lost', () => {
    const world = claimed(12n);
    world.silence('s1', 's2', 's3');
    const rebuilt = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(rebuilt.chain?.trimPoint).toBe(0n);
    expect(rebuilt.loss.possiblyLost).not.toContainEqual(expect.objectContaining({ from: 0n }));
  });

  test('does not lower a trim point that servers know', () => {
    const world = claimed(12n);
    world.trim(5n, ['s4']);
    world.silence('s1', 's2', 's3');
    expect(world.rebuild({ acceptLoss: new Set([LOG]) }).chain?.trimPoint).toBe(5n);
  });

  test('is explained in the plan if it covers entries that no reachable server has', () => {
    const world = claimed(10n);
    world.silence('s1');
    world.drop('A');
    const rebuilt = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(rebuilt.loss.lost).toEqual([]);
    expect(trustedTrim(rebuilt)).toEqual([
      expect.stringContaining('Positions 0 to 10 of log orders were trimmed'),
    ]);
  });

  test('is accepted for entries that are no longer on any server', () => {
    const world = claimed(10n);
    world.drop('A');
    const rebuilt = world.rebuild();
    expect(rebuilt.chain?.trimPoint).toBe(10n);
    expect(rebuilt.loss).toMatchObject({ lost: [], possiblyLost: [], safe: [{ from: 10n }] });
  });

  test('is unproven, not a contradiction, if it lies above the tail and no successor can exist', () => {
    const world = claimed(40n);
    world.seal('C');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
    expect(rebuilt.verdict).toBe('unproven');
  });

  test('is reported with its source if stores confirm a trim only up to the tail, and the log continues at the trim point', () => {
    const world = claimed(40n);
    world.trim(30n);
    world.seal('C');
    const { verdict, problems, chain } = world.rebuild();
    expect(verdict).toBe('unproven');
    expect(problems[0]?.message).toContain(
      'trimmed to 40, according to snapshot 1/3 alone, but segment 2 ends at 30',
    );
    expect(chain?.segments.at(-1)?.loss?.from).toBe(40n);
  });

  test.each([
    { claim: 15n, begins: 15n },
    { claim: 22n, begins: 22n },
    { claim: 25n, begins: 23n },
  ])('at $claim makes the log start at $begins if the first intact entry is 23', ({ claim, begins }) => {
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
    'at $claim makes the log start at $begins if the last loglet starts at 10 and no entry is intact',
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

  test('is accepted despite an unreachable member of a segment that is known to be trimmed', () => {
    const world = claimed(15n);
    world.trim(10n);
    world.drop('B');
    world.silence('s1');
    expect(world.rebuild().trimPoint).toBe(15n);
  });
});

describe('a trim point from a generation that a recovery superseded', () => {
  /** A recovery continues from A at 10 with N. The old control plane has trimmed its own loglet B to 18. */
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

  test("is ignored if it lies above the start of the recovery's loglet", () => {
    const rebuilt = recovered().rebuild();
    expect(rebuilt.trimPoint).toBe(0n);
    expect(rebuilt.verdict).toBe('proven');
  });

  test('is listed as ignored only if it exceeds the accepted trim point', () => {
    const world = recovered();
    expect(world.rebuild().trim.ignored).toMatchObject([{ by: 's4', trimPoint: 18n }]);
    world.trim(18n, ['s7']);
    expect(world.rebuild().trim.ignored).toEqual([]);
  });

  test("is ignored even if no descriptor of the recovery's loglet is reachable", () => {
    const world = recovered();
    world.reconfigure('O', { on: ['s1', 's2', 's3'] });
    world.silence('s7', 's8', 's9');
    const rebuilt = world.rebuild();
    expect(rebuilt.trimPoint).toBe(0n);
    expect(rebuilt.loss.lost).toEqual([{ from: 10n, to: 20n }]);
  });

  test("is accepted if it lies below the start of the recovery's loglet", () => {
    const world = recovered();
    world.trim(7n, ['s4'], FIRST_GENERATION);
    expect(world.rebuild().trimPoint).toBe(7n);
  });
});

describe('a trim point in the last segment', () => {
  test('may lie above the commit point that stores know, because they learn it late', () => {
    const world = healthyWorld();
    world.store('A', 14n);
    world.trim(14n);
    world.seal('A', ['s1']);
    expect(world.rebuild().verdict).toBe('proven');
    // The same trim could have deleted a successor that started at 10, while the log continued on s3.
    world.silence('s3');
    expect(kinds(world.rebuild())).toEqual(['successor may exist']);
  });

  test('is a contradiction if it lies above the tail and no successor can exist', () => {
    const world = healthyWorld();
    world.trim(14n);
    world.seal('A');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('contradiction');
    expect(kinds(rebuilt)).toEqual(['trim beyond the tail']);
  });

  test('above the tail is still a contradiction if a snapshot of the same generation ends with that loglet', () => {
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

  test('above the tail is only unproven if an earlier recovery ended the log there', () => {
    const world = healthyWorld();
    world.trim(14n);
    world.seal('A');
    world.recover(2);
    world.snapshot();
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toContain('trim beyond the tail');
    expect(rebuilt.verdict).toBe('unproven');
  });

  test('above the tail is only unproven if a successor may exist on unreachable servers', () => {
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
