import { describe, expect, test } from 'vitest';
import { spanAt } from '../../../../../src/core/archive.ts';
import { healthyWorld, ids, kinds, LOG, rule, World } from '../../../../support/evidence.ts';

const majority = { kind: 'majority' } as const;

describe('a last loglet that still accepts appends', () => {
  test('is proven to be the last when a commit quorum reports it unsealed', () => {
    const world = healthyWorld({ durability: majority });
    world.silence('s3');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.end?.proof.kind).toBe('unsealed on a commit quorum');
    expect(rebuilt.end?.last).toEqual({ state: 'active', activate: false });
    expect(rebuilt.chain?.segments.at(-1)).not.toHaveProperty('end');
  });

  test('is proven even if the unreachable servers could host a successor', () => {
    const world = healthyWorld({ durability: majority, size: 6, nextRules: [rule(1)] });
    world.silence('s4', 's5', 's6');
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('has its activation completed if a member missed it', () => {
    const world = new World(3);
    world.install(world.genesis());
    world.activate('A', ['s1', 's2']);
    expect(world.rebuild().end?.last).toEqual({ state: 'active', activate: true });
  });

  test('is restored if a snapshot lists it, even though it was never activated', () => {
    const world = healthyWorld();
    world.seal('A');
    world.install(world.successor('B'));
    world.snapshot('cache');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.end?.last).toEqual({ state: 'active', activate: true });
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
  });

  test('is treated as sealed if one sealed copy may be a seal quorum', () => {
    const world = healthyWorld();
    world.seal('A', ['s1']);
    expect(world.rebuild().end?.last.state).toBe('sealed');
  });

  test('is treated as sealed if its quorum needs a stopped server, which cannot be fenced or sealed', () => {
    const world = healthyWorld();
    world.answerAs('offline', 's3');
    const { end } = world.rebuild();
    expect(end?.last.state).toBe('sealed');
  });

  test('counts entries that the unreachable servers alone could have acknowledged as possibly lost', () => {
    const world = healthyWorld({
      durability: { kind: 'count', copies: 2 },
      size: 4,
      on: ['s1', 's2', 's3', 's4'],
    });
    world.acknowledge('A', 13n, ['s3', 's4']);
    world.silence('s3', 's4');
    const rebuilt = world.rebuild();
    expect(rebuilt.end?.last.state).toBe('active');
    expect(rebuilt.loss).toMatchObject({ safe: [{ from: 0n, to: 10n }], possiblyLost: [{ from: 10n }] });
  });

  test('reports entries that are corrupt on every copy as lost', () => {
    const world = healthyWorld();
    for (const id of ['s1', 's2', 's3']) world.state(id, 'A').corrupt = [spanAt(4n)];
    expect(world.rebuild().loss).toMatchObject({
      lost: [{ from: 4n, to: 5n }],
      safe: [{ from: 0n, to: 4n }, { from: 5n }],
    });
  });

  test('is not treated as active because of a copy on a replaced disk', () => {
    const world = healthyWorld({ durability: majority });
    world.silence('s3');
    world.state('s2', 'A');
    const copy = world.server('s2').loglets;
    world.replaceDisk('s2');
    world.server('s2').loglets = copy;
    expect(world.rebuild().end?.last.state).not.toBe('active');
  });

  test('is unproven if a later generation provisioned a successor, which implies an accepted loss', () => {
    const world = healthyWorld({ durability: majority, size: 6 });
    world.recover(2);
    world.successor('B', { on: ['s4', 's5', 's6'], durability: majority });
    world.silence('s4', 's5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(kinds(rebuilt)).toContain('successor undecided');
  });
});

describe('a sealed last loglet', () => {
  test('ends at the inferred tail, not at the highest local tail', () => {
    const world = healthyWorld();
    world.store('A', 14n, ['s1']);
    world.seal('A');
    world.silence('s3');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.segments.at(-1)?.end).toBe(10n);
  });

  test('keeps and reports entries that were stored and may have been acknowledged', () => {
    const world = healthyWorld();
    world.store('A', 14n, ['s1', 's2']);
    world.seal('A');
    world.silence('s3');
    const { loss, segments } = world.rebuild();
    expect(segments.at(-1)?.end).toBe(14n);
    expect(loss.unknownOutcomeResolved.at(-1)?.to).toBe(14n);
    expect(loss.safe).toEqual([{ from: 0n, to: 14n }]);
  });

  test('is unproven without a seal quorum, and the problem lists the servers that would complete one', () => {
    const world = healthyWorld({ durability: majority });
    world.silence('s1', 's2');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(rebuilt.problems.find((one) => one.kind === 'not sealable')?.wouldSettle).toEqual([
      ['s1'],
      ['s2'],
    ]);
    expect(rebuilt.chain).toBeUndefined();
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('continues from the highest tail if it lacks a seal quorum and the operator accepts the loss', () => {
    const world = healthyWorld({ durability: majority });
    world.silence('s1', 's2');
    const { chain, verdict } = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(verdict).toBe('unproven');
    expect(chain?.segments.at(-1)?.loss).toMatchObject({ from: 10n, fencedOutside: ['s1', 's2'] });
  });

  test('uses the entries of stopped servers, but does not count those servers towards a seal quorum', () => {
    const world = healthyWorld({ durability: majority });
    world.answerAs('offline', 's1', 's2');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['not sealable']);
    expect(rebuilt.segments[0]?.responders).toEqual(['s1', 's2', 's3']);
  });

  test('is a contradiction, with the affected range, if acknowledged entries lie above its tail', () => {
    const world = healthyWorld();
    world.acknowledge('A', 20n);
    world.state('s2', 'A').localTail = 15n;
    world.state('s2', 'A').knownCommitted = 10n;
    world.seal('A');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('contradiction');
    expect(kinds(rebuilt)).toEqual(['committed beyond the tail']);
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 15n, to: 20n }]);
    expect(rebuilt.problems[0]?.message).toContain('s2 lacks entries 15 to 20 of segment 0.');
  });

  test('reports acknowledged entries that no member holds as lost', () => {
    const world = healthyWorld();
    world.state('s2', 'A').knownCommitted = 15n;
    world.seal('A');
    expect(world.rebuild().loss).toMatchObject({ lost: [{ from: 10n, to: 15n }], possiblyLost: [] });
  });

  test('is not a contradiction when a store returns with entries whose loss was accepted', () => {
    const world = healthyWorld({ size: 6, durability: majority });
    world.acknowledge('A', 20n, ['s1', 's2']);
    world.seal('A');
    const { chain } = world;
    const [first] = chain.segments;
    if (first === undefined) throw new Error('no segment');
    const loss = { from: 10n, fencedOutside: [], reason: 'fire' };
    world.recover(2, { segments: [{ ...first, loss }] });
    world.reconfigure('B', { on: ['s4', 's5', 's6'], start: 10n });
    world.snapshot();
    expect(world.rebuild().verdict).toBe('proven');
  });
});

