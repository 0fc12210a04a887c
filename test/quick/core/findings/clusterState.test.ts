import { describe, expect, test } from 'vitest';
import {
  deriveState,
  findLaterCopies,
  findResponders,
  withoutMetaStore,
} from '../../../../src/core/findings/native/clusterState.ts';
import { logletId } from '../../../../src/core/ids.ts';
import { FENCEABLE, healthyWorld, REQUIRED, type World } from '../../../support/evidence.ts';
import { look } from './look.ts';

describe('a loglet that is installed and then sealed before its required snapshot is written', () => {
  function unlisted(): World {
    const world = healthyWorld({ snapshots: REQUIRED });
    world.repository = FENCEABLE;
    world.snapshot();
    world.seal('A');
    world.install(world.successor('B', { snapshots: REQUIRED }));
    world.seal('B');
    return world;
  }

  test('is the last loglet while the register exists', () => {
    expect(deriveState(look(unlisted())).logs.map(({ last }) => last?.info.logletId)).toEqual(['B']);
  });

  test('is excluded by the repository fence once the register is lost, as withoutMetaStore predicts', () => {
    const world = unlisted();
    const state = deriveState(look(world));
    const foreseen = state.logs.map((log) => withoutMetaStore(state, log));
    world.register = undefined;
    expect(foreseen).toMatchObject([
      { end: { tip: { logletId: 'A' }, proof: { kind: 'repository fence' } } },
    ]);
    expect(deriveState(look(world)).logs.map(({ rebuilt }) => rebuilt)).toEqual(foreseen);
  });
});

test('lists the responding members of a loglet separately from its later copies', () => {
  const world = healthyWorld({ size: 5 });
  world.reconfigure('B');
  const name = logletId('A');
  for (const id of ['s4', 's5'])
    world.server(id).loglets.set(name, { ...world.state('s1', 'A'), later: true });
  world.answerAs('offline', 's3', 's5');
  const { logs } = deriveState(look(world));
  expect(logs.map((log) => findResponders(log, name))).toEqual([['s1', 's2']]);
  expect(logs.map((log) => findLaterCopies(log, name))).toEqual([['s4']]);
});
