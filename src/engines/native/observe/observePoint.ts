import { largest, sumBy } from '../../../core/compare.ts';
import { isPortError } from '../../../core/errors.ts';
import type { LogId, LogletId, Position, ServerId } from '../../../core/ids.ts';
import type { Chain } from '../../../core/native/chain.ts';
import { isRestoredFrom } from '../../../core/native/restorePoint.ts';
import { plural } from '../../../core/text.ts';
import type { LiveServers } from '../../../log/client/reconfigure/provision.ts';
import { probeServers } from '../../../log/client/reconfigure/provision.ts';
import type { LogOfCut, NativeCut } from '../../../repository/native/resolve/needs.ts';
import { listNeeds } from '../../../repository/native/resolve/needs.ts';
import { describeHole } from '../../../repository/native/resolve/resolution.ts';
import type { Resolver } from '../../../repository/native/resolve/resolver.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { eachLog } from '../manyLogs.ts';

/** One log of a point, as the repository holds it. */
export interface HeldLog {
  readonly log: LogOfCut;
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
  readonly point: NativeCut;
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

/** The limit of `mapLimit`, which serves for the segments or pages of one log. */
const CONCURRENCY = 8;

/**
 * Lists the objects and reads every manifest. The objects' bytes are checked later, when they are used.
 * Changes nothing.
 */
export async function observePoint(
  cluster: Cluster,
  { point, resolver }: { readonly point: NativeCut; readonly resolver: Resolver },
  { isRestoring = false } = {},
): Promise<PointState> {
  const { archive } = resolver;
  const { repository } = archive;
  const stage = cluster.reporter.stage('inspecting the repository');
  const [logs, knownLogs] = await Promise.all([
    eachLog(point.logs, (log) => heldLog(resolver, log)),
    toArray(loggedIds(archive)),
  ]);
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
  return new Map(await eachLog(await metaStore.list(), async (id) => [id, await metaStore.get(id)] as const));
}

/** Resolves one log without reading its objects. */
export async function heldLog(resolver: Resolver, log: LogOfCut): Promise<HeldLog> {
  const { logId, segments, end } = log;
  const resolved = await mapLimit(listNeeds(log), (need) => resolver.resolve(need));
  const pieces = resolved.flatMap((one) => one.pieces);
  const problems = resolved.flatMap(({ holes }) => holes.map((hole) => describeHole(logId, hole)));
  const [objects, bytes] = [pieces.length, sumBy(pieces, ({ object }) => object.sizeBytes)];

  const ends = new Map(segments.map(({ logletId, to }) => [logletId, to]));
  let [heldTo, isOverlapped] = [end, false];
  for await (const named of resolver.archive.names(logId)) {
    if (named.kind !== 'object') continue;
    heldTo = largest(heldTo, named.object.to);
    isOverlapped ||= named.object.to > (ends.get(named.logletId) ?? log.from);
  }
  return { log, objects, bytes, problems, heldTo, isOverlapped };
}

/**
 * If servers hold a log that has no register, the register was lost. A restore must not create a second log
 * with that name. During a restore, the loglets of an abandoned one do not count.
 */
async function heldOn(
  { logServers }: Cluster,
  point: NativeCut,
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
