import { smallest } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { extendByGaps } from '../../retentionPolicy.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { joinRanges } from './check.ts';
import { toIncompleteKey, viewIncomplete } from './incomplete.ts';
import { newestFirst } from './moments.ts';
import { type ArchiveLocation, listPeriods, listRecentPeriods, outlinePeriods } from './periods.ts';
import {
  findNeededFrom,
  type MomentRetention,
  type PeriodPrune,
  planMomentsPrune,
  pruneMoments,
  recordStop,
} from './prune.ts';

/**
 * Complete moments age only by later complete ones, so the last of them outlasts any trouble of a log. Incomplete
 * moments age by both kinds. `incomplete` is absent if there are no such periods.
 */
async function splitRetention(
  location: ArchiveLocation,
  retention: MomentRetention,
): Promise<{ readonly complete: MomentRetention; readonly incomplete?: MomentRetention }> {
  const periods = await listPeriods(viewIncomplete(location));
  if (periods.length === 0) return { complete: retention };
  const [incomplete] = newestFirst(periods);
  const [complete] = newestFirst(await listRecentPeriods(location));
  const newest = (incomplete?.lastAt ?? 0) > (complete?.lastAt ?? 0) ? incomplete : complete;
  const countFrom = (at = 0): MomentRetention => ({
    ...retention,
    countedFrom: newest?.isStopped ? Infinity : at,
  });
  return { complete: countFrom(complete?.lastAt), incomplete: countFrom(newest?.lastAt) };
}

/** Like `planMomentsPrune`, for complete and incomplete moments. */
export async function* planAllMomentsPrune(
  location: ArchiveLocation,
  retention: MomentRetention,
): AsyncIterable<PeriodPrune> {
  const { complete, incomplete } = await splitRetention(location, retention);
  yield* planMomentsPrune(location, complete);
  if (incomplete === undefined) return;
  const stored = (key: string): string => toIncompleteKey(location.clusterId, key);
  for await (const prune of planMomentsPrune(viewIncomplete(location), incomplete))
    yield { ...prune, batches: prune.batches.map(stored), keys: prune.keys.map(stored) };
}

async function listMomentRanges(
  location: ArchiveLocation,
  now: number,
): Promise<ReturnType<typeof joinRanges>> {
  const { periods, skipped } = await outlinePeriods(location);
  const times = newestFirst(periods).map(({ firstAt, lastAt }) => ({ from: firstAt, until: lastAt }));
  return joinRanges([...skipped.times, ...times].filter(({ from }) => from <= now));
}

/** The follower's prune, which no operator confirms. */
export async function pruneAllMoments(
  location: ArchiveLocation,
  stored: MomentRetention,
  signal?: AbortSignal,
): Promise<void> {
  const retention = { ...stored, keepMs: extendByGaps(await listMomentRanges(location, stored.now), stored) };
  const { complete, incomplete } = await splitRetention(location, retention);
  await pruneMoments(location, complete, signal);
  if (incomplete !== undefined) await pruneMoments(viewIncomplete(location), incomplete, signal);
}

/** Like `findNeededFrom`, for complete and incomplete moments. */
export async function findNeededByAllMoments(
  location: ArchiveLocation,
  pruned?: readonly PeriodPrune[],
): Promise<((logId: LogId) => Position) | undefined> {
  const complete = await findNeededFrom(location, pruned);
  const incomplete = await findNeededFrom(viewIncomplete(location), pruned);
  if (complete === undefined || incomplete === undefined) return complete ?? incomplete;
  return (logId) => smallest(complete(logId), incomplete(logId));
}

export async function recordStopOfAllMoments(archive: LogArchive): Promise<void> {
  await recordStop(archive);
  await recordStop(viewIncomplete(archive));
}
