import { omitUndefined } from '../../../../core/compare.ts';
import { refusal } from '../../../../core/errors.ts';
import type { LogId } from '../../../../core/ids.ts';
import { formatTime } from '../../../../core/moment.ts';
import type { Chain } from '../../../../core/native/chain.ts';
import { lastSegment } from '../../../../core/native/chain.ts';
import { isRestoredFrom, nameRenamed } from '../../../../core/native/restorePoint.ts';
import { refuseIfRestoring } from '../../../../core/native/restoreStatus.ts';
import { logsText } from '../../../../core/text.ts';
import type { BackedUpCluster } from '../../../../engines/native/cluster.ts';
import { heldLog } from '../../../../engines/native/observe/observePoint.ts';
import { findOwnPast } from '../../../../engines/native/restore/choosePoint.ts';
import { observeTiming } from '../../../../engines/native/restore/cuts.ts';
import { findPlacementProblems } from '../../../../engines/native/restore/placeRestored.ts';
import { findPointDamage } from '../../../../engines/native/restore/pointDamage.ts';
import { agreed, askAll, valuesIn } from '../../../../log/askAll.ts';
import { showsActive } from '../../../../log/client/finality.ts';
import { probeServers } from '../../../../log/client/reconfigure/provision.ts';
import { storesOf } from '../../../../log/loglets/kinds.ts';
import type { InventoryItem } from '../../../../log/logServer.ts';
import { readRestoreStatus } from '../../../../log/restoreState.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import { toArray } from '../../../../system/concurrency.ts';
import type { PointRequest } from '../point/observe.ts';
import type { PastObservation } from './draft.ts';

export interface PastRequest extends Pick<PointRequest, 'wanted' | 'from'> {
  readonly source: LogId;
  /** The name of the new log. */
  readonly logId: LogId;
}

/** Selects the moment, and reads every entry that the log had then. Changes nothing. */
export async function observePast(cluster: BackedUpCluster, request: PastRequest): Promise<PastObservation> {
  const { source, logId, wanted } = request;
  const { clusterId, name } = cluster;
  refuseIfRestoring(await readRestoreStatus(cluster));
  const points = new RestorePoints(withSharedBatches(cluster.archive.repository));
  // The trouble of another log does not matter to this one.
  const hasWholeSource = (logIds: readonly LogId[]): boolean => !logIds.includes(source);
  const chosen = await findOwnPast(cluster, points, wanted, {
    from: request.from,
    takesIncomplete: hasWholeSource,
  });
  const { point, repository, isArchived, doubts, incomplete = [] } = chosen;
  const log = point.logs.find((one) => one.logId === source);
  if (log === undefined)
    throw refusal('E_UNKNOWN_LOG', {
      message: [
        `Cluster ${point.cluster.name} had no log ${source} at ${formatTime(point.at)}.`,
        ...doubts,
      ].join(' '),
      hint: `It had ${logsText(point.logs.map((one) => one.logId))}. Choose one of them, or a later time.`,
    });

  const chain = await cluster.metaStore.get(logId);
  const first = chain?.segments[0];
  const isInstalled =
    first !== undefined && isRestoredFrom(point.id, nameRenamed(source, logId), first.logletId);
  const state =
    chain === undefined || !isInstalled
      ? 'to restore'
      : (await isOpen(cluster, chain))
        ? 'there'
        : 'to go on';
  const live = await probeServers(cluster, clusterId);
  const obstacles = isInstalled
    ? []
    : [...(await findNameProblems(cluster, logId)), ...findPlacementProblems(cluster, logId, live)];
  const toRead = {
    point: { ...point, logs: isInstalled || obstacles.length > 0 ? [] : [log] },
    registers: new Map(),
    resolver: chosen.resolver,
  };
  const unreadable = (await findPointDamage(toRead, cluster.reporter)).unreadable.get(source);
  const { objects, bytes } = await heldLog(chosen.resolver, log);
  return {
    cluster: { id: clusterId, name },
    repository: { url: repository.url, isSigned: repository.signed !== undefined },
    point,
    isArchived,
    incomplete: hasWholeSource(incomplete) ? undefined : [source],
    doubts,
    timing: await observeTiming(points, point, wanted),
    source: {
      logId: source,
      from: log.from,
      end: log.end,
      objects,
      bytes,
      state,
      ...omitUndefined({ gaps: log.gaps, unreadable }),
    },
    logId,
    obstacles,
  };
}

async function isOpen({ logServers }: BackedUpCluster, chain: Chain): Promise<boolean> {
  const last = lastSegment(chain);
  return last.index > 0 && showsActive(last, (await storesOf(last, logServers).states()).copies);
}

/** The new name must be as unused as that of a log that is created, except for the loglets of an earlier attempt. */
export async function findNameProblems(cluster: BackedUpCluster, logId: LogId): Promise<string[]> {
  const taken = (reason: string): string[] => [
    `The name ${logId} is taken: ${reason}. Give --as a name that no log has had.`,
  ];
  if ((await cluster.metaStore.get(logId)) !== undefined) return taken('that log exists');
  if (await cluster.snapshots.knows(logId)) return taken('the repository has a backup of that log');
  const replies = await askAll(cluster.logServers, cluster.logServers.keys(), async (server) => {
    const items = await toArray(server.inventory({ logId }));
    const isTrace = (item: InventoryItem): boolean =>
      item.item === 'log' ||
      item.item === 'damaged' ||
      (item.item === 'loglet' && item.state.descriptor.restored === undefined);
    const holders = items.flatMap((item) => (item.item === 'loglet' ? item.state.descriptor.nodeset : []));
    return { ok: true, value: { hasTrace: items.some(isTrace), holders } };
  });
  const answers = valuesIn(replies);
  if (answers.some(({ hasTrace }) => hasTrace)) return taken('a server has a record of that log');
  const reachable = agreed(replies);
  const away = answers.flatMap(({ holders }) => holders).find(({ serverId }) => !reachable.has(serverId));
  return away ? taken(`an earlier attempt has left entries on ${away.serverId}, which is unreachable`) : [];
}
