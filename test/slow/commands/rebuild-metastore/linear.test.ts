import { expect, test } from 'vitest';
import { draftRebuild } from '../../../../src/commands/rebuild-metastore/native/draft.ts';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { runChecks } from '../../../../src/core/findings/native/findings.ts';
import { planRedundancy } from '../../../../src/core/findings/native/redundancy.ts';
import { recoveryId } from '../../../../src/core/ids.ts';
import { NO_CONSENT } from '../../../../src/core/native/reconstruct/consent.ts';
import { look } from '../../../quick/core/findings/look.ts';
import { countWork } from '../../../support/countWork.ts';
import { generation, healthyWorld, type World } from '../../../support/evidence.ts';

const SHORT = 20;

/** Adds loglets with ten entries each, named `<prefix>1` and so on. */
function grow(world: World, prefix: string, count: number, on = ['s1', 's2', 's3']): void {
  for (let number = 1; number <= count; number += 1) {
    const { start } = world.reconfigure(`${prefix}${number}`, { on });
    world.acknowledge(`${prefix}${number}`, start + 10n);
  }
}

const names = (count: number): string[] => Array.from({ length: count }, (_, index) => `L${index + 1}`);

/** Each disaster affects a number of segments that is proportional to the length of the chain. */
const DISASTERS: Record<string, (world: World, length: number) => void> = {
  'a fence and a dead server': (world, length) => {
    grow(world, 'L', length);
    world.silence('s3');
    for (const server of world.servers.values()) server.generation = generation(2);
  },
  'a replaced disk': (world, length) => {
    grow(world, 'L', length);
    world.replaceDisk('s3');
  },
  'the loss of every old segment': (world, length) => {
    grow(world, 'L', length);
    world.snapshot();
    for (const name of names(length - 1)) world.drop(name);
  },
  'damage in every segment': (world, length) => {
    grow(world, 'L', length);
    for (const name of names(length)) {
      const state = world.state('s1', name);
      state.corrupt = [{ from: state.firstHeld, to: state.firstHeld + 1n }];
      world.forge('s2', name, { start: 1n });
    }
  },
  'a fork with two long sides': (world, length) => {
    const before = world.chain;
    grow(world, 'L', length);
    world.register = before;
    grow(world, 'M', length, ['s4', 's5', 's6']);
  },
  'a long side that a recovery left out': (world, length) => {
    const before = world.chain;
    grow(world, 'L', length);
    world.register = before;
    world.recover(2);
    grow(world, 'M', length, ['s4', 's5', 's6']);
  },
};

async function planningWork(disaster: (world: World, length: number) => void, length: number) {
  const world = healthyWorld({ size: 6 });
  disaster(world, length);
  const input = { clusterName: 'test', consent: NO_CONSENT, recoveryId: recoveryId('r9') };
  const [withoutRegister, withRegister] = [world.observe(), look(world)];
  return {
    rebuild: await countWork(() => draftRebuild({ ...input, observation: withoutRegister })),
    assess: await countWork(() => {
      const state = deriveState(withRegister);
      runChecks(state);
      for (const log of state.logs) planRedundancy(state, log);
    }),
  };
}

test.each(Object.entries(DISASTERS))('planning is linear after %s', async (_, disaster) => {
  const short = await planningWork(disaster, SHORT);
  const long = await planningWork(disaster, 10 * SHORT);
  for (const command of ['rebuild', 'assess'] as const) {
    const growth = long[command] / short[command];
    expect.soft(growth, command).toBeGreaterThan(5);
    expect.soft(growth, command).toBeLessThan(13);
  }
});
