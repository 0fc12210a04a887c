import { describe, expect, test } from 'vitest';
import type { Span } from '../../../../src/core/archive.ts';
import type { NodesetMember } from '../../../../src/core/durability.ts';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { planRedundancy } from '../../../../src/core/findings/native/redundancy.ts';
import { logletId, serverId, storeId } from '../../../../src/core/ids.ts';
import { LIMITS } from '../../../../src/core/limits.ts';
import { lastSegment, type Segment } from '../../../../src/core/native/chain.ts';
import { healthyWorld, type Ids, type State, type World } from '../../../support/evidence.ts';
import { look } from './look.ts';

const namesOf = (all: readonly { readonly serverId: string }[]) => all.map((one) => one.serverId);
const span = (from: bigint, to: bigint): Span => ({ from, to });

/** Returns the plan for each ended segment, with servers reduced to their names. */
function planned(world: World, replace: Ids = []) {
  const state = deriveState(look(world));
  const segments = state.logs.flatMap((log) => planRedundancy(state, log, new Set(replace.map(serverId))));
  return segments.map(({ info, from, end, record, lost, short, ...plan }) => ({
    loglet: info.logletId,
    from,
    end,
    record,
    lost: lost.get(undefined),
    short,
    completions: plan.completions.map(({ copy, ...lacks }) => ({ on: copy.serverId, ...lacks })),
    newCopies: namesOf(plan.newCopies),
    laterCopies: namesOf(plan.laterCopies),
  }));
}

/** A holds [0, 10) on s1, s2 and s3, and is closed. The log continues in B on s4, s5 and s6. */
function moved(): World {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  return world;
}

function retire(world: World, ...ids: Ids): void {
  for (const id of ids) world.server(id).retired = true;
}

/** Changes segment A in the register. */
function amend(world: World, change: Partial<Segment>): void {
  const segments = world.chain.segments.map((one) => (one.logletId === 'A' ? { ...one, ...change } : one));
  world.register = { ...world.chain, segments };
}

/** Creates a later copy of A from the copy on s1. The chain does not list it yet. */
function copyTo(world: World, id: string, difference: Partial<State> = {}): NodesetMember {
  const { activatedAt: _, ...state } = world.state('s1', 'A');
  const server = world.server(id);
  server.loglets.set(logletId('A'), { ...state, later: true, ...difference });
  return { serverId: serverId(id), storeId: storeId(server.storeId), location: server.location };
}

