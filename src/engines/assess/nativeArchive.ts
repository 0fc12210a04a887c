import { omitUndefined } from '../../core/compare.ts';
import { asFailure, isFailure } from '../../core/errors.ts';
import type { Assessment } from '../../core/findings/assessment.ts';
import type { ArchiveState, CutExtent } from '../../core/findings/native/archive.ts';
import { secondsSince } from '../../core/quantities.ts';
import { withoutKnownDamage } from '../../repository/checks/knownDamage.ts';
import { findListedAt } from '../../repository/native/catalogue/store.ts';
import { sumEnds } from '../../repository/native/lineage/restores.ts';
import {
  addProblems,
  checkMoments,
  checkNewestIncomplete,
  checkNewestMoment,
  checkNewestPeriod,
  joinRanges,
} from '../../repository/native/moments/check.ts';
import { type Moment, rankMoment } from '../../repository/native/moments/moment.ts';
import { findArchivedMoment, newestFirst } from '../../repository/native/moments/moments.ts';
import { mayLackOlderEntries } from '../../repository/native/moments/olderMoments.ts';
import {
  type ArchiveLocation,
  listBatchedSpans,
  listRecentPeriods,
  outlinePeriods,
} from '../../repository/native/moments/periods.ts';
import type { NativePoint } from '../../repository/restorePoint.ts';
import { RestorePoints } from '../../repository/restorePoints.ts';
import type { Cluster } from '../native/cluster.ts';
import { isMomentLater, type StoredCut } from '../native/restore/cuts.ts';

/**
 * Observes the continuous archive, and finds the newest consistent state that can be restored. Returns
 * `undefined` if the repository fails, which is reported as a separate finding.
 */
export async function observeArchive(
  { archive, clock }: Cluster,
  point: Assessment['restorePoint'],
  { isRoutine = false }: { readonly isRoutine?: boolean } = {},
): Promise<ArchiveState | undefined> {
  if (archive === undefined) return { batched: [] };
  const found = await Promise.all([
    observeMoments(archive, clock.now(), isRoutine),
    readPoint(archive, point),
  ]).catch(asFailure);
  if (isFailure(found)) return undefined;
  const [{ moment, ...complete }, ofPoint] = found;
  const cut = await findRestoredByLatest(archive, { ...complete, moment }, ofPoint).catch(asFailure);
  if (isFailure(cut)) return undefined;
  const later = await checkNewestIncomplete(archive, complete.newest?.at ?? 0).catch(asFailure);
  const state = isFailure(later)
    ? complete
    : {
        ...complete,
        newer: later.newer,
        ...(complete.report && { report: addProblems(complete.report, later.problems) }),
      };
  return { ...state, ...omitUndefined({ newest: cut }) };
}

interface ObservedMoments extends ArchiveState {
  /** The newest restorable moment. A routine check reads only the first moment of an open period. */
  readonly moment?: Moment | undefined;
}

async function findRestoredByLatest(
  archive: ArchiveLocation,
  { moment, newest }: ObservedMoments,
  point: NativePoint | undefined,
): Promise<ArchiveState['newest']> {
  if (point === undefined) return newest;
  const beats = async (one: Moment | undefined): Promise<boolean> =>
    one !== undefined && (await isMomentLater(archive, one, point));
  if (await beats(moment)) return newest;
  // The point may lie between the moment that was read and the newest one.
  if (moment?.at !== newest?.at && (await beats((await findArchivedMoment(archive)).moment))) return newest;
  return measureCut(point);
}

export function measureCut(cut: StoredCut): CutExtent {
  const ends =
    cut.moment === undefined
      ? cut.logs.map(({ logId, end, segments }) => ({ logId, end, logletId: segments.at(-1)?.logletId }))
      : listEnds(cut.moment);
  return { at: cut.at, entries: sumEnds(cut.logs), ends };
}

function listEnds({ logs }: Moment): CutExtent['ends'] {
  return [...logs].map(([logId, { end, layout }]) => ({
    logId,
    end,
    logletId: layout.segments.findLast(({ start }) => start < end)?.logletId,
  }));
}

async function observeMoments(
  archive: ArchiveLocation,
  now: number,
  isRoutine: boolean,
): Promise<ObservedMoments> {
  const { clusterId } = archive;
  const all = await listRecentPeriods(archive);
  const [period] = newestFirst(all);
  const batched = await listBatchedSpans(archive, all);
  if (period === undefined) return { batched };
  const intact = { clusterId, repository: await withoutKnownDamage(archive.repository, clusterId) };
  const { periods, skipped } = await outlinePeriods(intact);
  const times = {
    checkedAt: now,
    ...omitUndefined({ olderCheckedAt: await findListedAt(archive) }),
    lagSeconds: secondsSince(period.lastAt, now),
  };
  const common = { batched, isFollowed: period.isFollowed };
  const isListed = periods.some(({ id, batches }) => id === period.id && batches >= period.batches);
  const checkNewest = isRoutine ? checkNewestPeriod : checkNewestMoment;
  const newest = isListed ? await checkNewest(intact, periods) : undefined;
  if (newest?.moment !== undefined && newest.problems.length === 0) {
    const isDoubtful =
      newest.hasOlderDamage || (await mayLackOlderEntries(intact, newest.moment, { periods, skipped }));
    const restorable = isDoubtful
      ? ((await checkMoments(archive, intact))?.restorable ?? [])
      : joinRanges([
          ...skipped.times,
          ...newestFirst(periods).map(({ firstAt, lastAt }) => ({ from: firstAt, until: lastAt })),
        ]);
    const report = { histories: [], problems: [], restorable, ...times };
    const extent = { at: period.lastAt, entries: period.rank[2], ends: listEnds(newest.moment) };
    return { ...common, report, moment: newest.moment, newest: extent };
  }
  const checked = await checkMoments(archive, intact);
  const { moment } = await findArchivedMoment(archive, { at: checked?.restorable.at(-1)?.until ?? 0 });
  return {
    ...common,
    ...(checked && { report: { ...checked, ...times } }),
    ...(moment && {
      moment,
      newest: { at: moment.at, entries: rankMoment(moment)[2], ends: listEnds(moment) },
    }),
  };
}

async function readPoint(
  { repository, clusterId }: ArchiveLocation,
  point: Assessment['restorePoint'],
): Promise<NativePoint | undefined> {
  if (point === undefined || point.problems?.length) return undefined;
  const found = await new RestorePoints(repository).find(point.id, clusterId);
  return found.engine === 'native' ? found : undefined;
}
