import { DrError, ignorePortError } from '../../../core/errors.ts';
import { logId } from '../../../core/ids.ts';
import type { PartitionTable } from '../../../core/restate/values.ts';
import { type BarrierDeps, pauseLogs } from '../../../engines/restate/backup/barrier.ts';
import type { BaseDeps } from '../../../engines/restate/backup/base.ts';
import { readNewest } from '../../../engines/restate/backup/partitionSnapshots.ts';
import type { UnwrittenPoint } from '../../../engines/restate/backup/pointCopies.ts';
import { type ExpectedOwner, saveSet, takeSet } from '../../../engines/restate/backup/registerSets.ts';
import { describeUnusable, usableAdmins } from '../../../engines/restate/client/adminApi.ts';
import { ClusterClock } from '../../../engines/restate/client/clusterClock.ts';
import { decodeSet } from '../../../engines/restate/observe/observeLogs.ts';
import type { Repository } from '../../../repository/repository.ts';
import { encodeRegisters } from '../../../repository/restate/registerSet.ts';
import type { SetBackups } from '../../../repository/restate/registerSets.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import type { RestorePoints } from '../../../repository/restorePoints.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { PointCreated } from '../results.ts';
import { beginPointBase, orVolumesOnly } from './base.ts';
import { checkSettings, findMissingRecords, missingRecordsError } from './restorable.ts';

interface CreateRequest {
  readonly points: RestorePoints;
  readonly backups: SetBackups;
  readonly expected: ExpectedOwner;
  readonly id: string;
  readonly name?: string;
  readonly writtenBy: string;
  /** The configured location of Restate's partition snapshots. */
  readonly partitionSnapshots?: Repository;
  /** The means to copy the point's data into the repository. */
  readonly copying?: BaseDeps;
}

/**
 * Records one consistent moment of a Restate cluster in the repository. The snapshots are copied before the logs are
 * paused, and the records between them and the point afterwards, so the pause does not depend on the size of the data.
 * Every later copy of the volumes also contains the records, because sealed segments do not change.
 */
export async function createRestatePoint(deps: BarrierDeps, request: CreateRequest): Promise<PointCreated> {
  const { points, backups, expected, id, name, writtenBy } = request;
  const taken = await takeSet(deps.cluster, expected);
  const { owner, source, because } = taken;
  if (source !== 'store')
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message: `The metadata store cannot be read (${because}). No log was sealed, and no restore point was written.`,
      hint: 'Run `vlog-dr assess`.',
    });
  const { cluster } = deps;
  await assertAdminReachable(deps);
  const { set } = decodeSet('store', 'the store', taken.set);
  const settingWarnings = checkSettings(await cluster.settings(), set);
  // The point is dated by the nodes' clocks, like the records that a restore compares it with.
  const clock = new ClusterClock(deps);
  const tryPoint = async () => {
    // Back up first, so that an unwritable repository is detected before the logs are paused.
    await saveSet({ cluster, backups, expected }, taken);
    const { copying } = request;
    const partitions = set.table?.partitions ?? [];
    const completeBase =
      copying &&
      (await orVolumesOnly(() => beginPointBase({ ...copying, clock }, owner.fingerprint, partitions)));
    const { partitionSnapshots, warnings } = await snapshotsBefore(deps, request, set.table);
    await ignorePortError(() => clock.read());
    const { at, ends, pauseMs, registers, tries } = await pauseLogs({
      ...deps,
      clock: { now: () => clock.estimate(), sleep: (ms, signal) => clock.sleep(ms, signal) },
    });
    const point: UnwrittenPoint = {
      schemaVersion: 1,
      kind: 'restore-point',
      engine: 'restate',
      writtenBy,
      id,
      ...(name !== undefined && { name }),
      at,
      pauseMs,
      logs: [...ends].map(([log, end]) => ({ logId: logId(String(log)), end })),
      cluster: { name: owner.name, fingerprint: owner.fingerprint.toString() },
      registers: encodeRegisters(registers),
      ...(partitionSnapshots !== undefined && { partitionSnapshots }),
    };
    return { point, tries, warnings, completeBase, missing: await findMissingRecords(cluster, point) };
  };
  const hasSnapshots = request.partitionSnapshots !== undefined;
  let made = await tryPoint();
  if (made.missing.length > 0 && hasSnapshots) {
    deps.reporter.note(
      'The newest snapshots do not cover all records that were trimmed or lost. Taking new ones.',
    );
    for (const partition of set.table?.partitions ?? []) await cluster.snapshotPartition(partition.id);
    made = await tryPoint();
  }
  const { point, tries, warnings, completeBase, missing } = made;
  if (missing.length > 0) throw missingRecordsError(missing, hasSnapshots);
  const base =
    typeof completeBase === 'function' ? await orVolumesOnly(() => completeBase(point)) : completeBase;
  if (typeof base === 'string') warnings.push(base);
  const hasBase = typeof base === 'object';
  const { at } = await points.write({ ...point, ...(hasBase && { base: { id: base.id, at: base.at } }) });
  return {
    id,
    ...(name !== undefined && { name }),
    at,
    pauseMs: point.pauseMs,
    logs: [...point.logs],
    tries,
    needsVolumes: !hasBase,
    repository: points.repository.url,
    warnings: [...warnings, ...settingWarnings],
  };
}

