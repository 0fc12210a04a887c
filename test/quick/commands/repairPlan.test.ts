import { describe, expect, test } from 'vitest';
import { planRepair } from '../../../src/commands/repair/native/plan.ts';
import { healthyWorld, type World } from '../../support/evidence.ts';
import { look, wrong } from '../core/findings/look.ts';

const plan = (world: World) =>
  planRepair({ cluster: { id: world.chain.clusterId, name: 'test' }, observed: look(world) });

test('a new copy ends where the chain says, even if a source was closed by a successor that was left out', () => {
  const world = healthyWorld({ size: 4 });
  world.seal('A');
  const leftOut = world.drafted('X', { start: 10n });
  world.store('A', 14n, ['s2', 's3']);
  world.recover(2);
  for (const server of world.servers.values()) server.generation = world.chain.generation;
  world.reconfigure('B');
  world.close('A', leftOut, ['s1']);
  expect(plan(world).logs[0].segments[0].newCopies).toMatchObject([
    { sources: ['s1', 's2', 's3'], close: { end: 14n, successor: { logletId: 'B' } } },
  ]);
});

describe('a segment whose stripes have separate nodesets', () => {
  /** Segment S holds [10, 20). Its even positions are on s1 to s3, and its odd ones on s4 to s6. */
  function striped(): World {
    const world = healthyWorld({ size: 9 });
    world.seal('A');
    const draft = world.drafted('S', { on: ['s1', 's2', 's3', 's4', 's5', 's6'] });
    const nodeset = draft.nodeset.map((member, index) => ({ ...member, stripe: Math.floor(index / 3) }));
    const descriptor = { ...draft, kind: 'striped', nodeset };
    for (const { serverId, stripe } of nodeset) {
      world.provision(descriptor, serverId);
      world.state(serverId, 'S').stripe = { index: stripe, count: 2 };
    }
    world.install(descriptor);
    world.activate('S');
    world.close('A', descriptor);
    world.acknowledge('S', 20n);
    world.reconfigure('B', { on: ['s7', 's8', 's9'] });
    return world;
  }

  test('needs no copy of a lost stripe whose positions are all trimmed', () => {
    const world = striped();
    for (const id of ['s1', 's2', 's3']) world.replaceDisk(id);
    world.register = { ...world.chain, trimPoint: 18n };
    expect(plan(world).left).not.toEqual([]);
    world.register = { ...world.chain, trimPoint: 19n };
    expect(plan(world)).toMatchObject({ decision: 'nothing to do', left: [] });
  });

  test('is complete if the copies of one stripe lack only a position of the other', () => {
    const world = striped();
    const lack = (from: bigint) => {
      for (const id of ['s1', 's2', 's3']) world.state(id, 'S').corrupt = [{ from, to: from + 1n }];
    };
    const healthy = wrong(world);
    lack(12n);
    expect(plan(world).left).not.toEqual([]);
    lack(13n);
    expect(plan(world)).toMatchObject({ decision: 'nothing to do', left: [] });
    expect(wrong(world)).toEqual(healthy);
  });
});
