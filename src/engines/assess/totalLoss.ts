import { ignoreDrError, ignorePortError } from '../../core/errors.ts';
import type { Finding } from '../../core/findings/finding.ts';
import {
  findLossWithNewLogs,
  listUnheardIfLost,
  reportLossWithNewLogs,
  reportLostWithSameName,
  reportPredecessor,
  reportTotalLoss,
} from '../../core/findings/native/checks/clusterLost.ts';
import { DEMOTED, reportReplacement } from '../../core/findings/native/checks/restores.ts';
import type { ClusterState } from '../../core/findings/native/clusterState.ts';
import type { ClusterId } from '../../core/ids.ts';
import { formatTime } from '../../core/moment.ts';
import type { Restore } from '../../core/native/lineage/lineage.ts';
import { isReplacing } from '../../core/native/lineage/lineage.ts';
import type { RestoreState } from '../../core/native/restoreState.ts';
import { logsText } from '../../core/text.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { readOrigins } from '../../repository/native/lineage/graph.ts';
import { isDemoted, listRecords, type Origin } from '../../repository/native/lineage/origins.ts';
import { findReplacement } from '../../repository/native/lineage/restores.ts';
import type { ArchiveLocation } from '../../repository/native/moments/periods.ts';
import { listHolesOfCut, toNativeCut } from '../../repository/native/resolve/open.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import { unlessSigned } from '../../repository/signed/keyless.ts';
import { AmbiguousHistory } from '../common/ambiguousHistory.ts';
import type { Cluster } from '../native/cluster.ts';
import type { Preview } from '../native/restore/choosePoint.ts';
import { previewLatest } from '../native/restore/choosePoint.ts';
import type { StoredCut } from '../native/restore/cuts.ts';
import { findExactCut, findNewestCut } from '../native/restore/cuts.ts';
import { ClusterHistories } from '../native/restore/lineage/clusterHistories.ts';
import { describeLostWithSameName } from '../native/restore/lineage/sameName.ts';
import { newestPoint } from './backups.ts';

/** Advises the restore of a cluster whose MetaStore and servers are empty. Throws `PortError`. */
export async function assessRestore(cluster: Cluster, state: ClusterState): Promise<Finding[]> {
  const { archive, clusterId, name } = cluster;
  const { observation, logs } = state;
  const unheard = listUnheardIfLost(state);
  const isLost = unheard !== undefined && logs.length > 0;
  if (archive === undefined) return [];
  const points = new RestorePoints(archive.repository);
  if (!isLost && !(observation.registerReadable && logs.length === 0))
    return await assessNewLogs(points, { clusterId, name }, state);
  const latest = await ignoreDrError(() => previewLatest(points, { clusterId, name, isLost }));
  // A follower may have made a restore point before the first log was created.
  if (
    !isLost &&
    latest?.cut.cluster.id === clusterId &&
    latest.cut.logs.length === 0 &&
    observation.backedUp === undefined
  )
    return [];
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
      newer: latest?.newer,
      doubts: latest?.doubts ?? [],
      choices: latest?.objection instanceof AmbiguousHistory ? latest.objection.histories : [],
      newest:
        latest && cut
          ? describeLatest(latest)
          : restorePoint && `restore point ${restorePoint.name ?? restorePoint.id}`,
      later: isOwnHistory(latest, clusterId) ? [...new Set(later.map(({ logId }) => logId))] : [],
    });
  }
  // The newest cut may be damaged or belong to a copy, and neither shows that no cluster was lost.
  if (latest?.cut.cluster.name !== name)
    return reportLostWithSameName(await describeLostWithSameName(cluster));
  const { cut, objection } = latest;
  return [
    reportPredecessor({ newest: describeLatest(latest), wanted: cut.moment ? 'latest' : cut.id, objection }),
  ];
}

/** While several histories compete, the newest cut may be that of a rehearsal. */
function describeLatest({ cut, offered }: Preview): string {
  return offered.length > 1 ? 'a backup with more than one history' : describeCut(cut);
}