/** An idle log gets its next segment only when its partition is called, which needs the admin API. */
async function assertAdminReachable({ cluster }: BarrierDeps): Promise<void> {
  const admins = await cluster.admins();
  if (usableAdmins(admins).length > 0) return;
  throw new DrError('E_UNREACHABLE', {
    message: `Cannot create a restore point, because ${describeUnusable(admins)}. No log was sealed.`,
    hint: 'Map an admin address to one that this machine can reach, with `dial` in the configuration.',
  });
}

/**
 * Finds the newest snapshot of each partition before the point. The point must record it, because a partition without
 * state starts from Restate's newest snapshot, which at restore time is later than the point.
 */
async function snapshotsBefore(
  deps: BarrierDeps,
  { partitionSnapshots: repository }: CreateRequest,
  table: PartitionTable | undefined,
): Promise<{ partitionSnapshots?: RestatePoint['partitionSnapshots']; warnings: string[] }> {
  const retained = repository === undefined ? await keepsSnapshots(deps) : 'configured';
  if (repository === undefined && retained === 'configured')
    throw new DrError('E_CONFIG', {
      message:
        'Restate keeps partition snapshots, but the configuration does not give their location. A restored partition would start from the newest snapshot, which is later than the restore point. No log was sealed.',
      hint: 'Add `partitionSnapshots: {url: s3://bucket/prefix}`, with the same location as `worker.snapshots.destination` in Restate’s configuration.',
    });
  if (repository === undefined) return { warnings: retained === 'none' ? [] : [UNKNOWN_SNAPSHOTS] };
  // Take the partitions from the metadata store. Busy nodes report none, and a point that omits them cannot be
  // restored.
  const partitionSnapshots = await Promise.all(
    (table?.partitions ?? []).map(async ({ id: partitionId }) => {
      const newest = await readNewest(repository, partitionId);
      return { partitionId, ...(newest !== undefined && { newest }) };
    }),
  );
  return { partitionSnapshots, warnings: [] };
}

const UNKNOWN_SNAPSHOTS =
  'No node reports whether Restate keeps partition snapshots (`worker.snapshots.destination`). If it does, add `partitionSnapshots` to the configuration and create another restore point, because partitions restored to this one would start from later snapshots.';

function keepsSnapshots({ cluster, clock }: BarrierDeps): Promise<'configured' | 'none' | 'unknown'> {
  const ask = () => cluster.snapshotRepository();
  return pollUntil(clock, { attempts: 5, everyMs: 500 }, ask, (retained) => retained !== 'unknown');
}
