import { describe, expect, test } from 'vitest';
import { planRepair } from '../../../../src/commands/repair/native/plan.ts';
import { spanAt } from '../../../../src/core/archive.ts';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { acceptingLosses } from '../../../../src/core/findings/native/checks/segments.ts';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { logId, logletId, serverId } from '../../../../src/core/ids.ts';
import { CLUSTER, generation, healthyWorld, type World } from '../../../support/evidence.ts';
import { found, foundAs, look, saidAs, wrong } from './look.ts';

test('the command that accepts losses names only the logs that lost entries', () => {
  const world = healthyWorld({ size: 6 });
  const [healthy] = deriveState(look(world)).logs;
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  for (const id of ['s1', 's2', 's3']) world.replaceDisk(id);
  const [losing] = deriveState(look(world)).logs;
  if (healthy === undefined || losing === undefined) throw new Error('no log');
  const logs = [losing, { ...healthy, logId: logId('healthy') }];
  expect(acceptingLosses(logs)).toEqual(nextCommand('verify', '--apply', '--accept-loss', 'orders'));
});

test('treats entries beyond the end at which a copy was closed as lost, and plans no repair from them', () => {
  const world = healthyWorld();
  // B started at 4. A recovery that knew only s1 omitted B and continued the log at 10.
  const before = world.chain;
  world.close('A', world.successor('B', { start: 4n }), ['s2', 's3']);
  world.register = before;
  world.recover(2);
  for (const server of world.servers.values()) server.generation = generation(2);
  world.seal('A');
  const next = world.successor('C', { start: 10n });
  world.install(next);
  world.activate('C');
  world.close('A', next, ['s1']);
  expect(wrong(world)).not.toContain('SEGMENT_LOST');
  world.state('s1', 'A').corrupt = [spanAt(6n)];
  const lost = found(world).find(({ code }) => code === 'SEGMENT_LOST');
  expect(lost?.message).toContain('Positions 6 to 7 (exclusive)');
  const plan = planRepair({ cluster: { id: CLUSTER, name: 'test' }, observed: look(world) });
  expect(plan.logs).toEqual([]);
});

test('does not report damaged entries on a retired server', () => {
  const world = healthyWorld({ size: 6 });
  world.reconfigure('B', { on: ['s4', 's5', 's6'] });
  world.state('s1', 'A').corrupt = [spanAt(2n)];
  expect(wrong(world)).toContain('ENTRIES_CORRUPT');
  const server = world.servers.get(serverId('s1'));
  if (server === undefined) throw new Error('there is an s1');
  server.retired = true;
  expect(wrong(world)).not.toContain('ENTRIES_CORRUPT');
});

describe('damaged entries of a segment that ends at 10', () => {
  /**
   * Damages `positions` on s1 and `everywhere` on s2 and s3, and returns the first ENTRIES_CORRUPT message.
   */
  function said(positions: bigint[], everywhere: bigint[] = []) {
    const world = healthyWorld();
    world.reconfigure('B');
    for (const id of ['s2', 's3']) world.state(id, 'A').corrupt = everywhere.map(spanAt);
    world.store('A', 12n, ['s1']);
    world.state('s1', 'A').corrupt = positions.map(spanAt);
    return saidAs('ENTRIES_CORRUPT', world)[0];
  }

  test('are counted only below the end of the segment', () => {
    expect(said([2n, 9n])).toContain(
      's1 holds 2 damaged entries of segment 0 of log orders, the first at 2.',
    );
    expect(said([9n, 10n])).toContain('s1 holds 1 damaged entry of segment 0 of log orders, the first at 9.');
    expect(said([10n])).toBeUndefined();
  });

  test('are reported with a count of the entries that no other server has', () => {
    expect(said([2n, 4n])).toContain('They are not served, and reads use the other copies.');
    expect(said([2n, 4n], [4n])).toContain('No other reachable server has 1 of them.');
    expect(said([2n, 4n], [2n, 4n])).toContain('No other reachable server has them.');
  });
});

describe('positions that only unreachable servers held', () => {
  /**
   * Segment 0 is on s1 to s3, which are unreachable. The log continues on s4 to s6, and the stores of
   * `retired` are retired.
   */
  function held(retired: readonly string[]): World {
    const world = healthyWorld({ size: 6 });
    world.reconfigure('B', { on: ['s4', 's5', 's6'], retired: retired.map((id) => `${id}-disk`) });
    world.silence('s1', 's2', 's3');
    return world;
  }

  test('are reported as unreadable, not lost, while one server is in service, and the finding names only that server', () => {
    const gap = found(held(['s1', 's3'])).find((one) => one.code === 'SEGMENT_UNREADABLE');
    expect(gap?.serverIds).toEqual(['s2']);
    expect(wrong(held(['s1', 's3']))).not.toContain('SEGMENT_LOST');
  });

  test('are not lost if the addresses of the servers lead to another cluster', () => {
    const world = held([]);
    world.answerAs('other cluster', 's1', 's2', 's3');
    expect(wrong(world)).toContain('SEGMENT_UNREADABLE');
    expect(wrong(world)).not.toContain('SEGMENT_LOST');
  });

  test('are lost once all of the servers are retired', () => {
    const codes = wrong(held(['s1', 's2', 's3']));
    expect(codes[0]).toBe('SEGMENT_LOST');
    expect(codes).not.toContain('SEGMENT_UNREADABLE');
  });

  test('produce a warning not to wipe the servers that are still in service', () => {
    expect(saidAs('SEGMENT_UNREADABLE', held(['s1', 's3']))).toEqual([
      expect.stringContaining('s2 may have them, so do not wipe it.'),
    ]);
    expect(saidAs('SEGMENT_UNREADABLE', held(['s1']))).toEqual([
      expect.stringContaining('s2 and s3 may have them, so do not wipe them.'),
    ]);
  });

  test('can be accepted as lost only if there is a register to record the loss', () => {
    const world = held(['s1', 's2', 's3']);
    expect(foundAs('SEGMENT_LOST', world)).toMatchObject([
      { next: nextCommand('verify', '--apply', '--accept-loss', 'orders') },
    ]);
    world.register = undefined;
    expect(foundAs('SEGMENT_LOST', world)).toMatchObject([{ next: null }]);
  });
});

