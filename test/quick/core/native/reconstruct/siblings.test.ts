import { describe, expect, test } from 'vitest';
import { isOverruled } from '../../../../../src/core/native/reconstruct/branch.ts';
import type { LogletInfo } from '../../../../../src/core/native/reconstruct/logletInfo.ts';
import { generation, healthyWorld, ids, type World } from '../../../../support/evidence.ts';

const parent = { lastIn: { generation: generation(4), version: 2004 }, generationFrom: 2002 } as LogletInfo;
const child = { chainVersion: 1008 } as LogletInfo;

test('a register from a later recovery overrules a child of an earlier generation if it ends with the parent', () => {
  expect(isOverruled(child, generation(3), { parent, latest: generation(4) })).toBe(true);
  expect(isOverruled(child, undefined, { parent, latest: generation(4) })).toBe(true);
  expect(isOverruled(child, generation(5), { parent, latest: generation(5) })).toBe(false);
});

test('a register overrules nothing if the servers have a later generation', () => {
  expect(isOverruled(child, generation(3), { parent, latest: generation(5) })).toBe(false);
});

test('a register does not overrule a loglet of its own generation', () => {
  expect(isOverruled(child, generation(4), { parent, latest: generation(4) })).toBe(false);
});

test("a recovery overrules a loglet of unknown generation only if the loglet's version predates the recovery", () => {
  const overruled = (chainVersion: number) =>
    isOverruled({ ...child, chainVersion }, undefined, { parent, latest: generation(4) });
  expect([2001, 2002].map(overruled)).toEqual([true, false]);
});

describe('B and C both succeed A', () => {
  /**
   * The register holds the side of C. `ahead` is the number of versions that each side advanced before it
   * added its loglet.
   */
  function split(world: World, ahead: { B?: number; C?: number } = {}): void {
    const common = world.chain;
    world.register = { ...common, version: common.version + (ahead.B ?? 0) };
    world.reconfigure('B', { on: ['s4'] });
    world.register = { ...common, version: common.version + (ahead.C ?? 0) };
    world.install(world.successor('C', { on: ['s5'] }));
    world.activate('C');
  }

  function recoverFromC(world: World): void {
    world.recover(2);
    world.reconfigure('D');
  }

  function outcome(world: World) {
    const { forks, abandoned } = world.rebuild().branching;
    return { forks: forks.map((sides) => ids(sides).sort()), abandoned: ids(abandoned) };
  }

  const FORK = { forks: [['B', 'C']], abandoned: [] };
  const B_ABANDONED = { forks: [], abandoned: ['B'] };

  test('the later generation wins even if the old control plane reached a higher version', () => {
    const world = healthyWorld({ size: 5 });
    split(world, { B: 5000 });
    recoverFromC(world);
    expect(outcome(world)).toEqual(B_ABANDONED);
  });

  describe('and only a close record names B', () => {
    test('B is abandoned if a recovery continued from C at a later version', () => {
      const world = healthyWorld({ size: 5 });
      split(world);
      recoverFromC(world);
      world.silence('s4');
      expect(outcome(world)).toEqual(B_ABANDONED);
    });

    test('it is a fork if the version of B is high enough to come from a recovery too', () => {
      const world = healthyWorld({ size: 5 });
      split(world, { B: 5000 });
      recoverFromC(world);
      world.silence('s4');
      expect(outcome(world)).toEqual(FORK);
    });

    test('it is a fork if both have the same version after a recovery', () => {
      const world = healthyWorld({ size: 5 });
      world.recover(2);
      split(world);
      world.silence('s4');
      expect(outcome(world)).toEqual(FORK);
    });

    test('it is a fork if the side of C merely has a higher version, as after a trim', () => {
      const world = healthyWorld({ size: 5 });
      split(world, { C: 1 });
      world.silence('s4');
      expect(outcome(world)).toEqual(FORK);
    });

    test('it is a fork if C has a higher version and a snapshot shows that B came after the recovery', () => {
      const world = healthyWorld({ size: 5 });
      world.recover(2);
      world.snapshot();
      split(world, { C: 1 });
      world.silence('s4');
      expect(outcome(world)).toEqual(FORK);
    });

    test('it is a fork if C has a higher version and a recovery fenced a server but chose no side', () => {
      const world = healthyWorld({ size: 5 });
      split(world, { C: 1 });
      world.server('s1').generation = generation(2);
      world.silence('s4');
      expect(outcome(world)).toEqual(FORK);
    });
  });
});
