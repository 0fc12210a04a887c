import { describe, expect, test } from 'vitest';
import { draftRebuild } from '../../../../../src/commands/rebuild-metastore/native/draft.ts';
import type { Durability, SuccessorRule } from '../../../../../src/core/durability.ts';
import type { Observation } from '../../../../../src/core/evidence.ts';
import { logId, recoveryId, serverId } from '../../../../../src/core/ids.ts';
import { listServers } from '../../../../../src/core/native/knownServers.ts';
import { NO_CONSENT } from '../../../../../src/core/native/reconstruct/consent.ts';
import { ALL, healthyWorld, rule, World } from '../../../../support/evidence.ts';

function plan(observation: Observation) {
  const input = { observation, clusterName: 'c', consent: NO_CONSENT, recoveryId: recoveryId('r') };
  const { logs, assumptions } = draftRebuild(input);
  return { verdict: logs[0]?.verdict, needs: logs[0]?.needs, assumptions: assumptions.join('\n') };
}

function relocate(world: World, id: string, location: string): void {
  world.servers.set(id, { ...world.server(id), location });
}

/** Observes the world with a configuration that lacks these servers. */
function observeWithout(world: World, ...removed: string[]): Observation {
  const observation = world.observe();
  const left = observation.servers.filter((one) => !removed.includes(one.serverId));
  const locations = new Map(left.map((one) => [one.serverId, one.location]));
  const answers = new Map(left.map((one) => [one.serverId, one.answer]));
  const servers = listServers({ servers: new Set(locations.keys()), locations }, answers, observation.chains);
  return { ...observation, servers };
}

describe('the zones of lost servers', () => {
  /** The sealed loglet A is on s1 in zone a, and on s2 and s3 in zone b. s4 is in zone b too. */
  function zoned(nextRules: readonly SuccessorRule[] = [rule(2, ALL, 2)]): World {
    const world = new World(0);
    for (const [at, zone] of ['a', 'b', 'b', 'b'].entries()) world.add(`s${at + 1}`, `eu/${zone}`);
    world.install(world.genesis('A', { on: ['s1', 's2', 's3'], nextRules }));
    world.activate('A');
    world.acknowledge('A', 10n);
    world.seal('A');
    return world;
  }

  test.each<[string, SuccessorRule]>([
    ['minZones', rule(2, ALL, 2)],
    ['spread', rule(2, { kind: 'spread', zones: 2, copies: 2 })],
    ['a replication property', rule(2, { kind: 'scopes', copies: { zone: 2 } })],
  ])('rule out a successor under %s only if a nodeset has recorded them', (_, nextRule) => {
    const world = zoned([nextRule]);
    world.silence('s2', 's3');
    expect(plan(world.observe())).toMatchObject({
      verdict: 'proven',
      needs: [],
      assumptions: expect.stringMatching(/never in another zone .*: s2 \(eu\/b\) and s3 \(eu\/b\)/),
    });
    world.silence('s4');
    expect(plan(world.observe())).toMatchObject({
      verdict: 'unproven',
      needs: ['--accept-unproven orders', '--old-metastore-destroyed'],
    });
  });

  test('are not assumed if the number of servers already rules out a successor', () => {
    const world = zoned();
    world.silence('s2');
    expect(plan(world.observe())).toMatchObject({
      verdict: 'proven',
      assumptions: expect.not.stringContaining('zone'),
    });
  });

  test('are not those of their replacements', () => {
    const world = zoned();
    for (const id of ['s1', 's2']) {
      world.replaceDisk(id);
      relocate(world, id, 'eu/d');
    }
    expect(plan(world.observe()).verdict).toBe('unproven');
  });

  test('are unknown if the configuration has moved an unreachable server', () => {
    const world = zoned();
    world.silence('s2', 's3');
    for (const id of ['s2', 's3']) relocate(world, id, 'eu/d');
    expect(plan(world.observe()).verdict).toBe('unproven');
  });

  test('are unknown if two nodesets record different zones', () => {
    const world = zoned();
    relocate(world, 's2', 'eu/c');
    world.reconfigure('B', { nextRules: [rule(2, ALL, 2)] });
    world.seal('B');
    relocate(world, 's2', 'eu/b');
    world.silence('s2', 's3');
    expect(plan(world.observe()).verdict).toBe('unproven');
  });

  test('are unknown if only a later disk of the server has a record', () => {
    const world = zoned();
    world.replaceDisk('s4');
    const { chain } = world;
    const { nodeset } = world.drafted('X', { on: ['s4'] });
    const segments = chain.segments.map((segment) => ({ ...segment, nodeset }));
    world.snapshot('cache', { ...chain, logId: logId('users'), segments });
    world.silence('s3', 's4');
    expect(plan(world.observe()).verdict).toBe('unproven');
  });
});

describe('a server that was removed from the configuration', () => {
  const listed = (observation: Observation) => observation.servers.map((one) => one.serverId).join();

  test('is in no common zone with other removed servers', () => {
    const world = healthyWorld({ size: 5, nextRules: [rule(2, ALL, 2)] });
    world.seal('A');
    expect(plan(observeWithout(world, 's4', 's5')).verdict).toBe('unproven');
  });

  test('stays known if only a rule names it', () => {
    const durability: Durability = { kind: 'any-of', quorums: [[serverId('s1'), serverId('s9')]] };
    const world = healthyWorld({ nextRules: [rule(2, durability)] });
    world.silence('s1');
    expect(listed(observeWithout(world))).toBe('s1,s2,s3,s9');
    expect(plan(observeWithout(world)).verdict).toBe('unproven');
  });

  test.each(['a close record', 'a chain'])('stays known if only %s names it', (source) => {
    const world = healthyWorld();
    world.add('s4', 'eu/z4');
    const next = world.successor('B', { on: ['s4'] });
    world.install(next);
    if (source === 'a chain') world.snapshot();
    else world.close('A', next);
    expect(listed(observeWithout(world, 's4'))).toBe('s1,s2,s3,s4');
  });

  test('breaks a printed assumption if nothing names it', () => {
    const world = healthyWorld();
    world.add('s4', 'eu/z4');
    expect(plan(observeWithout(world, 's4')).assumptions).toContain(
      'never had a server other than s1, s2, s3.',
    );
  });
});

describe('after a trim has deleted the first loglet', () => {
  function trimmed(beforeMove: (world: World) => void = () => {}): World {
    const world = healthyWorld({ size: 5 });
    beforeMove(world);
    world.reconfigure('B', { on: ['s2', 's3', 's4'] });
    world.trim(10n);
    world.drop('A');
    return world;
  }

  test('the plan names no earlier disk if none is known to have been replaced', () => {
    const { verdict, assumptions } = plan(trimmed().observe());
    expect(verdict).toBe('proven');
    expect(assumptions).not.toMatch(/earlier disk|--accept-loss/);
    expect(assumptions).toContain('A fork in the trimmed part of a log would have left no record.');
  });

  test('the plan names a disk that was replaced since', () => {
    const world = trimmed();
    world.replaceDisk('s5');
    expect(plan(world.observe())).toMatchObject({
      verdict: 'proven',
      assumptions: expect.stringContaining('could be on any earlier disk of s5.'),
    });
  });

  test('the plan names a disk whose predecessor is in a lineage', () => {
    const world = trimmed((before) => before.replaceDisk('s1'));
    expect(plan(world.observe()).assumptions).toContain('could be on any earlier disk of s1.');
  });
});