/** `restore-in-place` reads only the configured cluster's backups, which are outdated if it was replaced. */
function isOwnHistory(latest: Preview | undefined, clusterId: ClusterId): boolean {
  return latest?.offered.every((id) => id === clusterId) ?? true;
}

async function assessNewLogs(
  points: RestorePoints,
  { clusterId, name }: Pick<Cluster, 'clusterId' | 'name'>,
  state: ClusterState,
): Promise<Finding[]> {
  const withEntries = new Set(state.observation.backedUp?.map(({ logId }) => logId));
  // A first judgement without the newest cut spares a healthy cluster the requests.
  const suspected = findLossWithNewLogs(state);
  if (suspected === undefined) return [];
  const latest = await ignoreDrError(() => previewLatest(points, { clusterId, name, isLost: true }));
  // A restored cluster that was lost before its first moment returns to the cut from which it was restored.
  const cut = (await ignoreDrError(() => findNewestCut(points, clusterId))) ?? latest?.cut;
  const backedUp =
    cut?.logs.map(({ logId }) => logId) ?? suspected.lost.filter((logId) => withEntries.has(logId));
  const loss = findLossWithNewLogs(state, new Set(backedUp));
  if (loss === undefined) return [];
  if (latest === undefined || (isOwnHistory(latest, clusterId) && cut?.cluster.id === clusterId))
    return [reportLossWithNewLogs(loss, cut && describeCut(cut))];
  const obstacle = isOwnHistory(latest, clusterId) ? 'backups of the source' : 'outdated id';
  return [reportLossWithNewLogs({ ...loss, obstacle }, describeLatest(latest))];
}

/**
 * Reports that a cluster which still has its logs was replaced, or demoted to a copy. `isThorough` includes the restores of
 * earlier releases, at the cost of requests for every cluster in the repository. Throws `PortError`.
 */
export async function assessReplacement(
  { archive }: Cluster,
  { observation }: ClusterState,
  { restore, isThorough }: { readonly restore: RestoreState | undefined; readonly isThorough: boolean },
): Promise<Finding[]> {
  if (archive === undefined || observation.registers.length === 0) return [];
  const replacement = (await findReplacement(archive)) ?? (isThorough && (await inferReplacement(archive)));
  if (replacement) return [reportReplacement(replacement)];
  if (!isThorough || !restore?.replaces.length) return [];
  return isDemoted(await unlessSigned(listRecords(archive.repository, archive.clusterId))) ? [DEMOTED] : [];
}

/**
 * Derives a replacement from the clusters' backups, as a restore does. Releases up to 0.6.0 did not record
 * replacements, and the record of a restore's end may be lost.
 */
async function inferReplacement({ repository, clusterId }: ArchiveLocation): Promise<Restore | undefined> {
  const mayReplace = ({ intent, source, formerId }: Origin): boolean =>
    intent === undefined ? [source, formerId].includes(clusterId) : isReplacing(intent, clusterId);
  if (!(await readOrigins(repository)).some(mayReplace)) return undefined;
  const { lineage } = await ClusterHistories.read(repository);
  return lineage.listDirectReplacements(clusterId).at(-1);
}

/** Until a restored cluster has backups of its own, a total loss returns it to the restored moment, if that is intact. */
export async function findRestoredCut(
  { archive }: Cluster,
  restore: RestoreState | undefined,
): Promise<StoredCut | undefined> {
  if (archive === undefined || restore?.stage !== 'finished') return undefined;
  const points = new RestorePoints(archive.repository);
  return await ignorePortError(async () => {
    const cut = await findExactCut(points, restore.source, restore.point);
    if (cut === undefined) return undefined;
    const intact = await withoutKnownDamage(archive.repository, restore.source);
    const whole = cut.moment === undefined ? cut : toNativeCut(restore.source, cut.moment);
    return (await listHolesOfCut(intact, whole)).length === 0 ? cut : undefined;
  });
}

function describeCut({ id, name, at, moment }: StoredCut): string {
  if (moment?.incomplete)
    return `an archived moment of ${formatTime(at)} that is incomplete in ${logsText(moment.incomplete)}`;
  return `${moment ? 'an archived moment' : `restore point ${name ?? id}`} of ${formatTime(at)}`;
}
