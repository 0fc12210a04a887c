import { describe, expect, test } from 'vitest';
import { spanAt } from '../../../../../src/core/archive.ts';
import { LIMITS } from '../../../../../src/core/limits.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { reconstructLog } from '../../../../../src/core/native/reconstruct/reconstruct.ts';
import { generation, healthyWorld, ids, kinds, LOG, rule, World } from '../../../../support/evidence.ts';

describe('choosing the loglets of the chain', () => {
  test('rebuilds a chain of one active loglet', () => {
    const rebuilt = healthyWorld().rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.chain?.segments.map((one) => [one.index, one.logletId, one.start, one.end])).toEqual([
      [0, 'A', 0n, undefined],
    ]);
  });

  test('returns no chain and an unproven verdict if no loglet is known to be installed', () => {
    const world = new World(3);
    world.genesis();
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['nothing installed']);
    expect(rebuilt.verdict).toBe('unproven');
    expect(rebuilt.chain).toBeUndefined();
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 0n }]);
  });

  test('keeps an unmarked middle segment that a lineage names, along with its acknowledged successor', () => {
    const world = healthyWorld({ size: 9 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4', 's5', 's6'] }));
    world.seal('B');
    const next = world.successor('C', { on: ['s7', 's8', 's9'], start: 10n });
    world.install(next);
    world.activate('C');
    world.acknowledge('C', 15n);
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.segments)).toEqual(['A', 'B', 'C']);
  });

  test('treats an unmarked loglet as proof that its predecessor was installed', () => {
    const world = healthyWorld({ size: 6 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4', 's5', 's6'] }));
    world.seal('B');
    world.successor('C', { on: ['s1', 's2', 's3'], start: 10n });
    const rebuilt = world.rebuild();
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
    expect(ids(rebuilt.end?.dropped ?? [])).toEqual(['C']);
  });

  test('ends a segment at the start of its successor, not at the tail of the surviving copies', () => {
    const world = healthyWorld();
    world.store('A', 14n, ['s1', 's2']);
    world.reconfigure('B', { start: 10n });
    world.silence('s3');
    expect(world.rebuild().segments[0]?.end).toBe(10n);
  });
});

describe('segments with missing entries', () => {
  test('a lost middle segment takes its bounds from its neighbours', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.acknowledge('B', 25n);
    world.reconfigure('C', { on: ['s1', 's2', 's3'] });
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.segments[1]).toMatchObject({ logletId: 'B', state: 'lost', start: 10n, end: 25n });
    expect(rebuilt.loss.lost).toEqual([{ from: 10n, to: 25n }]);
    expect(rebuilt.segments[1]?.missing[0]?.wouldReturn).toEqual(['s4', 's5', 's6']);
  });

  test('entries that only a retired store holds are lost, because it refuses reads', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    for (const id of ['s1', 's2']) world.replaceDisk(id);
    expect(world.rebuild().loss.lost).toEqual([]);
    world.server('s3').retired = true;
    expect(world.rebuild().loss.lost).toEqual([{ from: 0n, to: 10n }]);
  });

  test('a middle segment whose disks were replaced lists no server that could bring it back', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.acknowledge('B', 25n);
    world.reconfigure('C', { on: ['s1', 's2', 's3'] });
    for (const id of ['s4', 's5', 's6']) world.replaceDisk(id);
    expect(world.rebuild().segments[1]?.missing[0]?.wouldReturn).toEqual([]);
  });

  test('an entry is possibly lost if only an unreachable store may still have it intact', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    for (const id of ['s1', 's2']) world.state(id, 'A').corrupt = [spanAt(3n), spanAt(7n)];
    world.state('s2', 'A').corrupt = [spanAt(3n)];
    world.silence('s3');
    expect(world.rebuild().loss).toMatchObject({
      lost: [],
      possiblyLost: [{ from: 3n, to: 4n }],
      safe: [{ from: 0n, to: 3n }, { from: 4n }],
    });
  });

  test('a corrupt position beyond the tail of a copy does not extend the copy', () => {
    const world = healthyWorld();
    world.store('A', 12n, ['s3']);
    world.reconfigure('B');
    for (const id of ['s1', 's2']) world.state(id, 'A').corrupt = [spanAt(11n)];
    world.silence('s3');
    expect(world.rebuild().loss.possiblyLost).toEqual([{ from: 10n, to: 12n }]);
  });

  /**
   * Builds a chain in which `count` consecutive loglets are lost. Only the first loglet and the last one
   * remain.
   */
  function lostInARow(count: number): World {
    const world = healthyWorld({ size: 6 });
    for (let number = 1; number <= count; number += 1) {
      world.reconfigure(`lost-${number}`, { on: ['s4', 's5', 's6'], nextRules: [rule(3)] });
    }
    world.reconfigure('Z', { on: ['s1', 's2', 's3'] });
    for (const id of ['s4', 's5', 's6']) world.server(id).loglets.clear();
    for (const id of ['s1', 's2', 's3']) delete world.state(id, 'A').close;
    return world;
  }

  test('the chain is proven if a lineage spans all consecutive lost segments', () => {
    const world = lostInARow(LIMITS.lineageLength - 1);
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.segments).toHaveLength(LIMITS.lineageLength + 1);
  });

  test('with a gap longer than a lineage, the end is found and the earlier segments are unknown', () => {
    const world = lostInARow(LIMITS.lineageLength + 2);
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['segments unknown']);
    expect(rebuilt.segments.at(-1)?.logletId).toBe('Z');
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 0n, to: 10n }]);
  });

  test('with a gap longer than a lineage, the earlier part is neither a fork nor abandoned', () => {
    const { branching } = lostInARow(LIMITS.lineageLength + 2).rebuild();
    expect(branching).toMatchObject({ forks: [], abandoned: [] });
  });

  test('with a gap longer than a lineage, a snapshot that lists the segments proves the chain', () => {
    const world = lostInARow(LIMITS.lineageLength + 2);
    world.snapshot();
    expect(world.rebuild().verdict).toBe('proven');
  });
});