describe('acknowledged entries beyond the start of the successor', () => {
  /**
   * s1 and s2 know of acknowledged entries of A up to 14 and 12. B nevertheless starts at 10, and no close
   * record explains why.
   */
  function cutShort(before: (world: World) => void = () => {}): World {
    const world = healthyWorld();
    world.acknowledge('A', 14n, ['s1']);
    world.acknowledge('A', 12n, ['s2']);
    world.seal('A');
    before(world);
    world.install(world.successor('B', { start: 10n }));
    world.activate('B');
    return world;
  }

  const LOST =
    's1 and s2 know of acknowledged entries up to 14 in segment 0, which ends at 10. ' +
    'Positions 10 to 14 are lost.';

  test('are a contradiction that names the servers and the lost positions', () => {
    expect(cutShort().rebuild().problems).toEqual([
      { kind: 'committed beyond the tail', weighs: 'contradiction', message: LOST },
    ]);
  });

  test('are reported separately from entries that the last loglet lacks', () => {
    const world = cutShort();
    world.acknowledge('B', 20n, ['s1', 's2']);
    world.seal('B');
    expect(world.rebuild().problems.map(({ message }) => message)).toEqual([
      LOST,
      expect.stringContaining('s3 lacks entries 10 to 20 of segment 1.'),
    ]);
  });

  test('are not a contradiction if a later recovery chose that start', () => {
    expect(cutShort((world) => world.recover(2)).rebuild().problems).toEqual([]);
  });

  test('are not a contradiction if a chain records that the operator accepted their loss', () => {
    const world = cutShort((one) => one.acceptLoss(10n));
    world.snapshot();
    expect(world.rebuild().problems).toEqual([]);
  });
});

describe('close records', () => {
  test('lead to the successor', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
  });

  test('that name a missing successor leave the chain unproven, and its servers are named', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    const named = rebuilt.problems.find((one) => one.kind === 'successor named, not found');
    expect(named?.message).toContain('s4, s5, s6');
    expect(rebuilt.chain).toBeUndefined();
  });

  test('that name a missing successor let the log continue where that successor began, if the loss is accepted', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.silence('s4', 's5', 's6');
    const { chain } = world.rebuild({ acceptLoss: new Set([LOG]) });
    expect(chain?.segments.map((one) => [one.logletId, one.loss?.from])).toEqual([['A', 10n]]);
  });

  test('that disagree with the start of their successor are a contradiction', () => {
    const world = healthyWorld();
    const next = world.reconfigure('B');
    world.close('A', { ...next, start: 7n }, ['s2']);
    expect(world.rebuild().problems).toMatchObject([
      { kind: 'disagreement' },
      {
        kind: 'close record against boundary',
        weighs: 'contradiction',
        message: 'Segment 0 was closed at 7 on s2, but its successor B starts at 10.',
      },
    ]);
  });

  test('reveal a fork if they name a missing successor that has a marked sibling of the same generation', () => {
    const world = healthyWorld({ size: 7 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.successor('C', { on: ['s7'] }, before);
    world.activate('C');
    world.silence('s4', 's5', 's6');
    expect(kinds(world.rebuild())).toContain('fork');
  });

  test('of an abandoned branch do not contradict the branch that the recovery chose', () => {
    const world = healthyWorld({ size: 6 });
    const before = world.chain;
    world.store('A', 14n, ['s1']);
    world.reconfigure('B', { on: ['s1', 's2', 's3'], start: 14n });
    world.register = before;
    world.recover(2);
    const next = world.successor('C', { on: ['s4', 's5', 's6'], start: 10n });
    world.install({ ...next, chainVersion: world.chain.version + 1 });
    world.activate('C');
    const rebuilt = world.rebuild();
    expect(rebuilt.problems).toEqual([]);
    expect(ids(rebuilt.segments)).toEqual(['A', 'C']);
    expect(ids(rebuilt.branching.abandoned)).toEqual(['B']);
  });
});
