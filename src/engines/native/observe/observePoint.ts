import { coverageOf } from '../../../core/archive.ts';
import type { Chain } from '../../../core/chain.ts';
import { largest } from '../../../core/compare.ts';
import { isPortError } from '../../../core/errors.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import { isRestoredFrom } from '../../../core/restorePoint.ts';
import { plural } from '../../../core/text.ts';
import type { LiveServers } from '../../../log/client/reconfigure/provision.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import { objectKey, objectsIn } from '../../../repository/native/data/format.ts';
import { LogArchive } from '../../../repository/native/data/logArchive.ts';
import { withReplacements } from '../../../repository/native/data/replacements.ts';
import { viewForRestore } from '../../../repository/native/moments/batchedEntries.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import type { PointItem, PointRef, RestorePoints } from '../../../repository/restorePoints.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import type { Reporter } from '../../../system/ports.ts';
import type { Cluster } from '../cluster.ts';

/** One log of a point, as the repository holds it. */
export interface HeldLog {
  readonly log: NativePoint['logs'][number];
  readonly objects: number;
  readonly bytes: number;
  /** The reasons why the log cannot be restored. */
  readonly problems: readonly string[];
  /** The position after the last entry of the log in the repository. */
  readonly heldTo: Position;
  /** Whether the repository has other entries than the point's at some of its positions, as after a rollback. */
  readonly isOverlapped: boolean;
}

export interface PointState {
  readonly cluster: Pick<Cluster, 'clusterId' | 'name'>;
  readonly repository: string;
  readonly isSigned: boolean;
  readonly point: NativePoint;
  readonly logs: readonly HeldLog[];
  /** All known logs of the lost cluster, including those that are not in the point. */
  readonly knownLogs: readonly LogId[];
  readonly registers: ReadonlyMap<LogId, Chain>;
  /**
   * The new servers that hold loglets of these logs, other than loglets created by a restore of this point.
   */
  readonly strangers: readonly { readonly serverId: ServerId; readonly logId: LogId }[];
  /** The reachable servers on which each loglet is active. */
  readonly activeOn: ReadonlyMap<LogletId, ReadonlySet<ServerId>>;
  readonly servers: readonly ServerId[];
  readonly complaints: string;
  readonly candidates: LiveServers['candidates'];
}

/** The number of logs that are observed concurrently. */
const CONCURRENCY = 8;

/**
 * Lists the objects and reads every manifest. The objects' bytes are checked later, when they are used.
 * Changes nothing.
 */
export async function observePoint(
  cluster: Cluster,
  repository: Repository,
  point: NativePoint,
  { isRestoring = false } = {},
): Promise<PointState> {
  const archive = new LogArchive({ repository, clusterId: point.cluster.id });
  const stage = cluster.reporter.stage('inspecting the repository');
  const logs = await mapLimit(point.logs, (log) => heldLog(archive, log));
  const knownLogs = await toArray(loggedIds(archive));
  stage.done(`${plural(logs.length, 'log')}`);
  const registers = [...(await readAllRegisters(cluster))];
  const live = await probeServers(cluster, cluster.clusterId);
  return {
    cluster,
    repository: repository.url,
    point,
    logs,
    knownLogs,
    isSigned: repository.signed !== undefined,
    registers: new Map(registers.flatMap(([id, chain]) => (chain === undefined ? [] : [[id, chain]]))),
    ...(await heldOn(cluster, point, isRestoring)),
    servers: live.candidates.map(({ serverId }) => serverId),
    complaints: live.complaints,
    candidates: live.candidates,
  };
}

/** Reads the register of every log that has one. */
export async function readAllRegisters({
  metaStore,
}: Pick<Cluster, 'metaStore'>): Promise<ReadonlyMap<LogId, Chain | undefined>> {
  return new Map(
    await mapLimit(await metaStore.list(), async (id) => [id, await metaStore.get(id)] as const),
  );
}

/**
 * Checks one log without reading its objects: each manifest must be intact, and the objects that it names
 * must exist.
 */
export async function heldLog(archive: LogArchive, log: NativePoint['logs'][number]): Promise<HeldLog> {
  const { logId, segments, end } = log;
  const problems: string[] = [];
  const stored = await toArray(archive.names(logId));
  const there = objectsIn(stored);
  const names = new Set(there.map(({ sha256 }) => sha256));
  let objects = 0;
  let bytes = 0;
  for (const { from, to, manifest } of segments) {
    try {
      const { objects: named } = await archive.manifest(manifest.key, manifest.digest);
      const { used, gaps } = coverageOf(named, { from, to });
      const gone = used.filter(({ sha256 }) => !names.has(sha256));
      objects += used.length;
      bytes += used.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      for (const one of [...gaps, ...gone])
        problems.push(`Positions ${one.from} to ${one.to} of log ${logId} are no longer in the repository.`);
    } catch (error) {
      if (!isPortError(error, 'corrupt', 'notFound')) throw error;
      problems.push(`Positions ${from} to ${to} of log ${logId}: ${error.message}.`);
    }
  }
  const heldTo = there.map(({ to }) => to).reduce(largest, end);
  const ends = new Map(segments.map(({ logletId, to }) => [logletId, to]));
  const isOverlapped = stored.some(
    (named) => named.kind === 'object' && named.object.to > (ends.get(named.logletId) ?? log.from),
  );
  return { log, objects, bytes, problems, heldTo, isOverlapped };
}

