import { omitUndefined } from '../../core/compare.ts';
import type { Location } from '../../core/durability.ts';
import { attempt, DrError, isPortError, NoChange, refusal } from '../../core/errors.ts';
import type { ClusterId, LogId, Position, ServerId } from '../../core/ids.ts';
import type { Chain } from '../../core/native/chain.ts';
import type { EnsembleMember } from '../../core/native/ensemble.ts';
import { refuseIfRestoring } from '../../core/native/restoreStatus.ts';
import { askAll } from '../../log/askAll.ts';
import { ChainView, metaStoreFailed } from '../../log/client/chainView.ts';
import { DEFAULT_PATIENCE, type LogContext, type LogletPolicy } from '../../log/client/context.ts';
import { assertOurs, type CreateLogRequest } from '../../log/client/createLog.ts';
import type { ExportRecords } from '../../log/exportRecords.ts';
import type { LogServer } from '../../log/logServer.ts';
import type { ChainCache, MetaStore } from '../../log/metaStore.ts';
import { readRestoreStatus } from '../../log/restoreState.ts';
import type { LogArchive } from '../../repository/native/data/logArchive.ts';
import type { Snapshots } from '../../repository/native/snapshots/snapshots.ts';
import type { Budget } from '../../system/budget.ts';
import type { Clock, Random, Reporter } from '../../system/ports.ts';
import { eachLog } from './manyLogs.ts';

/** The ensemble for ZooKeeper loglets. */
export interface Ensemble {
  readonly serverId: ServerId;
  readonly url: string;
  /** Asks each configured member whether it serves clients. */
  members(): Promise<readonly EnsembleMember[]>;
}

/** A cluster as the operations see it. */
export interface Cluster {
  readonly clusterId: ClusterId;
  readonly name: string;
  /** Every store of the cluster: the LogServers, and the ensemble if there is one. */
  readonly logServers: ReadonlyMap<ServerId, LogServer>;
  readonly ensemble?: Ensemble;
  readonly locations: ReadonlyMap<ServerId, Location>;
  readonly metaStore: MetaStore;
  readonly snapshots?: Snapshots;
  /** The entries of logs, in the same repository. */
  readonly archive?: LogArchive;
  /**
   * The chains of this cluster that this machine last read from the registers. Absent if there is no cache.
   */
  readonly chainCache?: ChainCache;
  readonly exports?: ExportRecords;
  /** The policy for new loglets, unless the operator overrides it. */
  readonly policy: LogletPolicy;
  readonly budget: Budget;
  readonly clock: Clock;
  readonly random: Random;
  readonly reporter: Reporter;
}

/** A cluster with a repository, as `requireRepository` returns it. */
export interface BackedUpCluster extends Cluster {
  readonly snapshots: Snapshots;
  readonly archive: LogArchive;
}

/** The parts of a cluster that the client of a log uses. */
export function clientPorts(
  cluster: Cluster,
): Omit<LogContext, 'logId' | 'patience' | 'view' | 'knownActive'> {
  const { metaStore, logServers, snapshots, archive, clock, random, reporter, policy } = cluster;
  return { metaStore, logServers, clock, random, reporter, policy, ...omitUndefined({ snapshots, archive }) };
}

/**
 * The context for a log's client inside an operation. Chains are cached only if they come from the cluster's
 * own MetaStore.
 */
export function logContext(
  cluster: Cluster,
  logId: LogId,
  metaStore: MetaStore = cluster.metaStore,
): LogContext {
  const cache = metaStore === cluster.metaStore ? cluster.chainCache : undefined;
  return {
    ...clientPorts(cluster),
    logId,
    metaStore,
    patience: DEFAULT_PATIENCE,
    view: new ChainView({ logId, metaStore, cache, reporter: cluster.reporter }),
    knownActive: new Set(),
  };
}

const NOT_INTERRUPTED = new NoChange('Nothing was changed, and no append was interrupted.');

/** The chains of all registers, or of one log alone. */
export async function readRegisters(
  metaStore: Pick<MetaStore, 'list' | 'get'>,
  only?: LogId,
): Promise<Chain[]> {
  const logs = only === undefined ? await metaStore.list() : [only];
  const chains = await eachLog(logs, (logId) => metaStore.get(logId));
  return chains.filter((chain) => chain !== undefined);
}

/**
 * The request for creating a log. It takes the retired stores from any one register, because `retire` writes
 * them to all.
 */
export async function newLogIn({ clusterId, metaStore }: Cluster): Promise<CreateLogRequest> {
  try {
    const [any] = await metaStore.list();
    const { retired = [] } = (any !== undefined && (await metaStore.get(any))) || {};
    return { clusterId, retired };
  } catch (error) {
    if (!isPortError(error)) throw error;
    return { clusterId };
  }
}

/**
 * Returns the register's chain. If the register is empty, the error distinguishes an unknown log from a lost
 * register: a server that holds loglets of the log proves that it had one.
 */
export async function requireRegister(cluster: Cluster, logId: LogId): Promise<Chain> {
  const chain = await attempt(() => cluster.metaStore.get(logId), 'unavailable', 'outcomeUnknown');
  if (isPortError(chain)) throw metaStoreFailed(chain, NOT_INTERRUPTED);
  if (chain !== undefined) return chain;
  refuseIfRestoring(await readRestoreStatus(cluster));
  const holders = await findHolders(cluster, logId);
  if (holders.length === 0)
    throw refusal('E_UNKNOWN_LOG', {
      message: `Log ${logId} does not exist in the MetaStore or on any reachable server.`,
    });
  throw new DrError('E_METASTORE_LOST', {
    message: `The register of log ${logId} is empty, but its loglets exist on ${holders.join(', ')}.`,
    effect: NOT_INTERRUPTED,
    context: { logId },
  });
}

async function findHolders(cluster: Cluster, logId: LogId): Promise<string[]> {
  const replies = await askAll(cluster.logServers, cluster.logServers.keys(), async (server) => {
    let loglets = 0;
    for await (const item of server.inventory({ logId })) {
      if (item.item === 'server') assertOurs(cluster, item.status);
      if (item.item === 'loglet') loglets += 1;
    }
    return { ok: true, value: loglets };
  });
  return replies.flatMap((reply) => (reply.kind === 'yes' && reply.value > 0 ? [reply.serverId] : []));
}

/** The archive that a plan needs. The plan may have been made with another configuration. */
export function requireArchive({ archive }: Cluster): LogArchive {
  if (archive === undefined) throw refusal('E_CONFIG', { message: 'No repository is configured.' });
  return archive;
}

/** The archive may be another view than `cluster.archive`, such as one that hides damaged objects. */
export interface DataBackup {
  readonly cluster: Cluster;
  readonly archive: LogArchive;
  /** Uploads only missing entries, instead of also rewriting small objects as larger ones. */
  readonly skipsMerging?: boolean;
  /** The positions at which the backups of these logs stop. */
  readonly ends?: ReadonlyMap<LogId, Position>;
  /** The objects that this backup has already uploaded again, because they were lost or damaged. */
  readonly replaced?: readonly { readonly logId: LogId; readonly sizeBytes: number }[];
}