describe('the repair of a segment', () => {
  const loglets = (world: World) => planned(world).map(({ loglet }) => loglet);

  test('is planned once a later segment is active on a commit quorum', () => {
    const world = healthyWorld();
    world.seal('A');
    world.install(world.successor('B'));
    world.activate('B', ['s1', 's2']);
    expect(loglets(world)).toEqual([]);
    world.install(world.successor('C'));
    expect(loglets(world)).toEqual([]);
    world.activate('C');
    expect(loglets(world)).toEqual(['A', 'B']);
  });

  test('is planned once a copy is closed, even if its successor is unreachable', () => {
    const world = moved();
    world.silence('s4', 's5', 's6');
    expect(loglets(world)).toEqual(['A']);
  });

  test('is not planned while no reachable server knows whether its successor is active', () => {
    const world = healthyWorld({ size: 4 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4'] }));
    world.activate('B');
    world.silence('s4');
    expect(loglets(world)).toEqual([]);
  });

  test('is not planned without a register', () => {
    const world = moved();
    world.register = undefined;
    expect(loglets(world)).toEqual([]);
  });

  test.each([
    [4n, [span(4n, 10n), span(10n, 10n), span(10n, 20n)]],
    [10n, [span(10n, 10n), span(10n, 20n)]],
  ])('is planned from trim point %s onward, even if the segment is empty', (trimPoint, spans) => {
    const world = moved();
    world.reconfigure('C');
    world.acknowledge('C', 20n);
    world.reconfigure('D');
    world.register = { ...world.chain, trimPoint };
    expect(planned(world).map(({ from, end }) => span(from, end))).toEqual(spans);
  });
});

describe('a copy is completed', () => {
  test.each<[string, Partial<State>, Span[], object[]]>([
    ['only if it is incomplete or damaged', {}, [], []],
    ['by adding its missing tail', { localTail: 6n }, [], [{ missing: span(6n, 10n), damaged: [] }]],
    ['by repairing its damaged range', { corrupt: [span(2n, 5n)] }, [], [{ damaged: [span(2n, 5n)] }]],
    [
      'only with entries that are intact on other servers',
      { corrupt: [span(2n, 5n)] },
      [span(4n, 5n)],
      [{ damaged: [span(2n, 4n)] }],
    ],
    [
      'up to the first range that is damaged on all other servers',
      { localTail: 6n },
      [span(8n, 9n)],
      [{ missing: span(6n, 8n), damaged: [] }],
    ],
    [
      'past a range that is already marked damaged on every copy',
      { localTail: 6n, corrupt: [span(8n, 9n)] },
      [span(8n, 9n)],
      [{ missing: span(6n, 10n), damaged: [] }],
    ],
  ])('%s', (_, state, damagedOnOthers, completions) => {
    const world = moved();
    Object.assign(world.state('s1', 'A'), state);
    for (const id of ['s2', 's3']) world.state(id, 'A').corrupt = damagedOnOthers;
    expect(planned(world)[0]?.completions).toEqual(completions.map((one) => ({ on: 's1', ...one })));
  });

  test('from below the trim point if it is on a nodeset member, because a member cannot restart its copy', () => {
    const world = moved();
    world.state('s1', 'A').localTail = 3n;
    world.register = { ...world.chain, trimPoint: 4n };
    expect(planned(world)).toMatchObject([{ completions: [{ on: 's1', missing: span(3n, 10n) }], short: 0 }]);
  });

  test('only up to the end in its close record, so another server gets a new copy', () => {
    const world = healthyWorld({ size: 4 });
    world.seal('A');
    const leftOut = world.drafted('X', { start: 10n });
    world.store('A', 14n, ['s2', 's3']);
    world.reconfigure('B');
    world.close('A', leftOut, ['s1']);
    world.state('s1', 'A').localTail = 6n;
    expect(planned(world)).toMatchObject([
      { end: 14n, completions: [{ on: 's1', missing: span(6n, 10n) }], newCopies: ['s4'] },
    ]);
  });
});

describe('a new copy', () => {
  test.each<[string, (world: World) => void, Ids, Ids, number]>([
    ['is not made if all copies are intact', () => {}, [], [], 0],
    ['is put on the new disk after a disk is replaced', (world) => world.replaceDisk('s3'), [], ['s3'], 0],
    ['replaces the copy on a retired store', (world) => retire(world, 's3'), [], ['s4'], 0],
    ['is not made for an unreachable server', (world) => world.silence('s3'), [], [], 1],
    [
      'is made for an unreachable server that is to be replaced',
      (world) => world.silence('s3'),
      ['s3'],
      ['s4'],
      0,
    ],
    ['is made for a reachable server that is to be replaced', () => {}, ['s3'], ['s4'], 0],
    ['is not put on a server that is to be replaced', (world) => retire(world, 's3'), ['s4'], ['s5'], 0],
    ['is made only if an eligible server remains', () => {}, ['s2', 's3', 's4', 's5'], ['s6'], 1],
  ])('%s', (_, accident, replace, newCopies, short) => {
    const world = moved();
    accident(world);
    expect(planned(world, replace)).toMatchObject([{ newCopies, laterCopies: newCopies, short }]);
  });

  test('is put on a member that no longer holds the loglet, and the chain does not list it', () => {
    const world = moved();
    world.drop('A', ['s3']);
    expect(planned(world)).toMatchObject([{ newCopies: ['s3'], laterCopies: [], short: 0 }]);
  });

  test('is not put on a server that missed a recovery, or on a store that the chain retired', () => {
    const world = moved();
    world.recover(2, { retired: [storeId('s5-disk')] });
    for (const id of ['s1', 's2', 's3', 's5', 's6']) world.server(id).generation = world.chain.generation;
    expect(planned(world, ['s3'])).toMatchObject([{ newCopies: ['s6'] }]);
  });

  test('is made for an empty segment too, because proofs need its descriptor', () => {
    const world = moved();
    world.reconfigure('C');
    expect(planned(world, ['s4'])[1]).toMatchObject({ loglet: 'B', newCopies: ['s1'] });
  });

  test('is added until the segment has one copy for each member of its nodeset', () => {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s3', 's4'] });
    world.acknowledge('B', 20n);
    world.reconfigure('C');
    expect(planned(world, ['s3']).map(({ newCopies }) => newCopies.length)).toEqual([1, 1]);
  });

  test('goes to the zone with the fewest copies', () => {
    const world = healthyWorld();
    const zones = { s4: 'eu/z1/r2', s5: 'eu/z5/r1', s6: 'eu/z5/r2', s7: 'eu/z7' };
    for (const [id, location] of Object.entries(zones)) world.add(id, location);
    world.reconfigure('B');
    expect(planned(world, ['s2', 's3'])).toMatchObject([{ newCopies: ['s5', 's7'] }]);
  });

  test('goes to the server with the fewest copies, including planned ones', () => {
    const world = moved();
    for (const name of ['C', 'D', 'E', 'F']) {
      const { logletId: last, start } = lastSegment(world.chain);
      world.acknowledge(last, start + 10n);
      world.reconfigure(name, { on: ['s1', 's2', 's3'] });
    }
    world.add('s7', 'eu/z7');
    // s4, s5 and s6 already hold B, which needs no new copy.
    expect(planned(world, ['s3']).map(({ newCopies }) => newCopies)).toEqual([
      ['s7'],
      [],
      ['s4'],
      ['s5'],
      ['s6'],
    ]);
  });

  test('omits an entry that no server has only if that loss is accepted', () => {
    const world = moved();
    const lost = [span(2n, 3n), span(5n, 6n)];
    retire(world, 's3');
    for (const id of ['s1', 's2']) world.state(id, 'A').corrupt = lost;
    amend(world, { lost: lost.slice(0, 1) });
    expect(planned(world)).toMatchObject([{ newCopies: [], lost: [], short: 3 }]);
    amend(world, { lost });
    expect(planned(world)).toMatchObject([{ newCopies: ['s4'], lost, short: 0 }]);
  });
});

describe('the planned chain', () => {
  test('lists complete later copies together with new ones, sorted by server', () => {
    const world = moved();
    copyTo(world, 's5');
    retire(world, 's1', 's2', 's3');
    expect(planned(world)).toMatchObject([{ newCopies: ['s4', 's6'], laterCopies: ['s4', 's5', 's6'] }]);
  });

  test('still lists an unreachable later copy, which is not replaced', () => {
    const world = moved();
    amend(world, { copies: [copyTo(world, 's5')] });
    retire(world, 's3');
    world.silence('s5');
    expect(planned(world)).toMatchObject([{ newCopies: [], laterCopies: ['s5'], short: 1 }]);
  });

  test('lists a later copy that cannot be completed only if the copy was already listed', () => {
    const world = moved();
    for (const id of ['s1', 's2', 's3']) world.state(id, 'A').corrupt = [span(2n, 3n)];
    copyTo(world, 's4');
    amend(world, { copies: [copyTo(world, 's5'), copyTo(world, 's6')] });
    expect(planned(world)).toMatchObject([{ laterCopies: ['s5', 's6'] }]);
  });
});

test.each([
  ['completed if it reaches the trim point', 4n, { completions: [{ on: 's4' }], newCopies: [] }],
  ['restarted if it ends below the trim point', 3n, { completions: [], newCopies: ['s4'] }],
])('an unfinished later copy is %s', (_, localTail, plan) => {
  const world = moved();
  copyTo(world, 's4', { localTail });
  retire(world, 's3');
  world.register = { ...world.chain, trimPoint: 4n };
  expect(planned(world, ['s5', 's6'])).toMatchObject([{ ...plan, laterCopies: ['s4'] }]);
});

describe('the close record', () => {
  const recordOfA = (successor: string, chainVersion: number) => ({
    end: 10n,
    successor: { logletId: successor, chainVersion },
  });

  /** A has no close record. Version 2 installed B, on s4 only, and version 3 installed C. */
  function unclosed(): World {
    const world = healthyWorld({ size: 5 });
    world.seal('A');
    world.install(world.successor('B', { on: ['s4'] }));
    world.reconfigure('C', { on: ['s5'] });
    return world;
  }

  test('is built from the descriptor of the successor', () => {
    expect(planned(unclosed())[0]?.record).toMatchObject(recordOfA('B', 2));
  });

  test('marks an accepted loss only for the segment that ended with it', () => {
    const world = healthyWorld();
    world.acceptLoss(10n);
    world.reconfigure('B');
    world.reconfigure('C');
    expect(planned(world).map(({ record }) => record?.lossAccepted)).toEqual([true, undefined]);
  });

  test('is taken from a closed copy while the successor is unreachable', () => {
    const world = moved();
    world.silence('s4', 's5', 's6');
    expect(planned(world)[0]?.record).toMatchObject(recordOfA('B', 2));
  });

  test('is postponed, together with new copies, while only an unreachable server knows the successor', () => {
    const world = unclosed();
    world.silence('s4');
    expect(planned(world, ['s3'])[0]).toMatchObject({ record: undefined, newCopies: [], short: 1 });
  });

  test('uses the version of the register if the disks that held the successor are lost', () => {
    const world = unclosed();
    world.replaceDisk('s4');
    expect(planned(world)[0]?.record).toMatchObject(recordOfA('B', 3));
  });
});

test.each([
  [LIMITS.corruptPerCopy, ['s4']],
  [LIMITS.corruptPerCopy + 1, []],
])('plans a new copy with %i lost spans only if a store can record that many', (count, newCopies) => {
  const world = healthyWorld({ size: 4, on: ['s1'] });
  const lost = Array.from({ length: count }, (_, index) => span(BigInt(2 * index), BigInt(2 * index + 1)));
  world.acknowledge('A', 2n * BigInt(count));
  world.reconfigure('B');
  world.state('s1', 'A').corrupt = lost;
  amend(world, { lost });
  expect(planned(world, ['s1', 's2', 's3'])).toMatchObject([{ newCopies }]);
});
