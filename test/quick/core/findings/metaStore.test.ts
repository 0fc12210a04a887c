import { describe, expect, test } from 'vitest';
import { deriveState } from '../../../../src/core/findings/native/clusterState.ts';
import { logId } from '../../../../src/core/ids.ts';
import { FENCEABLE, healthyWorld, LOG, REQUIRED, type World } from '../../../support/evidence.ts';
import { found, foundAs, look, observing, saidAs, wrong } from './look.ts';

describe('the MetaStore', () => {
  test('is degraded when a member is unreachable', () => {
    const members = [
      { id: 'm1', endpoint: 'a', state: 'ok' as const },
      { id: 'm2', endpoint: 'b', state: 'unreachable' as const },
    ];
    const metaStore = { kind: 'etcd', health: 'degraded' as const, members };
    expect(wrong(healthyWorld(), { metaStore })).toEqual(['METASTORE_DEGRADED']);
    expect(saidAs('METASTORE_DEGRADED', healthyWorld(), { metaStore })).toEqual([
      expect.stringContaining('is working, but m2 of its 2 members is unavailable.'),
    ]);
  });

  test('is not repaired by adding members if its survivor runs as a standalone ZooKeeper server', () => {
    const members = [
      { id: 'a:1', endpoint: 'a:1', state: 'ok' as const, clusterId: 'standalone-a:1' },
      { id: 'b:1', endpoint: 'b:1', state: 'unreachable' as const },
    ];
    const metaStore = { kind: 'zookeeper', health: 'degraded' as const, members };
    expect(found(healthyWorld(), { metaStore })[0]).toMatchObject({
      playbook: null,
      message: expect.stringMatching(/^a:1 runs as a standalone.*`server.N`.*stop it.*force-new-cluster/),
    });
  });

  test('is degraded when it answers one read and fails another', () => {
    const metaStore = { kind: 'etcd', health: 'lost' as const, members: [] };
    expect(wrong(healthyWorld(), { metaStore })).toEqual(['METASTORE_DEGRADED']);
  });

  test('is reported as filling when it is low on space or full, with advice on freeing space', () => {
    const said = (kind: string, room: 'little' | 'none') => {
      const members = [{ id: 'm1', endpoint: 'a', state: 'ok' as const, room }];
      const [finding] = found(healthyWorld(), { metaStore: { kind, health: 'ok' as const, members } });
      return [finding?.code, finding?.message];
    };
    expect(said('file', 'little')).toEqual(['METASTORE_FILLING', expect.stringMatching(/little room.*disk/)]);
    expect(said('etcd', 'none')).toEqual([
      'METASTORE_FILLING',
      expect.stringMatching(/is full.*alarm disarm/),
    ]);
  });

  test('is stale when the repository has a later version than the register', () => {
    const world = healthyWorld();
    const before = world.chain;
    world.reconfigure('B');
    world.snapshot();
    world.register = before;
    world.drop('B');
    for (const id of ['s1', 's2', 's3']) delete world.state(id, 'A').close;
    expect(wrong(world)).toContain('METASTORE_STALE');
  });

  test('is diverged instead of lost if the member that answers differs from the others', () => {
    const world = healthyWorld();
    world.register = undefined;
    const find = (...differences: readonly ('majority' | 'others' | undefined)[]) => {
      const members = differences.map((differsFrom, index) => ({
        id: `m${index + 1}`,
        endpoint: '',
        state: 'ok' as const,
        ...(differsFrom && { differsFrom }),
      }));
      const findings = found(world, { metaStore: { kind: 'etcd', health: 'ok', members } });
      return findings.filter(({ code }) => code.startsWith('METASTORE'));
    };
    expect(find(undefined, undefined, undefined)).toMatchObject([{ code: 'METASTORE_LOST' }]);
    expect(find('majority', undefined, undefined)).toMatchObject([
      { code: 'METASTORE_DIVERGED', next: { verb: 'force-new-cluster', args: ['--replace', 'm1'] } },
    ]);
    expect(find('others', 'others', 'others')).toEqual([
      { code: 'METASTORE_DIVERGED', message: expect.stringContaining('no majority') },
    ]);
  });

  test('is not stale, and the chain is not shortened, when the repository lags behind the register', () => {
    const world = healthyWorld({ snapshots: REQUIRED, size: 6 });
    world.repository = FENCEABLE;
    world.snapshot();
    world.seal('A');
    // B is installed, but its snapshot is not written yet. A recovery without the register would omit B.
    world.install(world.successor('B', { snapshots: REQUIRED, on: ['s4', 's5', 's6'] }));
    world.silence('s4', 's5', 's6');
    const log = deriveState(look(world)).logs[0];
    expect(log?.rebuilt.segments.map((one) => one.logletId)).toEqual(['A', 'B']);
    expect(wrong(world)).not.toContain('METASTORE_STALE');
  });

  test('is not lost when the register is empty and no loglet was ever installed', () => {
    const world = healthyWorld();
    world.register = undefined;
    for (const id of ['s1', 's2', 's3']) {
      const state = world.state(id, 'A');
      delete state.activatedAt;
      state.localTail = 0n;
      state.knownCommitted = 0n;
    }
    expect(wrong(world)).not.toContain('METASTORE_LOST');
  });
});

