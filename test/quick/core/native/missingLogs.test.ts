import { describe, expect, test } from 'vitest';
import { logletId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { findMissingLogs } from '../../../../src/core/native/missingLogs.ts';
import { healthyWorld, LOG, World } from '../../../support/evidence.ts';

const NONE = { named: [], unheard: [], newDisks: [], mayBeUnnamed: false };

function withRegister(world: World, change: Partial<Chain> = {}) {
  const chain = { ...world.chain, ...change };
  world.snapshot('register', chain);
  return { ...world.observe(), registers: [{ logId: LOG, chain }] };
}

describe('a log that the stores have recorded', () => {
  function lostWorld(): World {
    const world = healthyWorld({ size: 5 });
    world.trim(0n);
    for (const id of ['s1', 's2', 's3']) world.replaceDisk(id);
    return world;
  }

  test('is named if no chain and no loglet of it is left', () => {
    expect(findMissingLogs(lostWorld().observe())).toMatchObject({
      named: [{ logId: LOG, recordedBy: ['s4', 's5'] }],
      mayBeUnnamed: true,
    });
  });

  test('is not missing if a snapshot has its chain', () => {
    const world = lostWorld();
    world.snapshot();
    expect(findMissingLogs(world.observe()).named).toEqual([]);
  });

  test('is named if its only copy missed the activation', () => {
    const world = new World(3);
    world.install(world.genesis());
    world.activate('A', ['s1', 's2']);
    world.trim(0n);
    world.silence('s1', 's2');
    expect(findMissingLogs(world.observe())).toMatchObject({
      named: [{ logId: LOG }],
      unheard: ['s1', 's2'],
    });
  });
});

describe('a log that no evidence names', () => {
  test('cannot exist if every server answers with its only disk', () => {
    expect(findMissingLogs(healthyWorld({ size: 5 }).observe())).toEqual(NONE);
  });

  test.each([
    ['is unreachable', (world: World) => world.silence('s4'), 'unheard'],
    ['belongs to another cluster', (world: World) => world.answerAs('other cluster', 's4'), 'unheard'],
    ['has damaged records', (world: World) => world.server('s4').damaged.push(logletId('X')), 'unheard'],
    ['has a new disk', (world: World) => world.replaceDisk('s4'), 'newDisks'],
  ])('may exist if the MetaStore is lost and a server %s', (_, strike, list) => {
    const world = healthyWorld({ size: 4 });
    strike(world);
    expect(findMissingLogs(world.observe())).toEqual({ ...NONE, [list]: ['s4'], mayBeUnnamed: true });
  });

  test('cannot be on a retired server', () => {
    const world = healthyWorld({ size: 4, retired: ['s4-disk'] });
    world.silence('s4');
    expect(findMissingLogs(world.observe())).toEqual(NONE);
  });

  test.each([
    ['is not suspected while the MetaStore lists every known log', {}, false],
    ['is suspected until a rebuild has been verified', { frozen: true }, true],
  ])('%s', (_, change, mayBeUnnamed) => {
    const world = healthyWorld({ size: 4 });
    world.silence('s4');
    expect(findMissingLogs(withRegister(world, change))).toMatchObject({ unheard: ['s4'], mayBeUnnamed });
  });

  test('is suspected in a cluster without logs only if some stores are admitted and others are not', () => {
    const world = new World(3);
    expect(findMissingLogs(world.observe()).mayBeUnnamed).toBe(false);
    world.answerAs('unadmitted', 's1');
    expect(findMissingLogs(world.observe()).mayBeUnnamed).toBe(true);
    world.answerAs('unadmitted', 's2', 's3');
    expect(findMissingLogs(world.observe()).mayBeUnnamed).toBe(false);
  });
});
