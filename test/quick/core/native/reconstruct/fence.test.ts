import { describe, expect, test } from 'vitest';
import {
  FENCEABLE,
  generation,
  healthyWorld,
  ids,
  REQUIRED,
  rule,
  type World,
} from '../../../../support/evidence.ts';

/**
 * Snapshots are `required`, and the repository has the snapshot of A. Any single server could host a
 * successor.
 */
function required(): World {
  const world = healthyWorld({ size: 6, snapshots: REQUIRED, nextRules: [rule(1)] });
  world.repository = FENCEABLE;
  world.snapshot();
  world.seal('A');
  return world;
}

describe('the repository fence', () => {
  test('proves the end despite unreachable servers, if the last listed loglet can be sealed', () => {
    const world = required();
    world.silence('s3', 's4', 's5', 's6');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.end?.proof.kind).toBe('repository fence');
  });

  test('keeps a listed loglet even if it was never activated', () => {
    const world = required();
    world.install(world.successor('B', { on: ['s4', 's5'] }));
    world.snapshot();
    world.silence('s3');
    expect(ids(world.rebuild().segments)).toEqual(['A', 'B']);
  });

  test('drops an installed loglet that is not listed, because it can never be activated', () => {
    const world = required();
    world.install(world.successor('B', { on: ['s4', 's5'] }));
    world.snapshot('cache');
    world.seal('B');
    world.silence('s3', 's4');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(ids(rebuilt.segments)).toEqual(['A']);
    expect(ids(rebuilt.end?.dropped ?? [])).toEqual(['B']);
  });

  test('keeps snapshotRequired on the rebuilt segment, so it must still be listed before activation', () => {
    const world = required();
    world.install(world.successor('B', { on: ['s4', 's5'] }));
    world.snapshot();
    expect(world.rebuild().chain?.segments.map((one) => one.snapshotRequired)).toEqual([undefined, true]);
  });

  test('drops an unlisted candidate even if one of its servers is unreachable', () => {
    const world = required();
    world.install(world.successor('B', { on: ['s4', 's5'] }));
    world.silence('s5');
    const rebuilt = world.rebuild();
    expect(rebuilt.verdict).toBe('proven');
    expect(rebuilt.end?.proof).toEqual({ kind: 'repository fence', notListed: ['B'] });
  });

  test('is not used if an activated loglet is not listed', () => {
    const world = required();
    world.install(world.successor('B', { on: ['s4', 's5'] }));
    world.activate('B', ['s4']);
    world.silence('s6');
    const rebuilt = world.rebuild();
    expect(rebuilt.end?.proof.kind).not.toBe('repository fence');
    expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
  });

  test('is not used when a close record names a loglet that is not listed', () => {
    const world = required();
    world.reconfigure('B', { on: ['s4', 's5'] });
    world.silence('s4', 's5');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  describe('is not used if the repository was rolled back', () => {
    /**
     * The log continued in B on s4 to s6, and its snapshot was written. The repository was then rolled back
     * to before that snapshot.
     */
    function putBack(): World {
      const world = required();
      world.reconfigure('B', { on: ['s4', 's5', 's6'], snapshots: REQUIRED, nextRules: [rule(1)] });
      for (const id of ['s1', 's2', 's3']) delete world.state(id, 'A').close;
      return world;
    }

    test('and a cached chain names a loglet that the repository lacks', () => {
      const world = putBack();
      world.snapshot('cache');
      world.silence('s4', 's5', 's6');
      const rebuilt = world.rebuild();
      expect(rebuilt.verdict).toBe('unproven');
      expect(rebuilt.end?.staleRepository).toContain('does not list loglet B');
    });

    test('and a later descriptor names a loglet that the repository lacks', () => {
      const world = putBack();
      world.seal('B');
      world.successor('C', { on: ['s1', 's2'] });
      world.silence('s4', 's5', 's6');
      expect(world.rebuild().verdict).toBe('unproven');
    });

    test.each([
      { sign: 'was activated', leave: (world: World) => world.activate('B', ['s4']) },
      { sign: 'was extended', leave: (world: World) => world.successor('C') },
    ])('and a loglet that the repository lacks $sign, even if all of its servers answer', ({ leave }) => {
      const world = required();
      world.install(world.successor('B', { on: ['s4', 's5'] }));
      world.snapshot('cache');
      world.seal('B');
      leave(world);
      const rebuilt = world.rebuild();
      expect(rebuilt.end?.staleRepository).toContain('does not list loglet B');
      expect(ids(rebuilt.segments)).toEqual(['A', 'B']);
    });

    test('and a cached chain has a generation that the repository does not know', () => {
      const world = required();
      world.recover(2);
      world.snapshot('cache');
      expect(world.rebuild().end?.staleRepository).toContain(
        'does not record the recovery that followed generation 1',
      );
    });

    test('and servers have a generation that the repository does not know', () => {
      const world = putBack();
      world.recover(2);
      for (const id of ['s1', 's2']) world.server(id).generation = generation(2);
      world.silence('s3', 's4', 's5', 's6');
      const rebuilt = world.rebuild();
      expect(rebuilt.verdict).toBe('unproven');
      expect(rebuilt.end?.staleRepository).toContain(
        'does not record the recovery that followed generation 1',
      );
      world.repository = { ...FENCEABLE, greatestClaim: generation(2) };
      expect(world.rebuild().verdict).toBe('proven');
    });
  });

  test('is not used in best-effort mode', () => {
    const world = healthyWorld({
      size: 4,
      snapshots: { ...REQUIRED, mode: 'best-effort' },
      nextRules: [rule(1)],
    });
    world.repository = FENCEABLE;
    world.snapshot();
    world.seal('A');
    world.silence('s4');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('is not used if the descriptors name a different repository', () => {
    const world = required();
    world.repository = { ...FENCEABLE, repositoryId: 'a copy' };
    world.silence('s4');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('is not used if the repository does not enforce put-if-absent', () => {
    const world = required();
    world.repository = { ...FENCEABLE, canFence: false };
    world.silence('s4');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('is not used if only a cached chain lists the loglet', () => {
    const world = required();
    world.chains.splice(0);
    world.snapshot('cache');
    world.silence('s4');
    expect(world.rebuild().verdict).toBe('unproven');
  });

  test('does not make an unsealable loglet sealable', () => {
    const world = required();
    world.silence('s1', 's2', 's3');
    expect(world.rebuild().end?.last.state).toBe('unsealable');
  });
});
