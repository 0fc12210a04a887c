import { describe, expect, test } from 'vitest';
import { severityOf } from '../../../../src/core/findings/finding.ts';
import { FENCEABLE, generation, healthyWorld, type World } from '../../../support/evidence.ts';
import { found, foundAs, wrong } from './look.ts';

describe('two chains', () => {
  function twoPlanes(): World {
    const world = healthyWorld({ size: 9 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.register = before;
    return world;
  }

  test('of the same generation are reported as a fork, ahead of all other findings', () => {
    const world = twoPlanes();
    world.install(world.successor('C', { on: ['s7', 's8', 's9'], start: 10n }));
    world.activate('C');
    expect(wrong(world)[0]).toBe('FORK');
  });

  test('of different generations are not a fork, and the loglet of the older one is abandoned', () => {
    const world = twoPlanes();
    world.recover(2);
    for (const server of world.servers.values()) server.generation = generation(2);
    world.install(world.successor('C', { on: ['s7', 's8', 's9'], start: 10n }));
    world.activate('C');
    expect(found(world)).toContainEqual(expect.objectContaining({ code: 'ABANDONED', logletId: 'B' }));
    expect(wrong(world)).not.toContain('FORK');
  });

  test('that fork are reported with the loglets where they diverge and the entries on each side', () => {
    const world = twoPlanes();
    world.acknowledge('B', 30n);
    world.install(world.successor('C', { on: ['s7', 's8', 's9'], start: 10n }));
    world.activate('C');
    const [fork] = foundAs('FORK', world);
    expect(fork?.sides).toEqual(['orders=B', 'orders=C']);
    expect(fork?.message).toMatch(/\bB\b.*\bC\b.* Both sides may hold/);
    expect(fork?.message).toContain('The side of B has 10 to 30 acknowledged; the side of C has no entries.');
  });
});

describe('a loglet that a recovery left out', () => {
  /** The log continued in B, with entries up to 30. A recovery that did not know about B continued from A. */
  function leftOut(loss?: bigint): World {
    const world = healthyWorld({ size: 6 });
    const before = world.chain;
    world.reconfigure('B', { on: ['s4', 's5', 's6'] });
    world.acknowledge('B', 30n);
    world.register = before;
    const accepted = { from: loss ?? 0n, fencedOutside: [], reason: 'test' };
    world.recover(2, {
      segments: before.segments.map((one) => (loss === undefined ? one : { ...one, loss: accepted })),
    });
    for (const server of world.servers.values()) server.generation = generation(2);
    return world;
  }
  const finding = (world: World) => found(world).find((one) => one.code === 'ABANDONED');

  test('is critical when it returns with acknowledged entries whose loss was not accepted', () => {
    const returned = finding(leftOut());
    expect(returned && severityOf(returned)).toBe('critical');
    expect(returned?.message).toContain('10 to 30 acknowledged, on s4, s5, s6');
    expect(returned?.message).toContain('log export orders --loglet B');
  });

  test('is a warning if the loss was accepted', () => {
    const returned = finding(leftOut(10n));
    expect(returned && severityOf(returned)).toBe('warning');
  });

  test('is not reported as abandoned if the repository shows that the recovery was itself superseded', () => {
    const world = leftOut();
    world.repository = { ...FENCEABLE, greatestClaim: generation(3) };
    expect(finding(world)).toBeUndefined();
    expect(wrong(world)).toContain('METASTORE_STALE');
  });

  test('stays a warning when the log is reconfigured after the accepted loss', () => {
    const world = leftOut(10n);
    world.reconfigure('C');
    expect(foundAs('ABANDONED', world).map(severityOf)).toEqual(['warning']);
  });
});

describe('comparing the stores with the chain', () => {
  test('reports acknowledged entries beyond the end of a segment as a contradiction', () => {
    const world = healthyWorld();
    world.seal('A');
    world.install(world.successor('B', { start: 5n }));
    world.activate('B');
    expect(wrong(world)).toContain('CONTRADICTION');
  });

  test('reports a store that holds a different descriptor', () => {
    const world = healthyWorld();
    world.reconfigure('B');
    world.forge('s2', 'A', { start: 5n });
    const finding = found(world).find((one) => one.code === 'DESCRIPTORS_DIFFER');
    expect(finding?.message).toContain('A on s2');
  });

  test('names the server whose records fail their digest check', () => {
    const world = healthyWorld();
    world.server('s3').damaged.push(world.chain.segments[0]?.logletId ?? ('A' as never));
    expect(found(world)).toContainEqual(
      expect.objectContaining({ code: 'RECORDS_DAMAGED', serverIds: ['s3'] }),
    );
  });

  test('reports a loglet that lost a reconfiguration race as a harmless orphan', () => {
    const world = healthyWorld({ size: 6 });
    const before = world.chain;
    world.reconfigure('B');
    world.successor('C', { on: ['s4', 's5', 's6'] }, before);
    expect(wrong(world)).toEqual([]);
    expect(found(world)).toContainEqual(expect.objectContaining({ code: 'ORPHAN', logletId: 'C' }));
  });
});

describe('a server that was unreachable when the log continued at 10', () => {
  /**
   * s3 is back. It knows that the entries up to `committed` are committed, but has not learned where the
   * segment ends.
   */
  function returned(committed: bigint, { isLoss = true } = {}): World {
    const world = healthyWorld();
    if (isLoss) world.acceptLoss(10n);
    const next = world.successor('B');
    world.install(next);
    world.activate('B');
    world.close('A', next, ['s1', 's2']);
    world.acknowledge('A', committed, ['s3']);
    return world;
  }

  test('is reported as serving given-up entries until it learns where the segment ends', () => {
    const world = returned(11n);
    expect(foundAs('GIVEN_UP_SERVED', world)).toMatchObject([
      {
        logletId: 'A',
        serverIds: ['s3'],
        message: expect.stringContaining('segment 0 of log orders ends at 10'),
      },
    ]);
    world.close('A', world.state('s3', 'B').descriptor, ['s3']);
    expect(foundAs('GIVEN_UP_SERVED', world)).toEqual([]);
  });

  test('is not reported if it has no committed entries beyond the end of the segment', () => {
    expect(foundAs('GIVEN_UP_SERVED', returned(10n))).toEqual([]);
  });

  test('contradicts the chain if it has committed entries beyond the end and no loss was accepted', () => {
    expect(wrong(returned(11n, { isLoss: false }))).toEqual(['CONTRADICTION']);
  });
});
