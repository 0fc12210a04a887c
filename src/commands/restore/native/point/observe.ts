import { omitUndefined, sumBy } from '../../../../core/compare.ts';
import type { AcceptedLoss } from '../../../../core/consent.ts';
import { refusal } from '../../../../core/errors.ts';
import { formatTime } from '../../../../core/moment.ts';
import type { Destination } from '../../../../core/native/lineage/history.ts';
import type { ClusterProgress } from '../../../../core/native/lineage/lineage.ts';
import { describeRestoring } from '../../../../core/native/restoreState.ts';
import type { KnownRestore, RestoreStatus } from '../../../../core/native/restoreStatus.ts';
import { hasStepsLeft } from '../../../../core/native/restoreStatus.ts';
import { listOf } from '../../../../core/text.ts';
import type { Cluster } from '../../../../engines/native/cluster.ts';
import { requireArchive } from '../../../../engines/native/cluster.ts';
import { observePoint } from '../../../../engines/native/observe/observePoint.ts';
import type { ChosenPoint } from '../../../../engines/native/restore/choosePoint.ts';
import { findPointToRestore } from '../../../../engines/native/restore/choosePoint.ts';
import { findExactCut, listCutsAhead, observeTiming } from '../../../../engines/native/restore/cuts.ts';
import { observeEmptyServers } from '../../../../engines/native/restore/emptyServers.ts';
import { countLaterEntries } from '../../../../engines/native/restore/laterEntries.ts';
import { ClusterHistories } from '../../../../engines/native/restore/lineage/clusterHistories.ts';
import { observeRestore } from '../../../../engines/native/restore/observeRestore.ts';
import type { OpenCut } from '../../../../engines/native/restore/openCut.ts';
import { openCut } from '../../../../engines/native/restore/openCut.ts';
import { findPlacementProblems } from '../../../../engines/native/restore/placeRestored.ts';
import { findPointDamage } from '../../../../engines/native/restore/pointDamage.ts';
import { estimateTransferMs } from '../../../../engines/native/restore/transferTime.ts';
import { readRestoreOfFormerId } from '../../../../log/restoreState.ts';
import { openContentPasses } from '../../../../repository/checks/documents.ts';
import { KnownDamage } from '../../../../repository/checks/knownDamage.ts';
import { withCatalogue } from '../../../../repository/native/catalogue/store.ts';
import { withSharedBatches } from '../../../../repository/native/moments/batchedEntries.ts';
import { withSavedListings } from '../../../../repository/native/savedListings.ts';
import { RestorePoints } from '../../../../repository/restorePoints.ts';
import { MEMORY_BYTES } from '../../../../system/budget.ts';
import { planRestorePoint } from './plan.ts';
import type { RestorePointPlan } from './schema.ts';

export interface PointRequest extends Pick<Destination, 'asCopy' | 'from'> {
  /** The value of `--to`. A relative time was made absolute. */
  readonly wanted: string;
  /** The same value as it was typed. */
  readonly typed?: string;
  readonly abandon?: boolean;
  readonly appendFirst?: boolean;
  /** The plan reads all entries of a point up to this size. */
  readonly readsUpTo?: number;
  /** Receives the opened cut, so that an apply in the same process need not read it again. */
  readonly opened?: Map<string, OpenCut>;
  readonly acceptLoss: AcceptedLoss;
}

/** Selects the point or the moment, reads it, and plans its restore. Changes nothing. */
export async function observeAndPlanPoint(
  cluster: Cluster,
  points: RestorePoints,
  request: PointRequest,
): Promise<RestorePointPlan> {
  const { wanted, typed = wanted, acceptLoss } = request;
  const listed = request.appendFirst ? withCatalogue(points.repository, cluster.clock) : points.repository;
  const shared = new RestorePoints(withSavedListings(withSharedBatches(listed)));
  const archive = requireArchive(cluster).withRepository(shared.repository);
  const [, found] = await Promise.all([
    listCutsAhead(shared, cluster.clusterId),
    observeRestore({ ...cluster, archive }, { isForPlan: true }),
  ]);
  const empty = await observeEmptyServers(cluster, shared.repository, found);
  if (empty.joining.length === 0) await assertCurrentId(cluster);
  // The restore of a cluster that has been lost since does not concern its replacement.
  const status: RestoreStatus = empty.isLost ? { kind: 'none' } : found;
  const unfinished = hasStepsLeft(status) ? status.restore : undefined;
  const { name, clusterId } = cluster;
  const { asCopy, from } = request;
  const destination = { name, isLost: empty.isLost, formerId: unfinished?.formerId, asCopy, from };
  const repeated = await reopenIfRepeated(shared, status, request);
  // Only a log's name selects an incomplete moment, because scripts pass `all` to accept damage to a complete one.
  const takesIncomplete = (logIds: readonly string[]): boolean =>
    logIds.some((logId) => acceptLoss.names?.includes(logId) ?? acceptLoss.has(logId));
  const { repository, ...chosen } =
    repeated ?? (await findPointToRestore(shared, wanted, clusterId, destination, takesIncomplete));

  request.opened?.set(chosen.point.id, { ...chosen, repository });
  const isEarlier = status.restore?.point.id === chosen.point.id;
  const state = await observePoint(cluster, chosen, {
    isRestoring: unfinished !== undefined,
  });
  const candidates = [...state.candidates, ...empty.joining];
  const isFinalReplacement = !mayChangeRole(status) && status.restore?.replaces?.length !== 0;
  const firstLog = chosen.point.logs[0]?.logId;
  const observed = {
    ...state,
    ...chosen,
    ...(await observeTiming(shared, chosen.point, repeated && typed !== wanted ? 'latest' : wanted)),
    // The read finds the missing objects again, as positions that the operator can give up.
    logs: state.logs.map((log) => ({ ...log, problems: [] })),
    empty,
    isEarlier,
    keepsReplacedId: chosen.isOfReplacement === true && !empty.isLost,
    status,
    mayAbandon: request.abandon || unfinished?.damaged !== undefined,
    appendFirst: request.appendFirst,
    requested: (isEarlier && status.restore?.requested) || typed,
    replaces: isEarlier && !request.abandon ? await findReplaced(cluster, status, asCopy) : chosen.replaces,
    misplaced: firstLog ? findPlacementProblems(cluster, firstLog, { ...state, candidates }) : [],
    notes: listOf(
      ...chosen.notes,
      isEarlier && asCopy && isFinalReplacement && TOO_LATE_FOR_COPY,
      points.repository.signed?.lacksKey && NO_KEY,
    ),
    later: await countLaterEntries(repository, state),
  };
  // A missing consent must not skip the read, which may show that further consents are needed.
  const first = planRestorePoint({ ...observed, acceptLoss: { has: () => true } });
  if (first.decision !== 'apply') return planRestorePoint({ ...observed, acceptLoss });
  const source = chosen.point.cluster.id;
  const [known, pass] = readsEverything(first, request)
    ? []
    : await Promise.all([
        KnownDamage.read(repository, source),
        openContentPasses(repository, source).newest(),
      ]);
  const suspects =
    known && new Set([...known.problems.map(({ key }) => key), ...(unfinished?.damaged ?? [])]);
  const {
    unreadable,
    bypassed,
    unread: objects,
  } = await findPointDamage(observed, cluster.reporter, suspects);
  const unread = objects === 0 ? undefined : { objects, ...omitUndefined({ checkedAt: pass?.beganAt }) };
  const toCopy = { logs: first.logs.filter((log) => log.state === 'to restore'), servers: first.servers };
  return planRestorePoint({
    ...observed,
    transferMs: await estimateTransferMs(cluster, { ...chosen, repository }, toCopy),
    unreadable,
    unread,
    bypassed,
    acceptLoss,
  });
}

