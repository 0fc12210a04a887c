import { ignoreDrError, ignorePortError } from '../../core/errors.ts';
import type { Finding } from '../../core/findings/finding.ts';
import {
  findLossWithNewLogs,
  listRestoredPoints,
  listUnheardIfLost,
  reportLossWithNewLogs,
  reportPredecessor,
  reportTotalLoss,
} from '../../core/findings/native/checks/clusterLost.ts';
import { reportReplacement } from '../../core/findings/native/checks/restores.ts';
import type { ClusterState } from '../../core/findings/native/clusterState.ts';
import type { ClusterId, LogId } from '../../core/ids.ts';
import { momentText } from '../../core/text.ts';
import { readOrigin } from '../../repository/native/origins.ts';
import { findReplacement } from '../../repository/native/succession.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import type { Cluster } from '../native/cluster.ts';
import { AmbiguousHistory } from '../native/load/chooseHistory.ts';
import { previewLatest } from '../native/load/choosePoint.ts';
import type { StoredCut } from '../native/load/cuts.ts';
import { findNewestCut } from '../native/load/cuts.ts';
import { newestPoint } from './backups.ts';

/** Advises the restore of a cluster whose MetaStore and servers are empty. Throws `PortError`. */
export async function assessRestore(
  { archive, clusterId, name }: Cluster,
  state: ClusterState,
): Promise<Finding[]> {
  const { observation, logs } = state;
  const unheard = listUnheardIfLost(state);
  const isLost = unheard !== undefined && logs.length > 0;
  if (archive === undefined) return [];
  const points = new RestorePoints(archive.repository);
  if (!isLost && !(observation.registerReadable && logs.length === 0))
    return await assessNewLogs(points, clusterId, state);
  const latest = await ignoreDrError(() => previewLatest(points, { clusterId, name, isLost }));
  if (isLost || (unheard !== undefined && latest?.cut.cluster.id === clusterId)) {
    const cut =
      latest?.objection?.code === 'E_NOT_RESTORABLE' && latest.cut.cluster.id !== clusterId
        ? undefined
        : latest?.cut;
    const { restorePoint } = await newestPoint(archive.repository, clusterId, 0);
    // A damaged point covers no entries, but the operator may still choose an earlier one.
    const isDamaged = restorePoint?.id === cut?.id && Boolean(restorePoint?.problems?.length);
    const ends = new Map(isDamaged ? [] : cut?.logs.map(({ logId, end }) => [logId, end]));
    const later = (observation.backedUp ?? []).filter(({ logId, to }) => to > (ends.get(logId) ?? 0n));
    return reportTotalLoss({
      unheard,
      choices: latest?.objection instanceof AmbiguousHistory ? latest.objection.histories : [],
      newest: cut
        ? describeCut(cut)
        : restorePoint && `restore point ${restorePoint.name ?? restorePoint.id}`,
      later: [...new Set(later.map(({ logId }) => logId))],
    });
  }
  if (latest?.cut.cluster.name !== name) return [];
  const { cut, objection } = latest;
  return [reportPredecessor({ newest: describeCut(cut), wanted: cut.moment ? 'latest' : cut.id, objection })];
}

async function assessNewLogs(
  points: RestorePoints,
  clusterId: ClusterId,
  state: ClusterState,
): Promise<Finding[]> {
  const withEntries = new Set(state.observation.backedUp?.map(({ logId }) => logId));
  // A first judgement without the newest cut spares a healthy cluster the requests.
  const suspected = findLossWithNewLogs(state);
  if (suspected === undefined) return [];
  const cut = await ignoreDrError(() => findNewestCut(points, clusterId));
  const backedUp =
    cut?.logs.map(({ logId }) => logId) ?? suspected.lost.filter((logId) => withEntries.has(logId));
  const loss = findLossWithNewLogs(state, new Set(backedUp));
  return loss === undefined ? [] : [reportLossWithNewLogs(loss, cut && describeCut(cut))];
}

/** Reports that a restore has replaced a cluster that still has its logs. Throws `PortError`. */
export async function assessReplacement(
  { archive }: Cluster,
  { observation }: ClusterState,
): Promise<Finding[]> {
  const replacement =
    archive && observation.registers.length > 0 ? await findReplacement(archive) : undefined;
  return replacement ? [reportReplacement(replacement)] : [];
}

function describeCut({ id, name, at, moment }: StoredCut): string {
  return `${moment ? 'an archived moment' : `restore point ${name ?? id}`} of ${momentText(at)}`;
}

/**
 * Returns the logs of each cut from which a loglet was restored. A cut is left out if the repository fails or
 * has lost it, which is reported as a separate finding.
 */
export async function readRestoredLogs(
  { archive, clusterId }: Cluster,
  state: ClusterState,
): Promise<Map<string, LogId[]>> {
  const logs = new Map<string, LogId[]>();
  if (archive === undefined) return logs;
  const points = new RestorePoints(archive.repository);
  for (const id of listRestoredPoints(state)) {
    const found = await ignorePortError(async () => {
      const ref = (await points.list()).find((one) => one.id === id);
      const item = ref && (await points.read(ref));
      if (item !== undefined) return 'point' in item ? item.point : undefined;
      const origin = await readOrigin(archive.repository, clusterId);
      return origin?.point.id === id ? origin : undefined;
    });
    if (found !== undefined)
      logs.set(
        id,
        found.logs.map(({ logId }) => logId),
      );
  }
  return logs;
}