test('reports how many segments exist when the register is empty', () => {
  const said = (...later: string[]) => {
    const world = healthyWorld();
    for (const name of later) world.reconfigure(name);
    world.register = undefined;
    return saidAs('METASTORE_LOST', world);
  };
  expect(said()).toEqual([expect.stringContaining('but 1 segment of the log exists.')]);
  expect(said('B')).toEqual([expect.stringContaining('but 2 segments of the log exist.')]);
});

describe('registers that cannot be read', () => {
  /** Creates two logs. If `isBackedUp` is set, only one of them has a backup. */
  function twoLogs(isBackedUp: boolean): World {
    const world = healthyWorld();
    world.snapshot('cache', { ...world.chain, logId: logId('payments') });
    if (isBackedUp) world.snapshot();
    world.register = undefined;
    return world;
  }
  const unreachable = (world: World, metaStore: { kind: string; problem?: string }) =>
    foundAs('METASTORE_UNREACHABLE', world, {
      ...observing(world, { registerReadable: false }),
      metaStore: { ...metaStore, health: 'lost', members: [] },
    });

  test.each([
    { kind: 'file', isBackedUp: true, playbook: 'metastore-lost-backup' },
    { kind: 'file', isBackedUp: false, playbook: 'metastore-lost' },
    { kind: 'etcd', isBackedUp: true, playbook: undefined },
  ])(
    'lead to the matching playbook, if any, when the $kind store is unreachable (backup: $isBackedUp)',
    ({ kind, isBackedUp, playbook }) => {
      expect(unreachable(twoLogs(isBackedUp), { kind }).map((one) => one.playbook)).toEqual([playbook]);
    },
  );

  test('are reported with the reason why the MetaStore is unreachable, if it is known', () => {
    expect(unreachable(twoLogs(false), { kind: 'etcd' })[0]?.message).toContain('does not answer. ');
    expect(unreachable(twoLogs(false), { kind: 'etcd', problem: 'timeout' })[0]?.message).toContain(
      'does not answer (timeout). ',
    );
  });

  test('lead to the backup playbook only if a backup exists, when the MetaStore is reachable', () => {
    const unreadable = new Map([[LOG, 'not JSON']]);
    const playbooks = (world: World) =>
      foundAs('REGISTER_UNREADABLE', world, { unreadable }).map((one) => one.playbook);
    expect(playbooks(twoLogs(true))).toEqual(['metastore-lost-backup']);
    expect(playbooks(twoLogs(false))).toEqual([undefined]);
  });
});