/**
 * If servers hold a log that has no register, the register was lost. A restore must not create a second log
 * with that name. During a restore, the loglets of an abandoned one do not count.
 */
async function heldOn(
  { logServers }: Cluster,
  point: NativePoint,
  isRestoring: boolean,
): Promise<Pick<PointState, 'strangers' | 'activeOn'>> {
  const wanted = new Set(point.logs.map(({ logId }) => logId));
  const activeOn = new Map<LogletId, Set<ServerId>>();
  const strangers = await Promise.all(
    [...logServers.values()].map(async (server) => {
      const { serverId } = server;
      const logs = new Set<LogId>();
      try {
        for await (const item of server.inventory()) {
          if (item.item !== 'loglet') continue;
          const { descriptor, activatedAt, sealed } = item.state;
          const { logId, logletId } = descriptor;
          // With --append-first, the second loglet is provisioned before the register is written.
          const isUnopened =
            activatedAt === undefined &&
            descriptor.index === 1 &&
            descriptor.lineage.every((first) => isRestoredFrom(point.id, logId, first.logletId));
          const isOfRestore =
            isRestoredFrom(point.id, logId, logletId) || (isRestoring && (descriptor.restored || isUnopened));
          if (wanted.has(logId) && !isOfRestore) logs.add(logId);
          if (activatedAt === undefined || sealed) continue;
          activeOn.set(logletId, (activeOn.get(logletId) ?? new Set()).add(serverId));
        }
      } catch (error) {
        if (!isPortError(error)) throw error;
      }
      return [...logs].map((logId) => ({ serverId, logId }));
    }),
  );
  return { strangers: strangers.flat(), activeOn };
}

export function mapLimit<T, R>(all: readonly T[], work: (one: T) => Promise<R>): Promise<R[]> {
  return TaskPool.each(all, CONCURRENCY, work);
}

export interface VerifiedPoint extends Pick<PointRef, 'id' | 'name' | 'at'> {
  /** The number of bytes that were read and checked against their digests. */
  readonly bytes: number;
  /** Empty if the point could be restored now. */
  readonly problems: readonly string[];
}

/**
 * Reads every byte that a point needs. Objects that two points share are read once for each point. `damage`
 * collects the problem of each damaged object, by key.
 */
export async function verifyPoint(
  points: RestorePoints,
  ref: PointRef,
  reporter: Reporter,
  damage: Map<string, string> = new Map(),
): Promise<VerifiedPoint> {
  const { id, name, at } = ref;
  const stage = reporter.stage(`reading restore point ${name ?? id}`);
  const item = await points.read(ref);
  const found = await verifyItem(points, item, damage);
  stage.done(`${found.bytes} bytes`);
  return { id, at, ...(name !== undefined && { name }), ...found };
}

async function verifyItem(
  { repository }: RestorePoints,
  item: PointItem,
  damage: Map<string, string>,
): Promise<Pick<VerifiedPoint, 'bytes' | 'problems'>> {
  if ('problem' in item) return { bytes: 0, problems: [item.problem] };
  const { point } = item;
  if (point.engine !== 'native') return { bytes: 0, problems: ['It belongs to a Restate cluster.'] };
  const archive = await viewForRestore({ repository, clusterId: point.cluster.id });
  const restorable = await withReplacements(archive.repository, point, 'point');
  const logs = await mapLimit(restorable.logs, (log) => verifyLog(archive, log, damage));
  return {
    bytes: logs.reduce((sum, { bytes }) => sum + bytes, 0),
    problems: logs.flatMap(({ problems }) => problems),
  };
}

export async function verifyLog(
  archive: LogArchive,
  log: NativePoint['logs'][number],
  damage: Map<string, string>,
) {
  const { problems } = await heldLog(archive, log);
  let bytes = 0;
  if (problems.length > 0) return { bytes, problems };
  const damaged: string[] = [];
  for (const { logletId, from, to, manifest } of log.segments) {
    const { objects } = await archive.manifest(manifest.key, manifest.digest);
    for (const object of coverageOf(objects, { from, to }).used) {
      try {
        await archive.verifyObject(log.logId, logletId, object);
        bytes += object.sizeBytes;
      } catch (error) {
        if (!isPortError(error, 'corrupt', 'notFound')) throw error;
        if (error.failure === 'corrupt')
          damage.set(objectKey(archive.clusterId, log.logId, logletId, object), error.detail);
        if (await archive.isRecoverable(log.logId, logletId, object)) bytes += object.sizeBytes;
        else damaged.push(`Positions ${object.from} to ${object.to} of log ${log.logId}: ${error.message}.`);
      }
    }
  }
  return { bytes, problems: damaged };
}
