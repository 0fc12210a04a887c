import { sumBy } from '../../../core/compare.ts';
import { causeOf, DrError, ignorePortError, isFailure, refusal } from '../../../core/errors.ts';
import { logId } from '../../../core/ids.ts';
import { listJoined, type NodeSettings } from '../../../core/restate/evidence.ts';
import { trimsWithoutSnapshots } from '../../../core/restate/logs/endLog.ts';
import { describeObstacles, findObstacles } from '../../../core/restate/placement.ts';
import type { FoundSet } from '../../../core/restate/sets.ts';
import { listLoglets, nodeName, type PartitionTable, toServerId } from '../../../core/restate/values.ts';
import { Bases } from '../../../repository/restate/bases/bases.ts';
import type { Base, BaseSnapshot } from '../../../repository/restate/bases/format.ts';
import { StoredChunks } from '../../../repository/restate/bases/storedChunks.ts';
import { encodeRegisters } from '../../../repository/restate/registerSet.ts';
import type { RestatePoint } from '../../../repository/restorePoint.ts';
import type { CreatedPoint, RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { withProgress } from '../../../system/progress.ts';
import { pollUntil } from '../../../system/retry.ts';
import { describeUnusable, usableAdmins } from '../client/adminApi.ts';
import { ClusterClock } from '../client/clusterClock.ts';
import type { RestateCluster } from '../cluster.ts';
import type { BackedUpRestate } from '../context.ts';
import { decodeSet } from '../format/decode.ts';
import { readNewest } from '../observe/partitionSnapshots.ts';
import { pauseLogs, type WatchedCluster } from './barrier.ts';
import { copySnapshots, openForWriting } from './base.ts';
import { backUpSettings } from './nodeSettings.ts';
import { askForCopies, lackingText, setOf, type UnwrittenPoint } from './pointCopies.ts';
import { copyRecords } from './pointRecords.ts';
import { saveSet, takeSet } from './registerSets.ts';

interface CreateRequest
  extends Pick<BackedUpRestate, 'backups' | 'expected' | 'writtenBy' | 'partitionSnapshots'> {
  readonly points: RestorePoints;
  readonly id: string;
  readonly name?: string | undefined;
  /** The means to copy the point's data into the repository. */
  readonly copying: BackedUpRestate;
}

/**
 * Records one consistent moment of a Restate cluster in the repository. The snapshots are copied before the
 * logs are paused, and the records between them and the point afterwards, so the pause does not depend on the
 * size of the data. Every later copy of the volumes also contains the records, because sealed segments do not
 * change.
 */
export async function createRestatePoint(
  context: WatchedCluster,
  request: CreateRequest,
): Promise<CreatedPoint> {
  const { points, expected, id, name, writtenBy, copying } = request;
  const taken = await takeSet(context.cluster, expected);
  const { owner, source, because } = taken;
  if (source !== 'store')
    throw new DrError('E_METASTORE_UNAVAILABLE', {
      message:
        `The metadata store cannot be read (${because}). ` +
        'No log was sealed, and no restore point was written.',
      hint: 'Run `vlog-dr assess`.',
    });
  const { cluster } = context;
  const { set } = decodeSet('store', 'the store', taken.set);
  await assertLogsCanResume(cluster, set);
  await assertAdminReachable(context);
  const settingWarnings = checkSettings(await cluster.settings(), set);
  // The point is dated by the nodes' clocks, like the records that a restore compares it with.
  const clock = new ClusterClock(context);
  const tryPoint = async () => {
    // Back up first, so that an unwritable repository is detected before the logs are paused.
    await saveSet({ ...request, cluster: context.cluster }, taken);

    const partitions = set.table?.partitions ?? [];
    const completeBase = await copyOrRefuse(() =>
      beginPointBase({ ...copying, clock }, owner.fingerprint, partitions),
    );
    const { partitionSnapshots, warnings } = await snapshotsBefore(context, request, set.table);
    await ignorePortError(() => clock.read());
    const { at, ends, pauseMs, registers, tries } = await pauseLogs({
      ...context,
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
    context.reporter.note(
      'The newest snapshots do not cover all records that were trimmed or lost. Taking new ones.',
    );
    for (const partition of set.table?.partitions ?? []) await cluster.snapshotPartition(partition.id);
    made = await tryPoint();
  }
  const { point, tries, warnings, completeBase, missing } = made;
  if (missing.length > 0) throw missingRecordsError(missing, hasSnapshots);
  const base = await copyOrRefuse(() => completeBase(point));
  const written = await points.write({ ...point, base: { id: base.id, at: base.at } });
  await copying.snapshotCache?.fill(copying, new Bases(points.repository, owner.fingerprint), base);
  const backupWarnings = await backUpResumed(cluster, request);
  return {
    point: written,
    tries,
    warnings: [...warnings, ...settingWarnings, ...backupWarnings],
    needsVolumes: false,
  };
}

/** The pause has given every log a new segment. The point is complete even if this backup fails. */
async function backUpResumed(
  cluster: RestateCluster,
  { backups, expected }: CreateRequest,
): Promise<string[]> {
  try {
    await saveSet({ backups, cluster }, await takeSet(cluster, expected));
    return [];
  } catch (error) {
    if (!isFailure(error)) throw error;
    return [`The registers were not backed up after the point: ${causeOf(error)} Run \`vlog-dr backup\`.`];
  }
}

/** A restore point seals every log, and a log that gets no new segment would stay stopped. */
async function assertLogsCanResume(cluster: RestateCluster, { nodes, chains }: FoundSet): Promise<void> {
  if (nodes === undefined) return;
  const running = new Set(listJoined(await cluster.observe()).map(({ id }) => id));
  const obstacles = findObstacles({ nodes: nodes.nodes, running, chains });
  if (obstacles.length === 0) return;
  throw refusal('E_NO_INSTANT', {
    message: 'A restore point would stop the logs, because Restate cannot add a usable segment.',
    hint: describeObstacles(obstacles),
  });
}

/** An idle log gets its next segment only when its partition is called, which needs the admin API. */
async function assertAdminReachable({ cluster }: WatchedCluster): Promise<void> {
  const admins = await cluster.admins();
  if (usableAdmins(admins).length > 0) return;
  throw new DrError('E_UNREACHABLE', {
    message: `Cannot create a restore point, because ${describeUnusable(admins)}. No log was sealed.`,
    hint: 'Map an admin address to one that this machine can reach, with `dial` in the configuration.',
  });
}

/**
 * Finds the newest snapshot of each partition before the point. The point must record it, because a partition
 * without state starts from Restate's newest snapshot, which at restore time is later than the point.
 */
async function snapshotsBefore(
  context: WatchedCluster,
  { partitionSnapshots: repository }: CreateRequest,
  table: PartitionTable | undefined,
): Promise<{ partitionSnapshots?: RestatePoint['partitionSnapshots']; warnings: string[] }> {
  const retained = repository === undefined ? await keepsSnapshots(context) : 'configured';
  if (repository === undefined && retained === 'configured')
    throw new DrError('E_CONFIG', {
      message:
        'Restate keeps partition snapshots, but the configuration does not give their location. ' +
        'A restored partition would start from the newest snapshot, ' +
        'which is later than the restore point. No log was sealed.',
      hint:
        'Add `partitionSnapshots: {url: s3://bucket/prefix}`, ' +
        'with the same location as `worker.snapshots.destination` in Restate’s configuration.',
    });
  if (repository === undefined) return { warnings: retained === 'none' ? [] : [UNKNOWN_SNAPSHOTS] };
  // Take the partitions from the metadata store. Busy nodes report none, and a point that omits them cannot
  // be restored.
  const partitionSnapshots = await Promise.all(
    (table?.partitions ?? []).map(async ({ id: partitionId }) => {
      const newest = await readNewest(repository, partitionId);
      return { partitionId, ...(newest !== undefined && { newest }) };
    }),
  );
  return { partitionSnapshots, warnings: [] };
}

const UNKNOWN_SNAPSHOTS =
  'No node reports whether Restate keeps partition snapshots (`worker.snapshots.destination`). ' +
  'If it does, add `partitionSnapshots` to the configuration and create another restore point, ' +
  'because partitions restored to this one would start from later snapshots.';

function keepsSnapshots({ cluster, clock }: WatchedCluster): Promise<'configured' | 'none' | 'unknown'> {
  const ask = () => cluster.snapshotRepository();
  return pollUntil(clock, { attempts: 5, everyMs: 500 }, ask, (retained) => retained !== 'unknown');
}

/**
 * A point reuses Restate's newest snapshot unless the snapshot is more than this many records behind its log.
 * Each new snapshot makes Restate prune an old one, and a point that relies on volume copies may still need
 * the old one.
 */
const REUSE_WITHIN = 50_000n;
const LOGS_AT_A_TIME = 4;

/**
 * Copies the snapshots before the logs are paused, and returns the function that completes the base
 * afterwards.
 */
export async function beginPointBase(
  context: BackedUpRestate & { readonly clock: ClusterClock },
  fingerprint: bigint,
  partitions: PartitionTable['partitions'],
): Promise<(point: UnwrittenPoint) => Promise<Base>> {
  const bases = await openForWriting(context.repository, fingerprint);
  const begunAt = await context.clock.read();
  const snapshots = await copySnapshots(context, bases, { partitions, begunAt, reuseWithin: REUSE_WITHIN });
  await backUpSettings(context, fingerprint);
  const byLog = new Map(partitions.map(({ logId }, index) => [logId, snapshots[index]]));
  return (point) => completeBase(context, bases, { ...point, begunAt }, byLog);
}

async function completeBase(
  context: BackedUpRestate,
  bases: Bases,
  point: UnwrittenPoint & { readonly begunAt: number },
  snapshots: ReadonlyMap<number, BaseSnapshot | undefined>,
): Promise<Base> {
  const { cluster } = context;
  const { chains } = setOf(point);
  const logServers = new Map(listJoined(await cluster.observe()).map(({ id, address }) => [id, address]));
  const spans = point.logs.map(({ logId, end }) => {
    const snapshot = snapshots.get(Number(logId));
    const from = (snapshot?.lsn ?? 0n) + 1n;
    return { logId: Number(logId), from, settled: end, end, ...(snapshot && { snapshot }) };
  });
  const stored = await StoredChunks.list(bases);
  const total = sumBy(spans, ({ from, end }) => Number(end - from));
  const logs = await withProgress(
    context,
    { title: 'copying the records', total, unit: 'records' },
    (advance) =>
      TaskPool.each(spans, LOGS_AT_A_TIME, async (log) => {
        const copying = { records: cluster.records, logServers, bases, stored, advance };
        const segments = chains?.logs.get(log.logId) ?? [];
        return { ...log, records: await copyRecords(copying, { ...log, segments }) };
      }),
  );
  const { id, at, begunAt, registers, writtenBy } = point;
  const head = { schemaVersion: 1, kind: 'restate-base' } as const;
  return await bases.write({ ...head, id, cluster: point.cluster, at, begunAt, logs, registers, writtenBy });
}

/**
 * A point without its data would be lost with the nodes' disks, and would count towards the retention like a
 * complete one. A failure to copy therefore prevents the point.
 */
async function copyOrRefuse<T>(copy: () => Promise<T>): Promise<T> {
  try {
    return await copy();
  } catch (error) {
    if (!isFailure(error) || (error instanceof DrError && error.code === 'E_INTERRUPTED')) throw error;
    throw new DrError('E_NOT_RESTORABLE', {
      message:
        `The data could not be copied into the repository: ${causeOf(error)} ` +
        'No restore point was written, and no log is paused.',
      hint:
        error instanceof DrError
          ? error.hint
          : 'Run `vlog-dr assess`, remove the cause, and create the point again. If Restate has no ' +
            '`worker.snapshots.destination`, the configuration must not have `partitionSnapshots`.',
      cause: error,
    });
  }
}

/**
 * A restore discards the partitions' state, because it is later than the point, and rebuilds it from a
 * snapshot and the log. So a point is restorable only if every record between the snapshot and the point is
 * on the nodes, and stays there.
 */

const SNAPSHOTS_NEEDED =
  'Set `worker.snapshots.destination` in Restate’s configuration, ' +
  'and the same location as `partitionSnapshots` in the vlog-dr configuration.';

/**
 * Refuses a cluster whose settings discard the records that a point needs. Returns warnings about the other
 * settings.
 */
export function checkSettings(settings: readonly NodeSettings[], set: FoundSet): string[] {
  const nameOf = ({ nodeId }: NodeSettings) => nodeName(set.nodes?.nodes ?? [], nodeId);
  const inMemory = settings.filter(({ isLogInMemory }) => isLogInMemory).map(nameOf);
  if (inMemory.length > 0)
    throw new DrError('E_NOT_RESTORABLE', {
      message:
        `The log-server of ${inMemory.join(', ')} keeps its records in memory only, ` +
        'so a copy of the volume holds none. No restore point was written.',
      hint: 'Turn off `log-server.in-memory` in Restate’s configuration.',
    });
  if (trimsWithoutSnapshots(settings, set.nodes?.nodes ?? [], set.table?.replication))
    throw new DrError('E_NOT_RESTORABLE', {
      message:
        'Restate trims these logs as soon as the partitions have written their state to disk, ' +
        'without waiting for a snapshot. That is its default on a single node. ' +
        'A point would stop being restorable within minutes, so none was written.',
      hint:
        'Set `worker.durability-mode = "balanced"` in Restate’s configuration. ' +
        `${SNAPSHOTS_NEEDED} Then restart Restate. ` +
        'A copy of a single node’s volume also works without a restore point: start the node on it.',
    });
  return settings.flatMap((node) =>
    node.logWalDir === undefined
      ? []
      : [
          `${nameOf(node)} keeps its newest records in ${node.logWalDir}. ` +
            'Copy that directory at the same moment as the node’s volume.',
        ],
  );
}

/** The records that this point needs and that no running node holds, as `log 0: 12 to 40`. */
async function findMissingRecords(cluster: RestateCluster, point: UnwrittenPoint): Promise<string[]> {
  const copies = listJoined(await cluster.observe()).flatMap(({ id, address, ident }) =>
    ident.roles.includes('log-server') ? { id: toServerId(id), address } : [],
  );
  const logs = point.logs.map(({ logId }) => {
    const snapshot = point.partitionSnapshots?.find(
      ({ partitionId }) => partitionId === Number(logId),
    )?.newest;
    return { logId, from: (snapshot?.lsn ?? 0n) + 1n };
  });
  // Listing every record is slow on a large log. Apart from trimming, records go missing only if a node loses
  // its data.
  const { nodes, chains } = setOf(point);
  const isIntact = (id: number): boolean =>
    copies.some((copy) => copy.id === toServerId(id)) &&
    nodes?.nodes.some((node) => node.id === id && node.storageState !== 'data-loss') === true;
  const toList = listLoglets(chains)
    .filter(({ nodeset }) => !nodeset.every(isIntact))
    .map(({ logletId }) => logletId);
  return lackingText((await askForCopies(cluster, { point, copies, logs, toList: new Set(toList) })).logs);
}

function missingRecordsError(missing: readonly string[], hasSnapshots: boolean): DrError {
  return new DrError('E_NOT_RESTORABLE', {
    message:
      'The point could not be restored, because records were trimmed or lost and no snapshot covers them ' +
      `(${missing.join('; ')}). No restore point was written, and all logs accept records again.`,
    hint: hasSnapshots
      ? 'Run `vlog-dr assess` to check that every node answers, ' +
        'and check that `partitionSnapshots` is the location of Restate’s snapshots.'
      : `${SNAPSHOTS_NEEDED} Then restart the nodes, and create the point again.`,
  });
}
