import { toJson } from '../../../src/core/codec/common.ts';
import { DrError, isPortError } from '../../../src/core/errors.ts';
import { logId } from '../../../src/core/ids.ts';
import type { FollowEvent } from '../../../src/engines/common/follow/status.ts';
import { ClusterWatch } from '../../../src/engines/restate/archive/clusterWatch.ts';
import { archiveSurvivors } from '../../../src/engines/restate/archive/survivors.ts';
import { backupRecords } from '../../../src/engines/restate/backup/backupRecords.ts';
import { beginPointBase } from '../../../src/engines/restate/backup/createPoint.ts';
import { ClusterClock } from '../../../src/engines/restate/client/clusterClock.ts';
import { requireBackups } from '../../../src/engines/restate/connection.ts';
import { BaseKeeper } from '../../../src/engines/restate/follow/baseKeeper.ts';
import { DataFollower } from '../../../src/engines/restate/follow/dataFollower.ts';
import { RecordFollower } from '../../../src/engines/restate/follow/recordFollower.ts';
import { SetFollower } from '../../../src/engines/restate/follow/setFollower.ts';
import { withoutKnownDamage } from '../../../src/repository/checks/knownDamage.ts';
import { encodeRegisters } from '../../../src/repository/restate/registerSet.ts';
import { RestorePoints } from '../../../src/repository/restorePoints.ts';
import type { Process, World } from './world.ts';
import { HOUR_MS, KEEP_MS } from './world.ts';

/** The processes that write to the repository. */

export interface Follower extends Process {
  readonly follower: DataFollower;
}

/** Starts the shipped `backup --follow`. It runs until its process is killed. */
export function startFollower(world: World, process: Process, objectiveMs?: number): Follower {
  const { connection, clock } = process;
  const emit = (event: FollowEvent): void => {
    if (event.event === 'base') world.count(event.deleted > 0 ? 'base and prune' : 'base');
    if (event.event === 'history' && event.isNew) world.count(`history: ${event.reason}`);
    if (event.event === 'alarm') world.count(`alarm: ${event.kind}`);
    if (event.event !== 'registers') world.tell(`  ${toJson(event)}`);
  };
  const deps = requireBackups(connection);
  const registers = new SetFollower({ ...deps, clock, checkMs: 24 * HOUR_MS, emit }, { problems: [] });
  const { alarms } = registers;
  const records = new RecordFollower({ ...deps, alarms, emit });
  const bases = new BaseKeeper(
    { ...deps, lockedDays: undefined, records, alarms, emit },
    { everyMs: HOUR_MS, objectiveMs, keepMs: async () => KEEP_MS },
  );
  const follower = new DataFollower({ registers, records, bases });
  follower.run(new AbortController().signal).catch((error: unknown) => world.crash(error));
  return Object.assign(process, { follower });
}

/** Runs a command, and kills it if it takes longer than a second. Returns how it ended. */
async function runCommand(world: World, process: Process, command: Promise<string>): Promise<string> {
  let result: string | undefined;
  command.then(
    (text) => {
      result = text;
    },
    (error: unknown) => {
      if (error instanceof DrError || isPortError(error)) result = error.message;
      else world.crash(error);
    },
  );
  for (let left = 5; left > 0 && result === undefined; left -= 1) await world.pass(250);
  process.callsLeft = -1;
  return `${process.clock.aheadMs} ms ahead, ${result ?? 'killed'}`;
}

/** `backup`. */
export function backUpOnce(world: World, process: Process): Promise<string> {
  const backup = backupRecords(requireBackups(process.connection), { stopFollowing: false });
  return runCommand(
    world,
    process,
    backup.then(({ problem }) => problem ?? 'done'),
  );
}

/** The first step of `empty-nodes` after the loss of a majority. */
export function saveSurvivors(world: World, process: Process): Promise<string> {
  const context = requireBackups(process.connection);
  const saving = new ClusterWatch(context)
    .poll()
    .then((view) => archiveSurvivors(context, { ...view, waiting: [], knowledge: 'remembered' }));
  return runCommand(
    world,
    process,
    saving.then(({ count }) => `${count} records`),
  );
}

/**
 * `restore-point create`, with the shipped copying of snapshots and records. The logs are paused by the
 * model.
 */
export function createPoint(world: World, process: Process): Promise<string> {
  const { connection } = process;
  const { fingerprint, logs } = world.truth.line;
  const clock = new ClusterClock(connection);
  const create = async (): Promise<string> => {
    const id = connection.random.ulid();
    const partitions = logs.map((_, log) => ({ id: log, logId: log, from: 0n, to: 0n }));
    const repository = await withoutKnownDamage(requireBackups(connection).repository, fingerprint);
    const deps = { ...requireBackups(connection), repository, clock };
    const completeBase = await beginPointBase(deps, fingerprint, partitions);
    // A point is dated only to within the round trip of this query, so nothing happens meanwhile.
    world.isBusy = false;
    await clock.read();
    const point = {
      schemaVersion: 1,
      kind: 'restore-point',
      engine: 'restate',
      writtenBy: 'model',
      id,
      at: clock.estimate(),
      pauseMs: 1,
      logs: logs.map(({ records }, log) => ({ logId: logId(String(log)), end: BigInt(records.length + 1) })),
      cluster: { name: 'lab', fingerprint: String(fingerprint) },
      registers: encodeRegisters(world.cluster.registers(true)),
    } as const;
    for (const log of logs.keys()) world.truth.extend(log);
    const { at } = await completeBase(point);
    await new RestorePoints(deps.repository).write({ ...point, base: { id, at } });
    return 'done';
  };
  return runCommand(world, process, create());
}
