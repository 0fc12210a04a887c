import { expect, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { Alarms } from '../../../../src/engines/common/follow/alarms.ts';
import { PointKeeper, prunablePoints } from '../../../../src/engines/common/follow/points.ts';
import type { FollowEvent } from '../../../../src/engines/common/follow/status.ts';
import { RestorePoints } from '../../../../src/repository/restorePoints.ts';
import { CLUSTER_ID } from '../../../support/cluster.ts';
import { MemoryRepository } from '../../../support/memory/repository.ts';
import { SeededRandom } from '../../../support/seededRandom.ts';
import { VirtualClock } from '../../../support/virtualClock.ts';

const MINUTE = 60_000;

test('pruning keeps the newest points, recent points and named points', () => {
  const ref = (at: number, name?: string) => {
    const id = `p${at}`;
    return { key: id, cluster: 'c', id, at, ...(name !== undefined && { name }) };
  };
  const refs = [ref(1), ref(2, 'before-upgrade'), ref(3), ref(4), ref(5)];
  const gone = (keep: number, keepMs: number) =>
    prunablePoints(refs, { keep, keepMs, now: 10 }).map(({ id }) => id);
  expect(gone(2, 0)).toEqual(['p1', 'p3']);
  expect(gone(2, 8)).toEqual(['p1']);
  expect(gone(9, 0)).toEqual([]);
});

/**
 * Sets up a keeper that is stopped at call number `stopAt`. The calls listed in `failing` fail to create a
 * point.
 */
function keeperIn(
  repository: MemoryRepository,
  { stopAt, failing = [], keepMs = 0 }: { stopAt: number; failing?: readonly number[]; keepMs?: number },
) {
  const clock = new VirtualClock();
  const random = new SeededRandom();
  const points = new RestorePoints(repository);
  const events: FollowEvent[] = [];
  const warnings: string[] = [];
  const calls: number[] = [];
  const begun = clock.now();
  const stop = new AbortController();
  const write = async (at: number) => {
    const id = random.ulid();
    const cluster = { id: CLUSTER_ID, name: 'test' };
    const head = { schemaVersion: 1, kind: 'restore-point', engine: 'native' } as const;
    await points.write({ ...head, id, at, pauseMs: 7, writtenBy: 'a test', cluster, logs: [] });
    return { id, at, pauseMs: 7, tries: 1, warnings: [], logs: [], repository: points.repository.url };
  };
  const make = async () => {
    calls.push(Math.round((clock.now() - begun) / MINUTE));
    if (calls.length === stopAt) stop.abort();
    if (failing.includes(calls.length))
      throw new PortError('unavailable', { subject: 'put', message: 'no bucket' });
    return await write(clock.now());
  };
  const emit = (event: FollowEvent) => void events.push(event);
  const deps = {
    points,
    cluster: CLUSTER_ID,
    clock,
    make,
    emit,
    alarms: new Alarms(emit),
    reporter: { warn: (message: string) => void warnings.push(message) },
  };
  const limits = async () => ({ keep: 2, keepMs, clusters: [CLUSTER_ID] });
  const keeper = () => new PointKeeper(deps, { everyMs: 15 * MINUTE, limits });
  return { keeper, clock, points, events, warnings, calls, write, stop: stop.signal };
}

test('creates points at intervals, prunes old ones, raises an alarm on a failure and clears it on the next success', async () => {
  const { keeper, clock, points, events, calls, stop } = keeperIn(new MemoryRepository(), {
    stopAt: 6,
    failing: [3],
  });
  await keeper().run(stop);
  expect(calls).toEqual([0, 15, 30, 31, 46, 61]);
  expect(events.map(({ event }) => event).slice(2, 5)).toEqual(['alarm', 'cleared', 'restorePoint']);
  expect(await points.list()).toHaveLength(2);
  // A restarted keeper does not create a new point immediately.
  const soon = new AbortController();
  const running = keeper().run(soon.signal);
  await clock.sleep(MINUTE);
  soon.abort();
  await running;
  expect(calls).toHaveLength(6);
});

test('keeps creating points on schedule when the account may not delete old ones', async () => {
  const repository = new MemoryRepository();
  repository.delete = async (key) => {
    throw new PortError('denied', { subject: `delete ${key}`, message: 'AccessDenied (403)' });
  };
  const { keeper, points, events, warnings, calls, stop } = keeperIn(repository, { stopAt: 5 });
  await keeper().run(stop);
  expect(calls).toEqual([0, 15, 30, 45, 60]);
  expect(events.map(({ event }) => event)).toEqual(Array(5).fill('restorePoint'));
  expect(await points.list()).toHaveLength(5);
  expect(warnings).toEqual([
    expect.stringMatching(/^Cannot delete old restore points: delete .*AccessDenied/),
  ]);
});

test('does not postpone the next point because of a point with a future timestamp', async () => {
  const { keeper, clock, calls, write, stop } = keeperIn(new MemoryRepository(), { stopAt: 2 });
  await write(clock.now() + 10 * 24 * 60 * MINUTE);
  await keeper().run(stop);
  expect(calls).toEqual([0, 15]);
});

test('a clock that jumps a year ahead expires only one day of points', async () => {
  const day = 24 * 60 * MINUTE;
  const { keeper, clock, points, write, stop } = keeperIn(new MemoryRepository(), {
    stopAt: 1,
    keepMs: 3 * day,
  });
  const jumpedFrom = clock.now() - 365 * day;
  for (const age of [5, 4, 3, 2, 1, 0]) await write(jumpedFrom - age * day);
  await keeper().run(stop);
  expect((await points.list()).map(({ at }) => (jumpedFrom - at) / day)).toEqual([2, 1, 0, -365]);
});