describe('a log of which only the trim point remains', () => {
  function trimmed(to = 5n): World {
    const world = healthyWorld();
    world.trim(to);
    world.drop('A');
    world.register = undefined;
    return world;
  }

  test('is reported as lost, with no next command, when all servers answer', () => {
    expect(found(trimmed())[0]).toMatchObject({
      code: 'SEGMENT_LOST',
      next: null,
      message: expect.stringContaining('was trimmed to 5, and nothing else of it is left'),
    });
  });

  test.each([
    { silent: ['s3'], said: 's3 may hold more of it, so do not wipe it.' },
    { silent: ['s2', 's3'], said: 's2 and s3 may hold more of it, so do not wipe them.' },
  ])('may still exist on the unreachable servers $silent', ({ silent, said }) => {
    const world = trimmed();
    world.silence(...silent);
    expect(found(world)[0]).toMatchObject({
      code: 'SEGMENT_UNREADABLE',
      serverIds: silent,
      message: expect.stringContaining(said),
    });
  });

  test('may still exist on a server whose address leads to another cluster', () => {
    const world = trimmed();
    world.answerAs('other cluster', 's3');
    expect(foundAs('SEGMENT_UNREADABLE', world)).toMatchObject([{ serverIds: ['s3'] }]);
  });

  test('is not reported as lost while its register cannot be read', () => {
    const world = trimmed();
    expect(wrong(world, observing(world, { registerReadable: false }))).toEqual([
      'METASTORE_UNREACHABLE',
      'LOGS_MAY_BE_MISSING',
    ]);
    expect(wrong(world, { unreadable: new Map([[LOG, 'not JSON']]) })).toEqual(['REGISTER_UNREADABLE']);
  });

  test('is also lost if the trim point is 0, which is how the stores record a log', () => {
    expect(wrong(trimmed(0n))).toEqual(['SEGMENT_LOST']);
  });
});

test('reports only METASTORE_LOST for a trimmed log that still has its loglets', () => {
  const world = healthyWorld();
  world.trim(5n);
  world.register = undefined;
  expect(wrong(world)).toEqual(['METASTORE_LOST']);
});

describe('METASTORE_STALE', () => {
  const stale = (world: World) => saidAs('METASTORE_STALE', world);

  test('cites a later loglet that stores have marked as installed, rather than a snapshot that lists it', () => {
    const world = healthyWorld();
    const before = world.chain;
    world.reconfigure('B');
    world.snapshot();
    world.register = before;
    expect(stale(world)).toEqual([
      expect.stringContaining('version 1, but loglet B, segment 1, was installed after it.'),
    ]);
  });

  test.each([
    ['snapshot', 'the repository'],
    ['cache', 'cache 1/2'],
  ] as const)(
    'is reported for a later version in a %s, even if no store has marked its loglet',
    (source, who) => {
      const world = healthyWorld();
      const before = world.chain;
      world.seal('A');
      world.install(world.successor('B'));
      world.snapshot(source);
      world.register = before;
      expect(stale(world)).toEqual([expect.stringContaining(`version 1, but ${who} has version 2 of it.`)]);
    },
  );

  test('is reported if the register does not continue a remembered chain', () => {
    const world = healthyWorld();
    world.snapshot('snapshot', { ...world.chain, trimPoint: 5n });
    expect(stale(world)).toEqual([
      expect.stringContaining('does not continue version 1, which the repository has.'),
    ]);
  });

  test('is not reported because of the chain of another log', () => {
    const world = healthyWorld();
    world.snapshot('snapshot', { ...world.chain, logId: logId('payments'), version: 7 });
    expect(stale(world)).toEqual([]);
  });

  test('is not reported for either side of a fork, which is reported as FORK', () => {
    for (const sides of [
      ['B', 'C'],
      ['C', 'B'],
    ]) {
      const world = healthyWorld();
      const before = world.chain;
      for (const side of sides) {
        world.register = before;
        world.reconfigure(side);
        world.snapshot();
      }
      expect(wrong(world)).toContain('FORK');
      expect(stale(world)).toEqual([]);
    }
  });
});
