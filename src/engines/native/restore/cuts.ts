import { ascending, omitUndefined } from '../../../core/compare.ts';
import { refusal } from '../../../core/errors.ts';
import type { ClusterId, LogId } from '../../../core/ids.ts';
import { formatTime, listGaps, parseMoment, parseTime, resolveMoment } from '../../../core/moment.ts';
import { compareGenerations, sameGeneration } from '../../../core/native/generation.ts';
import { joinRanges } from '../../../repository/native/moments/check.ts';
import { findIncompleteMoment, viewIncomplete } from '../../../repository/native/moments/incomplete.ts';
import type { Moment } from '../../../repository/native/moments/moment.ts';
import {
  type ArchivedMoment,
  type FoundMoment,
  findArchivedMoment,
  listArchivedClusters,
  newestFirst,
} from '../../../repository/native/moments/moments.ts';
import {
  type ArchiveLocation,
  listPeriods,
  listRecentPeriods,
  outlinePeriods,
  readPeriod,
} from '../../../repository/native/moments/periods.ts';
import type { NativeCut } from '../../../repository/native/resolve/needs.ts';
import { withSavedListings } from '../../../repository/native/savedListings.ts';
import { asSnapshot, findDocument } from '../../../repository/native/snapshots/read.ts';
import type { Repository } from '../../../repository/repository.ts';
import type { NativePoint } from '../../../repository/restorePoint.ts';
import { RestorePoints } from '../../../repository/restorePoints.ts';
import type { Cluster } from '../cluster.ts';
import { type CutOutline, findDoubts } from './doubts.ts';
import { fromMoments, fromPoint, type UnusableCuts } from './unusableCuts.ts';

/** A restore point, or a moment of the continuous archive. It is consistent unless that moment is incomplete. */
export type StoredCut = ((NativePoint & { readonly moment?: never }) | MomentCut) & {
  /** Why the repository may have a better cut for the request, as full sentences. The restore then needs a consent. */
  readonly doubts?: readonly string[];
};

interface MomentCut extends CutOutline {
  readonly moment: ArchivedMoment;
}

/** The result of a search in one cluster, and the damage that may hide a better one. */
interface Searched<Cut> {
  readonly cut: Cut | undefined;
  readonly damaged: readonly UnusableCuts[];
}

/** Finds the newest complete cut of a cluster up to `at`, with the doubts about it. Throws if damage leaves none. */
export async function findNewestCut(
  points: RestorePoints,
  clusterId: ClusterId,
  at = Infinity,
): Promise<StoredCut | undefined> {
  const repository = withSavedListings(points.repository);
  const { cut, damaged } = await searchCuts(new RestorePoints(repository), clusterId, at);
  if (cut === undefined) return assertUndamaged(damaged);
  const searched = new Map([[clusterId, damaged]]);
  return { ...cut, doubts: await findDoubts(repository, { at, searched, restores: [] }, cut) };
}

/**
 * Fills a view of `withSavedListings` with the listings that a search for a cluster's cuts would make one after
 * another. It ignores failures, because the search repeats a failed request.
 */
export async function listCutsAhead(points: RestorePoints, clusterId: ClusterId): Promise<void> {
  const location = { repository: points.repository, clusterId };
  await Promise.allSettled([
    points.list(),
    listRecentPeriods(location),
    listPeriods(viewIncomplete(location)),
  ]);
}

/** Call this if a search has found no cut. */
export function assertUndamaged([first]: readonly UnusableCuts[]): undefined {
  if (first === undefined) return undefined;
  throw refusal('E_BAD_SNAPSHOT', {
    message: `The moments and restore points of cluster ${first.clusterId} cannot be read, because ${first.key} is damaged or follows a missing object.`,
    hint: '`vlog-dr playbook run restore-in-place` restores each log without a moment.',
  });
}

/** Finds the newest readable, complete cut of a cluster up to `at`. */
export async function searchCuts(
  points: RestorePoints,
  clusterId: ClusterId,
  at: number,
): Promise<Searched<StoredCut>> {
  const found = await findArchivedMoment({ repository: points.repository, clusterId }, { at });
  const { cut: point, damaged } = await readNewestPoint(points, clusterId, at);
  const { moment } = found;
  const isLater =
    moment && (await isMomentLater({ repository: points.repository, clusterId }, moment, point));
  const cut = isLater ? toCut(clusterId, moment) : point;
  return { cut, damaged: [...listDamaged(clusterId, found), ...damaged] };
}

