import { describe, expect, test } from 'vitest';
import { serverId, storeId } from '../../../../src/core/ids.ts';
import { lastSegment, type Segment } from '../../../../src/core/native/chain.ts';
import { describeGeneration, FIRST_GENERATION } from '../../../../src/core/native/generation.ts';
import { generationsSeen, storesNamed, storesRetired } from '../../../../src/core/native/membership.ts';
import { generation, healthyWorld, LOG, World } from '../../../support/evidence.ts';

describe('the generation of a cluster', () => {
  test('is the highest one reported, even if the registers lag behind an unfinished recovery', () => {
    const world = healthyWorld();
    world.recover(2);
    world.snapshot('register');
    const registers = [{ logId: LOG, chain: world.chain }];
    for (const id of ['s1', 's3']) world.server(id).generation = generation(3);
    expect(generationsSeen({ ...world.observe(), registers })).toEqual({
      generation: generation(3),
      toldBy: ['s1', 's3'],
      registered: generation(2),
    });
  });

  test('can come from a snapshot', () => {
    const world = healthyWorld();
    world.recover(2);
    world.snapshot();
    expect(generationsSeen(world.observe())).toStrictEqual({
      generation: generation(2),
      toldBy: ['snapshot 2/1001'],
    });
  });

  test.each(['silent', 'offline', 'other cluster'] as const)(
    'is not taken from a server whose reply is: %s',
    (reply) => {
      const world = new World(1);
      world.answerAs(reply, 's1');
      expect(generationsSeen(world.observe())).toStrictEqual({ toldBy: [] });
    },
  );

  test('is printed with its recovery id after a recovery', () => {
    expect([FIRST_GENERATION, generation(2)].map(describeGeneration)).toEqual(['1', '2/r2']);
  });
});

describe('the stores of a server', () => {
  const earlier = { serverId: serverId('s1'), storeId: storeId('earlier'), location: 'eu/z1' };
  const remembers = (world: World, segment: Partial<Segment>) =>
    world.snapshot('snapshot', { ...world.chain, segments: [{ ...lastSegment(world.chain), ...segment }] });

  test('include the store that the server reports, whether admitted or not', () => {
    const world = new World();
    world.answerAs('unadmitted', 's2');
    world.silence('s3');
    const named = ['s1', 's2', 's3'].map((id) => [...storesNamed(world.observe(), serverId(id))]);
    expect(named).toEqual([['s1-disk'], ['s2-disk'], []]);
  });

  test.each<[string, (world: World) => void]>([
    ['the nodeset of a segment', (world) => remembers(world, { nodeset: [earlier] })],
    ['the later copies of a segment', (world) => remembers(world, { copies: [earlier] })],
    ['the nodeset of a descriptor', (world) => world.forge('s2', 'A', { nodeset: [earlier] })],
    ['the store list of a descriptor', (world) => world.forge('s2', 'A', { stores: [earlier] })],
    [
      'the lineage of a descriptor',
      (world) => world.forge('s2', 'A', { lineage: [{ ...lastSegment(world.chain), nodeset: [earlier] }] }),
    ],
  ])('include one that is named only in %s', (_, name) => {
    const world = healthyWorld();
    name(world);
    expect(storesNamed(world.observe(), serverId('s1'))).toEqual(new Set(['s1-disk', 'earlier']));
  });
});

test('a store is retired if any chain or descriptor lists it as retired', () => {
  const world = healthyWorld({ retired: ['in-a-descriptor'] });
  world.snapshot('snapshot', { ...world.chain, retired: [storeId('in-a-chain')] });
  expect(storesRetired(world.observe())).toEqual(new Set(['in-a-chain', 'in-a-descriptor']));
});
