import { refusal } from '../../../core/errors.ts';
import type { ServerAnswer } from '../../../core/evidence.ts';
import type { ClusterId, ServerId, StoreId } from '../../../core/ids.ts';
import { FIRST_GENERATION } from '../../../core/native/generation.ts';
import { isReplacing } from '../../../core/native/lineage/lineage.ts';
import { isEnsemble } from '../../../core/native/logletKinds.ts';
import type { ServerStatus } from '../../../core/native/logletState.ts';
import type { RestoreStatus } from '../../../core/native/restoreStatus.ts';
import { askAll, askStatus, describeReplies, valuesIn } from '../../../log/askAll.ts';
import type { LogServer } from '../../../log/logServer.ts';
import { readOrigins } from '../../../repository/native/lineage/graph.ts';
import { readOrigin } from '../../../repository/native/lineage/origins.ts';
import { listPeriods } from '../../../repository/native/moments/periods.ts';
import { loggedIds } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import { viewUntrusted } from '../../../repository/signed/untrusted.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { Cluster } from '../cluster.ts';
import { hasFormerId } from '../observe/formerStores.ts';
import { readInventory } from '../observe/inventories.ts';

/** How a restore turns empty servers into the cluster that it fills (protocol §10). */

export interface EmptyServers {
  /** The configured id belongs to a cluster that has had logs, so the restored cluster needs another. */
  readonly isLost: boolean;
  /** The stores that the restore must admit. */
  readonly joining: readonly ServerStatus[];
  readonly unreachable: readonly ServerId[];
}

const IN_USE: EmptyServers = { isLost: false, joining: [], unreachable: [] };

/** Finds no stores unless the MetaStore and every reachable server are unused. Changes nothing. */
export async function observeEmptyServers(
  cluster: Cluster,
  repository: Repository,
  { kind }: RestoreStatus,
): Promise<EmptyServers> {
  const { clusterId, logServers, metaStore } = cluster;
  if ((await metaStore.list()).length > 0) return IN_USE;
  const stores: ServerStatus[] = [];
  for (const reply of await askStatus(logServers)) {
    if (reply.kind !== 'yes' || reply.value.serverId !== reply.serverId || reply.value.retired) continue;
    if (reply.value.clusterId === clusterId || (await hasFormerId(cluster, reply.value)))
      stores.push(reply.value);
  }
  const isRestoring = kind === 'copying' || kind === 'opening';
  if (!isRestoring && stores.some(({ pledged }) => pledged > 0)) return IN_USE;
  const inventories = await Promise.all(
    stores.map(async ({ serverId, clusterId: id, generation }) => {
      const server = generation && logServers.get(serverId);
      return server && (await readInventory(id, () => server.inventory()));
    }),
  );
  if (inventories.some((inventory) => inventory !== undefined && !isUntrimmed(inventory))) return IN_USE;
  const unreachable = [...logServers.keys()].filter((id) => stores.every(({ serverId }) => serverId !== id));
  const unadmitted = stores.filter((one) => one.clusterId !== clusterId || one.generation === undefined);
  if (isRestoring) return { isLost: false, joining: unadmitted, unreachable };
  // A restored cluster may have been used and lost again before its first backup.
  const isLost =
    (await hasBackups(repository, clusterId)) ||
    (await hasUntrustedBackups(repository, clusterId)) ||
    (await isEarlierCluster(repository, clusterId)) ||
    (unadmitted.length === stores.length && (await readOrigin(repository, clusterId)) !== undefined);
  if (isLost) return { isLost, joining: stores, unreachable };
  // An unreachable server of a cluster that keeps its id could know a later generation.
  const isNew =
    unreachable.length === 0 &&
    stores.every((one) => unadmitted.includes(one) || one.generation?.number === FIRST_GENERATION.number);
  return { isLost, joining: isNew ? unadmitted : [], unreachable };
}

/** A spare server of the lost cluster knows its trim points, which would hide restored entries. */
function isUntrimmed(answer: ServerAnswer): boolean {
  return answer.kind === 'answered' && answer.trims.every(({ trimPoint }) => trimPoint === 0n);
}

async function hasBackups(repository: Repository, clusterId: ClusterId): Promise<boolean> {
  for await (const _ of loggedIds({ repository, clusterId })) return true;
  if ((await new RestorePoints(repository).list(clusterId)).length > 0) return true;
  return (await listPeriods({ repository, clusterId })).some(({ rank: [generations] }) => generations > 0n);
}

/** With a key from before a rotation, a lost cluster would otherwise look like a new one. */
async function hasUntrustedBackups(repository: Repository, clusterId: ClusterId): Promise<boolean> {
  const untrusted = viewUntrusted(repository);
  return untrusted !== undefined && (await hasBackups(untrusted, clusterId));
}

/** The records of later restores still name a cluster whose own backups were deleted. */
async function isEarlierCluster(repository: Repository, clusterId: ClusterId): Promise<boolean> {
  return (await readOrigins(repository)).some(
    ({ source, intent }) => source === clusterId || (intent !== undefined && isReplacing(intent, clusterId)),
  );
}

/** Admits the stores to the cluster, and gives them its id. Idempotent. */
export async function admitStores(
  { clusterId, logServers }: Cluster,
  stores: readonly { readonly server: ServerId; readonly storeId: StoreId }[],
): Promise<void> {
  await TaskPool.each(stores, stores.length, async ({ server: id, storeId }) => {
    const replies = await askAll(logServers, [id], async (server) =>
      server.admit(FIRST_GENERATION, (await findMovedStore(server, clusterId)) ?? storeId, clusterId),
    );
    if (valuesIn(replies).length > 0) return;
    throw refusal(replies[0]?.kind === 'no' ? 'E_PLAN_OUT_OF_DATE' : 'E_UNREACHABLE', {
      message: `${id} was not admitted: ${describeReplies(replies)}.`,
    });
  });
}

/** The default path of an ensemble contains the cluster's id, so a new id leads to another, empty store than the planned one. */
async function findMovedStore(server: LogServer, clusterId: ClusterId): Promise<StoreId | undefined> {
  const status = await server.status();
  return isEnsemble(status) && status.clusterId === clusterId && status.pledged === 0
    ? status.storeId
    : undefined;
}