describe('two installed siblings', () => {
  /**
   * The register has A and then B. A second control plane, of generation `number`, continues from A with C.
   */
  function twoPlanes(number: number): World {
    const world = healthyWorld({ size: 9 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.register = before;
    if (number > 1) world.recover(number);
    const next = world.successor('C', { on: ['s7', 's8', 's9'], start: 10n });
    world.install(next);
    world.activate('C');
    return world;
  }

  test('of the same generation are a fork, and the verdict is contradiction', () => {
    const rebuilt = twoPlanes(1).rebuild();
    expect(rebuilt.verdict).toBe('contradiction');
    expect(kinds(rebuilt)).toEqual(['fork']);
    expect(rebuilt.branching.forks.map(ids)).toEqual([['B', 'C']]);
  });

  test('of the same generation are both kept, and no position after the fork is safe', () => {
    const world = twoPlanes(1);
    world.reconfigure('D', { on: ['s4', 's5', 's6'] });
    const { branching, loss } = world.rebuild();
    expect(ids(branching.path)).toEqual(['A', 'B']);
    expect(ids(branching.otherSides)).toEqual(['C', 'D']);
    expect(branching.abandoned).toEqual([]);
    expect(loss.safe).toEqual([{ from: 0n, to: 10n }]);
    expect(loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('of different generations resolve to the later one, and the other is abandoned', () => {
    const rebuilt = twoPlanes(2).rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.segments)).toEqual(['A', 'C']);
    expect(ids(rebuilt.branching.abandoned)).toEqual(['B']);
  });

  test('of different generations do not count as a fork on the servers', () => {
    expect(twoPlanes(2).rebuild().isForkedOnServers).toBe(false);
  });

  test('of the same generation are resolved by a later register, but still count as a fork on the servers', () => {
    const world = twoPlanes(1);
    world.recover(2);
    world.snapshot('register');
    const rebuilt = world.rebuild();
    expect(ids(rebuilt.segments)).toEqual(['A', 'C']);
    expect(rebuilt.isForkedOnServers).toBe(true);
  });

  test('of the same generation are named in the problem message', () => {
    expect(twoPlanes(1).rebuild().problems[0]?.message).toBe(
      'Segment 1 was installed 2 times in generation 1: B and C. Two control planes were running.',
    );
  });

  test('that are both the first loglet of the log are a fork', () => {
    const world = healthyWorld({ size: 6 });
    world.genesis('B', { on: ['s4', 's5', 's6'] });
    world.activate('B');
    const { forks, otherSides } = world.rebuild().branching;
    expect(forks.map(ids)).toEqual([['A', 'B']]);
    expect(ids(otherSides)).toEqual(['B']);
  });

  test("are resolved by a later generation that begins more than a lineage's length after them", () => {
    const world = twoPlanes(1);
    for (let number = 1; number <= LIMITS.lineageLength; number += 1) world.reconfigure(`C${number}`);
    world.recover(2);
    world.reconfigure('Z');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.branching.abandoned)).toEqual(['B']);
  });

  test('are resolved by a later generation that appears only in a descendant', () => {
    const world = healthyWorld({ size: 9 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.recover(2);
    world.reconfigure('D', { on: ['s1', 's2', 's3'] });
    world.register = before;
    world.install(world.successor('C', { on: ['s7', 's8', 's9'], start: 10n }));
    world.activate('C');
    const rebuilt = world.rebuild();
    expect(ids(rebuilt.segments)).toEqual(['A', 'B', 'D']);
    expect(ids(rebuilt.branching.abandoned)).toEqual(['C']);
  });

  test('are a fork if the surviving parts of their branches overlap, wherever each part starts', () => {
    const world = healthyWorld({ size: 6 });
    const grow = (prefix: string, count: number, on: string[]) => {
      for (let number = 1; number <= count; number += 1) world.reconfigure(`${prefix}${number}`, { on });
    };
    grow('x', 4, ['s1', 's2', 's3']);
    const fork = world.chain;
    grow('left', 10, ['s1', 's2', 's3']);
    world.register = fork;
    grow('right', 10, ['s4', 's5', 's6']);
    // Only the last loglets of each branch remain, and one branch's lineages reach further back than the
    // other's.
    for (const [id, server] of world.servers)
      for (const name of [...server.loglets.keys()])
        if (!['left10', 'right9', 'right10'].includes(name)) world.drop(name, [id]);
    expect(kinds(world.rebuild())).toContain('fork');
  });
});

describe('a recovery that decided where the chain ends', () => {
  test('takes precedence over older loglets beyond that end, even if its own successor is unreachable', () => {
    const world = healthyWorld({ size: 6, nextRules: [rule(2)] });
    const before = world.chain;
    world.reconfigure('B', { on: ['s1', 's2', 's3'] });
    for (const id of ['s1', 's2', 's3']) delete world.state(id, 'A').close;
    world.register = before;
    world.recover(2);
    world.snapshot();
    const next = world.successor('C', { on: ['s5', 's6'], start: 10n });
    world.install(next);
    world.activate('C');
    world.silence('s5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(ids(rebuilt.segments)).toEqual(['A']);
    expect(ids(rebuilt.branching.abandoned)).toEqual(['B']);
  });

  test('is also detected from an unmarked loglet of its generation', () => {
    const world = healthyWorld({ size: 6, nextRules: [rule(2)] });
    const before = world.chain;
    world.reconfigure('B', { on: ['s1', 's2', 's3'] });
    for (const id of ['s1', 's2', 's3']) delete world.state(id, 'A').close;
    world.register = before;
    world.recover(2);
    world.successor('C', { on: ['s4', 's5', 's6'], start: 10n, durability: { kind: 'majority' } });
    world.activate('C', ['s5', 's6']);
    world.silence('s5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(kinds(rebuilt)).toContain('successor undecided');
  });

  /**
   * Recovery 2 omitted B, which was never activated on a commit quorum, and continued from A under A's own
   * rules.
   */
  function leftOut(): World {
    const world = healthyWorld({ size: 5, nextRules: [rule(1), rule(3)] });
    world.seal('A');
    const before = world.chain;
    world.install(world.successor('B', { on: ['s1', 's2', 's3'], nextRules: [rule(3)] }));
    world.seal('B');
    world.activate('B', ['s3']);
    world.register = before;
    world.recover(2);
    const next = world.successor('C', { on: ['s5'] });
    world.install(next);
    world.activate('C');
    world.acknowledge('C', 20n);
    for (const id of ['s1', 's2', 's4', 's5']) world.server(id).generation = generation(2);
    world.silence('s5');
    return world;
  }

  test('is detected from the generation of the servers alone, and leaves the chain unproven because a successor may exist', () => {
    const rebuilt = leftOut().rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(rebuilt.problems).toMatchObject([{ kind: 'successor may exist', wouldSettle: [['s5']] }]);
    expect(rebuilt.problems[0]?.message).toContain('A successor of A');
  });

  test('is not inferred from the generation that the current recovery set with its own fence', () => {
    const world = leftOut();
    const verdictWhen = (stood: number) =>
      reconstructLog(world.observe(), LOG, NO_CONSENT, { stood: generation(stood) }).verdict;
    expect(verdictWhen(2)).toBe('unproven');
    expect(verdictWhen(1)).toBe('proven');
  });

  test('does not overrule a close record that names the successor that the recovery installed', () => {
    const world = healthyWorld({ size: 6 });
    world.recover(2);
    world.snapshot();
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.silence('s4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toContain('successor named, not found');
  });
});