/** Decides whether a restore takes a cluster's newest moment instead of its newest restore point. */
export async function isMomentLater(
  location: ArchiveLocation,
  moment: Moment,
  point: NativePoint | undefined,
): Promise<boolean> {
  return point === undefined || (await compareCuts(location, moment, point)) > 0;
}

function listDamaged(clusterId: ClusterId, { damage }: FoundMoment): UnusableCuts[] {
  return damage.flatMap(({ key, sources }) =>
    fromMoments({ cause: 'damaged', clusterId }, sources).map((one) => ({ ...one, key })),
  );
}

export interface IncompleteCut extends MomentCut {
  readonly incomplete: readonly LogId[];
}

/** Finds the newest incomplete moment up to `at`, if it has anything that the cluster's `complete` cut lacks. */
export async function searchIncompleteCuts(
  { repository }: RestorePoints,
  clusterId: ClusterId,
  complete: StoredCut | undefined,
  at: number,
): Promise<Searched<IncompleteCut>> {
  const found = await findIncompleteMoment({ repository, clusterId }, complete?.moment?.at ?? 0, at);
  const { moment } = found;
  const damaged = listDamaged(clusterId, found);
  if (moment?.incomplete === undefined) return { cut: undefined, damaged };
  const cut = { ...toCut(clusterId, moment), incomplete: moment.incomplete };
  const others = new Map(complete?.logs.map((log) => [log.logId, log]));
  const isAhead = cut.logs.some((log) => {
    const other = others.get(log.logId);
    return other === undefined || compareLogs(log, other) > 0;
  });
  return { cut: isAhead ? cut : undefined, damaged };
}

/** Prefers a point with logs, because followers of earlier releases kept creating empty ones after a total loss. */
async function readNewestPoint(
  points: RestorePoints,
  clusterId: ClusterId,
  at: number,
): Promise<Searched<NativePoint>> {
  let empty: NativePoint | undefined;
  const damaged: UnusableCuts[] = [];
  for (const ref of (await points.list(clusterId)).filter((one) => one.at <= at).reverse()) {
    const item = await points.read(ref);
    if ('problem' in item || item.point.engine !== 'native')
      damaged.push(fromPoint({ cause: 'damaged', clusterId }, ref));
    else if (item.point.logs.length > 0) return { cut: item.point, damaged };
    else empty ??= item.point;
  }
  return { cut: empty, damaged };
}

/** Finds the cut that a plan or an origin names. Returns `undefined` if it was pruned or is damaged. */
export async function findExactCut(
  points: RestorePoints,
  clusterId: ClusterId,
  { id, at }: { readonly id: string; readonly at: number },
): Promise<StoredCut | undefined> {
  const ref = (await points.list(clusterId)).find((one) => one.id === id);
  const item = ref && (await points.read(ref));
  if (item !== undefined) return 'point' in item && item.point.engine === 'native' ? item.point : undefined;
  const location = { repository: points.repository, clusterId };
  const moment =
    (await findArchivedMoment(location, { id, at })).moment ??
    (await findArchivedMoment(viewIncomplete(location), { id, at })).moment;
  return moment && toCut(clusterId, moment);
}

function toCut(clusterId: ClusterId, moment: ArchivedMoment): MomentCut {
  const logs = listLogs(moment);
  return { id: moment.id, at: moment.at, cluster: { id: clusterId, name: moment.clusterName }, logs, moment };
}

function listLogs({ logs }: Moment): MomentCut['logs'] {
  return [...logs].map(([logId, { layout, end }]) => ({ logId, end, chain: layout.chain }));
}

/** Different machines have dated the two cuts, so their times decide only if their logs are the same. */
async function compareCuts(location: ArchiveLocation, moment: Moment, point: NativePoint): Promise<number> {
  const others = new Map(point.logs.map((log) => [log.logId, log]));
  let byVersions = 0;
  for (const log of listLogs(moment)) {
    const other = others.get(log.logId);
    if (other === undefined) continue;
    const order = compareLogs(log, other);
    if (order === 0) continue;
    const byEnds = ascending(log.end, other.end);
    if (Math.sign(order) === byEnds || !(await hasSameLastSegment(location, moment, other))) return order;
    if (byEnds !== 0) return byEnds;
    byVersions ||= order;
  }
  return moment.logs.size - point.logs.length || byVersions || moment.at - point.at;
}

