import { describe, expect, test } from 'vitest';
import { logId, logletId, storeId } from '../../../../../src/core/ids.ts';
import { ALL, healthyWorld, ids, kinds, rule, World } from '../../../../support/evidence.ts';

const majority = { kind: 'majority' } as const;

/**
 * A is sealed on s1, s2 and s3. By default a successor needs only two servers. s4 and s5 existed when A was
 * provisioned.
 */
function sealed(rules = [rule(2)]): World {
  const world = healthyWorld({ size: 5, nextRules: rules });
  world.seal('A');
  return world;
}

const nonWitnesses = (world: World): string[] => {
  const proof = world.rebuild().end?.proof;
  return proof?.kind === 'none' || proof?.kind === 'no host'
    ? proof.nonWitnesses.map(({ server, why }) => `${server.serverId}: ${why}`)
    : [];
};

describe('whether the non-witnesses could host a successor', () => {
  test('the chain is proven if one server is unreachable and a successor needs two', () => {
    const world = sealed();
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.end?.proof.kind).toBe('no host');
    expect(nonWitnesses(world)).toEqual(['s5: silent']);
  });

  test('the chain is unproven if two servers are unreachable, and the return of either would resolve it', () => {
    const world = sealed();
    world.silence('s4', 's5');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['successor may exist']);
    expect(rebuilt.problems[0]?.wouldSettle).toEqual([['s4'], ['s5']]);
  });

  test('no position above the known committed tail is safe while a successor may exist', () => {
    const world = sealed();
    world.store('A', 13n);
    world.silence('s4', 's5');
    expect(world.rebuild().loss).toMatchObject({
      safe: [{ from: 0n, to: 10n }],
      possiblyLost: [{ from: 10n }],
    });
  });

  test('two unreachable servers may have spanned two zones if only the configuration puts them in one', () => {
    const world = sealed([rule(2, ALL, 2)]);
    world.add('s6', 'eu/z5');
    world.silence('s5', 's6');
    expect(kinds(world.rebuild())).toEqual(['successor may exist']);
  });

  test('the check uses the smallest nodeset that any rule allows, not the current nodeset size', () => {
    const world = sealed([rule(3), rule(1, majority)]);
    world.silence('s5');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('a server that answers with a new disk is not a witness', () => {
    const world = sealed();
    world.silence('s5');
    world.replaceDisk('s4');
    expect(nonWitnesses(world)).toEqual(['s4: store of unknown age', 's5: silent']);
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('a formatted, unadmitted disk is not a witness', () => {
    const world = sealed();
    world.silence('s5');
    world.replaceDisk('s4');
    world.answerAs('unadmitted', 's4');
    expect(nonWitnesses(world)).toEqual(['s4: new store', 's5: silent']);
  });

  test('a server of another cluster is not a witness', () => {
    const world = sealed();
    world.answerAs('other cluster', 's4', 's5');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('a server with a damaged record is not a witness', () => {
    const world = sealed();
    world.silence('s5');
    world.server('s4').damaged.push(logletId('?'));
    expect(nonWitnesses(world)).toEqual(['s4: damaged records', 's5: silent']);
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('a store that joined after the last loglet is of unknown age', () => {
    const world = sealed();
    world.add('s6', 'eu/z6');
    world.silence('s5');
    expect(nonWitnesses(world)).toEqual(['s5: silent', 's6: store of unknown age']);
  });

  test('a store is old enough to be a witness if an earlier loglet names it', () => {
    const world = healthyWorld({ size: 5, nextRules: [rule(2)] });
    world.reconfigure('B', { on: ['s4', 's5'], nextRules: [rule(2)] });
    world.seal('B');
    world.silence('s5');
    expect(nonWitnesses(world)).toEqual(['s5: silent']);
  });

  test('membership of a nodeset proves the age of a store, even if no descriptor lists it in `stores`', () => {
    const world = sealed();
    for (const id of ['s1', 's2', 's3']) world.forge(id, 'A', { stores: [] });
    expect(nonWitnesses(world)).toEqual(['s4: store of unknown age', 's5: store of unknown age']);
  });

  test('conflicting descriptors disqualify only the servers that hold them', () => {
    const world = sealed();
    world.successor('B', { on: ['s4', 's5'] });
    world.forge('s4', 'B', { createdAt: 7 });
    expect(nonWitnesses(world)).toEqual(['s4: damaged records', 's5: damaged records']);
  });

  test('a stopped server is a witness if its directory was read', () => {
    const world = sealed();
    world.silence('s5');
    world.answerAs('offline', 's4');
    expect(world.rebuild().verdict).toBe('proven');
  });
});

describe('retired stores', () => {
  test('an unreachable server whose stores are all retired cannot host a successor', () => {
    const world = healthyWorld({ size: 5, nextRules: [rule(2)] });
    world.reconfigure('B', { on: ['s1', 's2', 's3'], nextRules: [rule(2)], retired: ['s5-disk'] });
    world.seal('B');
    world.silence('s4', 's5');
    expect(nonWitnesses(world)).toEqual(['s4: silent']);
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('a destroyed store that is not recorded as retired leaves the verdict unproven', () => {
    const world = healthyWorld({ size: 5, nextRules: [rule(2)] });
    world.reconfigure('B', { on: ['s1', 's2', 's3'], nextRules: [rule(2)] });
    world.seal('B');
    world.silence('s4', 's5');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('a server that returned with a new disk is a possible host again, even if only an orphan names the disk', () => {
    const world = healthyWorld({ size: 5, nextRules: [rule(2)] });
    const before = world.chain;
    world.replaceDisk('s5');
    world.successor('orphan', { on: ['s1', 's5'] }, before);
    world.reconfigure('B', { on: ['s1', 's2', 's3'], nextRules: [rule(2)], retired: ['s5-disk'] });
    world.forge('s1', 'B', { stores: [] });
    world.forge('s2', 'B', { stores: [] });
    world.forge('s3', 'B', { stores: [] });
    world.seal('B');
    world.silence('s4', 's5');
    expect(nonWitnesses(world)).toContain('s5: silent');
  });

  test('an unreachable server is ruled out as a host when the nodeset of another log links it to a retired store', () => {
    const world = healthyWorld({ retired: ['s9-disk'] });
    world.seal('A');
    world.add('s9', 'eu/z9');
    world.silence('s9');
    expect(nonWitnesses(world)).toEqual(['s9: silent']);
    world.genesis('other', { on: ['s1', 's9'] });
    world.forge('s1', 'other', { logId: logId('payments') });
    expect(nonWitnesses(world)).toEqual([]);
  });

  test('a retired store that answers is a witness', () => {
    const world = healthyWorld({ size: 3, nextRules: [rule(1)] });
    world.add('s9', 'eu/z9');
    world.reconfigure('B', { on: ['s1', 's2', 's3'], nextRules: [rule(1)], retired: ['s9-disk'] });
    for (const id of ['s1', 's2', 's3'])
      world.forge(id, 'B', {
        stores: [
          { serverId: world.state(id, 'B').descriptor.sequencer.serverId, storeId: storeId('s1-disk') },
        ],
      });
    world.seal('B');
    expect(nonWitnesses(world)).toEqual([]);
    expect(world.rebuild().verdict).toBe('proven');
  });
});

describe('a loglet that was provisioned but has no mark', () => {
  test('is dropped if a seal quorum of it answers, because it never held an acknowledged entry', () => {
    const world = sealed();
    world.successor('B', { on: ['s1', 's4'] });
    world.silence('s4');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.end?.dropped ?? [])).toEqual(['B']);
  });

  test('is undecided if the servers that could decide are unreachable, and those servers are named', () => {
    const world = sealed();
    world.successor('B', { on: ['s4', 's5'], durability: { kind: 'count', copies: 1 } });
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(kinds(rebuilt)).toEqual(['successor undecided']);
    expect(rebuilt.problems[0]?.wouldSettle).toEqual([['s5']]);
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('may have been sealed and extended onto an unreachable server under its own looser rules', () => {
    const world = sealed([rule(3)]);
    world.install(world.successor('B', { on: ['s1', 's2', 's3'], nextRules: [rule(1)] }));
    world.seal('B', ['s2']);
    const next = world.successor('C', { on: ['s5'] });
    world.install(next);
    world.activate('C');
    world.acknowledge('C', 20n);
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('unproven');
    expect(rebuilt.problems[0]).toMatchObject({ kind: 'successor may exist', wouldSettle: [['s5']] });
    expect(rebuilt.loss.possiblyLost).toEqual([{ from: 10n }]);
  });

  test('has no successor while a commit quorum of it is unsealed', () => {
    const world = sealed([rule(3)]);
    world.install(world.successor('B', { on: ['s1', 's2', 's3'], nextRules: [rule(1)] }));
    world.silence('s5');
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('was never installed if a store of its nodeset answers and does not have it', () => {
    const world = sealed();
    const few = { kind: 'count', copies: 1 } as const;
    world.successor('B', { on: ['s3', 's4', 's5'], durability: few, nextRules: [rule(1)] });
    world.silence('s5');
    expect(kinds(world.rebuild())).toContain('successor undecided');
    world.drop('B', ['s4']);
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('stays undecided if the store that lacks it may have trimmed it away', () => {
    const world = sealed();
    const few = { kind: 'count', copies: 1 } as const;
    world.successor('B', { on: ['s3', 's4', 's5'], durability: few, nextRules: [rule(1)] });
    world.silence('s5');
    world.drop('B', ['s4']);
    world.trim(10n, ['s4']);
    expect(kinds(world.rebuild())).toContain('successor undecided');
  });

  test('cannot have been removed by a trim to position 0', () => {
    const world = new World(3);
    world.install(world.genesis('A', { on: ['s1'], nextRules: [rule(2)] }));
    world.activate('A');
    world.seal('A');
    world.successor('B', { on: ['s1', 's2', 's3'], durability: { kind: 'count', copies: 1 } });
    world.silence('s3');
    world.drop('B', ['s2']);
    world.trim(0n, ['s2']);
    expect(world.rebuild().verdict).toBe('proven');
  });

  test('is an orphan if a chain with the same or a later version still ends with its predecessor', () => {
    const world = sealed();
    world.successor('orphan', { on: ['s4', 's5'], durability: { kind: 'count', copies: 1 } });
    world.snapshot('cache', { ...world.chain, version: world.chain.version + 1, trimPoint: 3n });
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.branching.orphans)).toEqual(['orphan']);
  });

  test('is an orphan if a sibling of its generation was installed, even with a server unreachable', () => {
    const world = sealed();
    const before = world.chain;
    world.reconfigure('B', { on: ['s1', 's2', 's3'] });
    world.successor('orphan', { on: ['s4', 's5'] }, before);
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.branching.orphans)).toEqual(['orphan']);
  });
});
