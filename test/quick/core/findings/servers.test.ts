import { describe, expect, test } from 'vitest';
import { nextCommand } from '../../../../src/core/commandLine.ts';
import { severityOf } from '../../../../src/core/findings/finding.ts';
import { damagedDescriptors } from '../../../../src/core/findings/native/checks/servers.ts';
import { type ClusterObservation, deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { logletId, serverId } from '../../../../src/core/ids.ts';
import { generation, healthyWorld, type World } from '../../../support/evidence.ts';
import { foundAs, look, observing, saidAs, wrong } from './look.ts';

describe('servers', () => {
  test('whose only disk is retired are not reported as unreachable', () => {
    const world = healthyWorld({ size: 4 });
    world.reconfigure('B', { on: ['s1', 's2', 's4'] });
    world.reconfigure('C', { on: ['s1', 's2', 's4'], retired: ['s3-disk'] });
    world.silence('s3');
    expect(deriveState(look(world)).servers.get('s3' as never)?.state).toBe('retired');
    expect(wrong(world)).not.toContain('SERVER_UNREACHABLE');
  });

  test("that are read from a stopped server's directory still count as unreachable", () => {
    const world = healthyWorld();
    world.answerAs('offline', 's3');
    expect(wrong(world)).toContain('SERVER_UNREACHABLE');
    expect(wrong(world)).toContain('LOG_NOT_WRITABLE');
  });

  test('with a replaced disk make the last loglet unwritable, not sealed', () => {
    const world = healthyWorld();
    world.replaceDisk('s3');
    expect(wrong(world)).toContain('LOG_NOT_WRITABLE');
    expect(wrong(world)).not.toContain('LOG_STUCK_SEALED');
  });

  test('that report themselves as retired have the state retired', () => {
    const world = healthyWorld({ size: 4 });
    world.server('s4').retired = true;
    expect(deriveState(look(world)).servers.get(serverId('s4'))?.state).toBe('retired');
  });

  test('are reported as unreachable if one of their disks is not retired', () => {
    const world = healthyWorld({ size: 4 });
    world.replaceDisk('s3');
    world.reconfigure('B', { on: ['s1', 's2', 's4'], retired: ['s3-disk'] });
    world.silence('s3');
    expect(wrong(world)).toContain('SERVER_UNREACHABLE');
  });

  test('are stale if the register has a later generation, even if no server has reached that generation', () => {
    const world = healthyWorld();
    world.recover(2);
    expect(saidAs('SERVER_STALE', world)).toEqual(
      ['s1', 's2', 's3'].map((id) =>
        expect.stringContaining(`${id} is in generation 1, but the cluster is in 2/r2.`),
      ),
    );
  });

  test('of another cluster are reported as WRONG_CLUSTER, not as unreachable', () => {
    const world = healthyWorld({ size: 4 });
    world.answerAs('other cluster', 's4');
    expect(wrong(world)).toEqual(['WRONG_CLUSTER']);
  });

  test.each([
    ['little', 'The disk of s1 is almost full.'],
    ['none', 'The disk of s1 is full,'],
  ] as const)('are reported as DISK_FILLING when their free space is %s', (room, said) => {
    const world = healthyWorld({ size: 1, on: ['s1'] });
    const servers = world.observe().servers.map(({ answer, ...server }) => ({
      ...server,
      answer: answer.kind === 'answered' ? { ...answer, status: { ...answer.status, room } } : answer,
    }));
    expect(saidAs('DISK_FILLING', world, observing(world, { servers }))).toEqual([
      expect.stringContaining(said),
    ]);
  });
});

describe('an unreachable server', () => {
  test.each([
    ['s1', 'It has copies of 2 segments; it serves the last loglet of log orders.'],
    ['s3', 'It has copies of 1 segment.'],
    ['s4', 'It is not known to store any segment.'],
  ])('is reported with the segments that depend on it: %s', (id, said) => {
    const world = healthyWorld({ size: 4 });
    world.reconfigure('B', { on: ['s1', 's2'] });
    world.silence(id);
    expect(saidAs('SERVER_UNREACHABLE', world)).toEqual([`${id} does not answer (does not answer). ${said}`]);
  });

  test('is not reported as serving a last loglet that is known only from a close record', () => {
    const world = healthyWorld({ size: 4 });
    world.reconfigure('B', { on: ['s4'] });
    world.register = undefined;
    world.answerAs('offline', 's3');
    world.silence('s4');
    expect(saidAs('SERVER_UNREACHABLE', world)[0]).toBe('s3 does not answer. It has copies of 1 segment.');
  });
});

describe('a server with a new, empty disk', () => {
  function formatted(retired: string[]) {
    const world = healthyWorld();
    world.reconfigure('B', { on: ['s1', 's2'], retired });
    world.replaceDisk('s3');
    world.answerAs('unadmitted', 's3');
    return foundAs('SERVER_UNADMITTED', world).map((one) => [severityOf(one), one.next, one.message]);
  }

  test('is reported as waiting to be admitted', () => {
    expect(formatted([])).toEqual([['warning', undefined, expect.stringContaining('until it is admitted')]]);
  });

  test('cannot rejoin if its old disk is retired, which is reported as info', () => {
    expect(formatted(['s3-disk'])).toEqual([['info', null, expect.stringContaining('cannot join again')]]);
  });
});

describe('a damaged descriptor on s3', () => {
  /** The store omits the copy from its reply, and reports the digest that the descriptor had. */
  function damaged(world: World): Partial<ClusterObservation> {
    const record = {
      logletId: logletId('A'),
      detail: 'digest',
      descriptorDigest: world.state('s3', 'A').descriptorDigest,
    };
    const servers = world.observe().servers.map(({ answer, ...server }) => ({
      ...server,
      answer:
        server.serverId === 's3' && answer.kind === 'answered'
          ? { ...answer, loglets: [], damaged: [record] }
          : answer,
    }));
    return observing(world, { servers });
  }
  const healing = (world: World) =>
    damagedDescriptors(deriveState(look(world, damaged(world)))).map(({ server, sources }) => [
      server.serverId,
      sources,
    ]);

  test('is repaired from the servers that hold the same descriptor', () => {
    const world = healthyWorld();
    expect(healing(world)).toEqual([['s3', ['s1', 's2']]]);
    expect(foundAs('RECORDS_DAMAGED', world, damaged(world))).toMatchObject([
      { next: nextCommand('repair'), message: expect.not.stringContaining('new disk') },
    ]);
  });

  test('is repaired from servers that have other damaged records', () => {
    const world = healthyWorld();
    for (const id of ['s1', 's2']) world.server(id).damaged = [logletId('B')];
    expect(healing(world)).toEqual([['s3', ['s1', 's2']]]);
  });

  test('is not repaired from an unreachable server or from the directory of a stopped one', () => {
    const world = healthyWorld();
    world.silence('s1');
    world.answerAs('offline', 's2');
    expect(healing(world)).toEqual([]);
    expect(foundAs('RECORDS_DAMAGED', world, damaged(world))).toMatchObject([
      { next: null, message: expect.stringContaining('s3 needs a new disk.') },
    ]);
  });

  test('is not repaired until its server is fenced', () => {
    const world = healthyWorld();
    world.server('s1').generation = generation(2);
    expect(healing(world)).toEqual([]);
    expect(foundAs('RECORDS_DAMAGED', world, damaged(world))).toMatchObject([
      { next: nextCommand('fence'), message: expect.not.stringContaining('new disk') },
    ]);
  });
});

test('counts damaged records and names the first', () => {
  const said = (...names: string[]) => {
    const world = healthyWorld();
    world.server('s3').damaged = names.map(logletId);
    return saidAs('RECORDS_DAMAGED', world);
  };
  expect(said('A')).toEqual([expect.stringContaining('s3 holds 1 damaged record: A (digest).')]);
  expect(said('A', 'B')).toEqual([
    expect.stringContaining('s3 holds 2 damaged records: A (digest) and others.'),
  ]);
});