/**
 * A cut reads the chains before it fixes the ends, so it can miss a trim that an earlier cut has seen. A higher
 * version therefore shows the later cut only if it has a new segment.
 */
async function hasSameLastSegment(
  location: ArchiveLocation,
  moment: Moment,
  { logId, chain }: NativePoint['logs'][number],
): Promise<boolean> {
  const layout = moment.logs.get(logId)?.layout;
  if (layout === undefined || !sameGeneration(layout.chain.generation, chain.generation)) return false;
  const found = await findDocument(location, { logId, ...chain });
  const snapshot = found && asSnapshot(found);
  if (snapshot === undefined || 'problem' in snapshot) return false;
  return snapshot.document.chain.segments.at(-1)?.logletId === layout.segments.at(-1)?.logletId;
}

function compareLogs({ chain, end }: MomentCut['logs'][number], other: MomentCut['logs'][number]): number {
  return (
    compareGenerations(chain.generation, other.chain.generation) ||
    chain.version - other.chain.version ||
    ascending(end, other.end)
  );
}

/** The times of a cluster's first and last archived moment. */
export interface ArchiveWindow {
  readonly cluster: string;
  readonly from: number;
  readonly to: number;
  /** The interruptions that are long enough to raise an alarm. */
  readonly gaps: readonly { readonly from: number; readonly to: number }[];
}

/** Reads only keys. It leaves out a cluster whose follower has never seen a log. */
export async function listArchiveWindows(repository: Repository): Promise<ArchiveWindow[]> {
  const windows: ArchiveWindow[] = [];
  for (const clusterId of await listArchivedClusters(repository)) {
    const { periods: listed, skipped } = await outlinePeriods({ repository, clusterId });
    const periods = newestFirst(listed);
    const [newest] = periods;
    if (newest === undefined || newest.rank[0] === 0n) continue;
    const from = periods.reduce((first, { firstAt }) => Math.min(first, firstAt), Infinity);
    const ranges = joinRanges([
      ...skipped.times,
      ...periods.map(({ firstAt, lastAt }) => ({ from: firstAt, until: lastAt })),
    ]);
    windows.push({ cluster: clusterId, from, to: newest.lastAt, gaps: listGaps(ranges) });
  }
  return windows.sort((a, b) => a.to - b.to);
}

/** Replaces a relative time with an absolute one, by this machine's clock. Any other text is unchanged. */
export async function resolveRelativeTime({ clock, archive }: Cluster, text: string): Promise<string> {
  const moment = parseMoment(text);
  if (moment === undefined || 'at' in moment) return text;
  if (archive !== undefined) await new RestorePoints(archive.repository).assertNotNamed(text);
  return moment.agoMs === 0 ? 'latest' : formatTime(resolveMoment(moment, clock.now()));
}

/** Returns the time that `wanted` names, if any, and the time of the next cut of the point's cluster. */
export async function observeTiming(
  points: RestorePoints,
  point: NativeCut,
  wanted: string,
): Promise<{ readonly requestedAt?: number; readonly nextAt?: number }> {
  const requestedAt = parseTime(wanted);
  if (requestedAt === undefined) return {};
  return {
    requestedAt,
    ...omitUndefined({ nextAt: await findNextCutTime(points, point.cluster.id, requestedAt) }),
  };
}

async function findNextCutTime(
  points: RestorePoints,
  clusterId: ClusterId,
  at: number,
): Promise<number | undefined> {
  const location = { repository: points.repository, clusterId };
  const times = (await points.list(clusterId)).map((ref) => ref.at);
  for (const period of await listPeriods(location)) {
    const isAround = period.firstAt <= at && at < period.lastAt;
    const moments = isAround ? (await readPeriod(location, period)).changes : [{ at: period.firstAt }];
    times.push(...moments.map((moment) => moment.at));
  }
  return times.filter((time) => time > at).sort((a, b) => a - b)[0];
}