/**
 * Creates `count` ended segments of ten entries each on s1 to s3, starting with A. The log continues on s1.
 */
function ended(count: number, size = 3): World {
  const world = healthyWorld({ size });
  for (let index = 1; index < count; index += 1) {
    world.reconfigure(`L${index}`);
    world.acknowledge(`L${index}`, BigInt(index + 1) * 10n);
  }
  world.reconfigure('last', { on: ['s1'] });
  return world;
}

describe('lost positions', () => {
  test.each([
    [1, 'segment 0'],
    [4, 'segments 0, 1, 2, 3'],
    [5, 'segments 0, 1, 2, 3 and 1 more'],
  ])('of %i consecutive segments are reported as one range, in %s', (count, segments) => {
    const world = ended(count);
    for (const { logletId: name } of world.chain.segments.slice(0, -1)) world.drop(name);
    expect(saidAs('SEGMENT_LOST', world)).toEqual([
      expect.stringContaining(
        `Positions 0 to ${count * 10} (exclusive) of log orders, in ${segments}, are not on any server`,
      ),
    ]);
  });

  test('are reported separately from accepted losses in the same segment', () => {
    const world = ended(1);
    world.drop('A');
    const segments = world.chain.segments.map((one) =>
      one.index === 0 ? { ...one, lost: [{ from: 0n, to: 4n }] } : one,
    );
    world.register = { ...world.chain, segments };
    expect(saidAs('LOSS_RECORDED', world)).toEqual([expect.stringContaining('Positions 0 to 4 ')]);
    expect(saidAs('SEGMENT_LOST', world)).toEqual([expect.stringContaining('Positions 4 to 10 ')]);
  });
});

describe('segments with too few copies', () => {
  const thin = (world: World) => foundAs('SEGMENT_UNDER_REPLICATED', world);

  test.each([
    [1, 'Segment 0 of log orders has'],
    [6, 'Segments 0, 1, 2, 3, 4, 5 of log orders have'],
    [7, 'Segments 0, 1, 2, 3, 4, 5, … of log orders have'],
  ])('produce one finding per log, which names at most six of the %i segments', (count, said) => {
    const world = ended(count);
    world.silence('s3');
    expect(thin(world)).toMatchObject([{ message: expect.stringContaining(said) }]);
  });

  test('need only a plain repair if a new disk can take the copy', () => {
    const world = ended(1);
    world.replaceDisk('s3');
    expect(thin(world).map(({ next, message }) => [next, message])).toEqual([
      [undefined, 'Segment 0 of log orders has fewer complete copies than it should.'],
    ]);
  });

  test.each([
    { silent: ['s3'], said: 'If s3 does not return soon' },
    { silent: ['s2', 's3'], said: 'If s2 and s3 do not return soon' },
  ])('get a repair command that replaces the unreachable servers $silent', ({ silent, said }) => {
    const world = ended(1, 5);
    world.silence(...silent);
    expect(thin(world)).toMatchObject([
      { next: nextCommand('repair', '--replace', silent.join(',')), message: expect.stringContaining(said) },
    ]);
  });

  test('do not lead to replacing an unreachable server whose own segments have enough copies', () => {
    const world = ended(1, 5);
    world.acknowledge('last', 20n);
    world.reconfigure('C', { on: ['s1', 's4'] });
    world.acknowledge('C', 30n);
    world.reconfigure('D', { on: ['s1'] });
    world.server('s2').loglets.set(logletId('C'), { ...world.state('s4', 'C'), later: true });
    world.silence('s3', 's4');
    expect(thin(world)).toMatchObject([{ next: nextCommand('repair', '--replace', 's3') }]);
  });

  test('get no next command while no other server can take a copy', () => {
    const world = ended(1);
    world.silence('s3');
    expect(thin(world)).toMatchObject([
      { next: null, message: expect.stringContaining('No other server can take a copy now.') },
    ]);
  });

  test('get no advice without a register, which is needed to plan copies', () => {
    const world = ended(1, 5);
    world.silence('s3');
    world.register = undefined;
    expect(thin(world)).toMatchObject([
      { message: 'Segment 0 of log orders has fewer complete copies than it should.' },
    ]);
  });
});