/**
 * The copy checks every object anyway, so the plan reads only a point that it can keep in memory for the apply. A loss
 * must be known before the copy begins, so `--accept-loss` makes the plan read a point of any size.
 */
function readsEverything(
  { logs, appendFirst }: RestorePointPlan,
  { acceptLoss, readsUpTo = MEMORY_BYTES.readByPlan }: PointRequest,
): boolean {
  if (appendFirst) return false;
  return sumBy(logs, ({ bytes }) => bytes) <= readsUpTo || logs.some(({ logId }) => acceptLoss.has(logId));
}

async function assertCurrentId(cluster: Cluster): Promise<void> {
  const restore = await readRestoreOfFormerId(cluster);
  if (restore === undefined || restore.stage === 'finished') return;
  throw refusal('E_WRONG_CLUSTER', {
    message: `${describeRestoring(restore)} That run has given the cluster a new id, which this configuration lacks.`,
    hint: `Set \`cluster.id\` to ${restore.clusterId}, and run the command again.`,
  });
}

const NO_KEY =
  'This machine has no private key, so the repository learns of this restore only from the first backup of the restored cluster.';

const TOO_LATE_FOR_COPY =
  '--as-copy has no effect, because this restore has finished. ' +
  'To make this cluster a copy, run `vlog-dr backup --as-production` with the configuration of production.';

/** A command that is run again must select the same cut, even if its time is relative or the source has later cuts. */
function isRepeated(
  { point, requested, source, replaces }: KnownRestore,
  isFinished: boolean,
  { wanted, typed = wanted, from, abandon }: PointRequest,
): boolean {
  const isFromSame = [source, replaces?.[0]?.clusterId].some((id) =>
    id?.startsWith(from?.toLowerCase() ?? ''),
  );
  if (wanted === point.id) return true;
  if (abandon || (from !== undefined && !isFromSame)) return false;
  if (!isFinished) return typed === requested;
  return wanted === (requested ?? 'latest');
}

async function reopenIfRepeated(
  points: RestorePoints,
  status: RestoreStatus,
  request: PointRequest,
): Promise<ChosenPoint | undefined> {
  const isFinished = !hasStepsLeft(status);
  if (status.restore === undefined || !isRepeated(status.restore, isFinished, request)) return undefined;
  const { source, point } = status.restore;
  const cut = await findExactCut(points, source, point);
  if (cut !== undefined)
    return { ...(await openCut(points.repository, cut)), leftBehind: [], replaces: [], notes: [] };
  if (isFinished) return undefined;
  throw refusal('E_UNKNOWN_POINT', {
    message: `The restore of the moment ${formatTime(point.at)} is unfinished, but ${points.repository.url} no longer has an intact record of that moment.`,
    hint: 'Give it up, and restore another moment: `vlog-dr restore --to latest --abandon`.',
  });
}

/** The role is final once the repository has recorded the end of the restore. */
function mayChangeRole(status: RestoreStatus): boolean {
  return hasStepsLeft(status) && status.kind !== 'outdated record';
}

/** A restore keeps the role with which it began, except that the operator can still make it a copy. */
async function findReplaced(
  cluster: Cluster,
  status: RestoreStatus,
  asCopy = false,
): Promise<readonly ClusterProgress[]> {
  const replaces = status.restore?.replaces;
  if (mayChangeRole(status) && asCopy) return [];
  if (mayChangeRole(status) && replaces !== undefined) return replaces;
  const { lineage } = await ClusterHistories.read(requireArchive(cluster).repository, cluster);
  return lineage.findRestore(cluster.clusterId)?.replaces ?? replaces ?? [];
}
