import { smallest } from '../../../core/compare.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { createObject } from '../../documents.ts';
import type { Repository } from '../../repository.ts';
import type { PeriodPage } from '../catalogue/format.ts';
import type { LogArchive } from '../data/logArchive.ts';
import { unpackBatches } from './batchedEntries.ts';
import { batchesPrefix, markerKey, stoppedKey } from './format.ts';
import { replayMoments } from './moment.ts';
import { newestFirst } from './moments.ts';
import {
  type ArchiveLocation,
  listPeriods,
  listRecentPeriods,
  outlinePeriods,
  PERIOD_MS,
  type Period,
  readPeriod,
} from './periods.ts';
import { closePeriod } from './writer.ts';

const REQUESTS_AT_A_TIME = 8;
const PAGES_PER_ROUND = 2;

interface Ages {
  readonly now: number;
  readonly periodMs?: number;
}

export interface MomentRetention extends Ages {
  /** Limits the catalogued pages to examine, because Object Lock may keep many of them from being pruned. */
  readonly mostPages?: number;
  readonly keepMs: number;
  /** The time from which ages count, if the periods of this location do not decide that alone. */
  readonly countedFrom?: number;
}

/** A running follower would have ended the period long ago, and readers have finished with its batches. */
async function isSettled(repository: Repository, period: Period, { now, periodMs = PERIOD_MS }: Ages) {
  const [key = ''] = [...period.keys, ...period.sources].slice(-1);
  return now - ((await repository.storedAt?.(key)) ?? period.lastAt) > 2 * periodMs;
}

/** Compacts the periods of followers that were killed. */
export async function closeAbandonedPeriods(archive: LogArchive, ages: Ages): Promise<void> {
  for (const period of await listRecentPeriods(archive)) {
    if (period.isOpen && (await isSettled(archive.repository, period, ages))) await compact(archive, period);
  }
}

/** Records that no follower continues the archive. A later moment supersedes the record. */
export async function recordStop(archive: LogArchive): Promise<void> {
  // No follower will compact the open periods, and they may now expire.
  await unpackBatches(archive);
  const [newest] = newestFirst(await listPeriods(archive));
  if (newest !== undefined)
    await createObject(archive.repository, stoppedKey(archive.clusterId, newest.id), new Uint8Array());
}

async function compact(archive: LogArchive, period: Period): Promise<void> {
  const { batches, changes } = await readPeriod(archive, period);
  const [author = { clusterName: '', writtenBy: '' }] = batches;
  const runs = batches.flatMap((batch) => batch.runs);
  await closePeriod(archive, author, { ...period, runs, changes, lastMoment: replayMoments(changes) });
}

/** The objects of one period that are no longer needed. */
export interface PeriodPrune {
  readonly id: string;
  /** True if the period's moments are deleted, and not only its batches. */
  readonly isExpired: boolean;
  readonly batches: readonly string[];
  /** In the order of deletion. */
  readonly keys: readonly string[];
}

/**
 * Finds the batches that were compacted, and the moments that have expired. Ages count from the newest moment,
 * so neither an outage nor a clock that is ahead shortens the retention. The newest moment is kept until the
 * operator has declared the follower stopped.
 */
export async function* planMomentsPrune(
  location: ArchiveLocation,
  retention: MomentRetention,
): AsyncIterable<PeriodPrune> {
  const { repository, clusterId } = location;
  const periods = await listPrunablePeriods(location, retention);
  const [newest] = newestFirst(periods);
  const { countedFrom = newest?.isStopped ? Infinity : (newest?.lastAt ?? 0) } = retention;
  const expiry = Math.min(retention.now, countedFrom) - retention.keepMs;
  // A restore to the start of the retention selects the newest moment before it, however old that is.
  const earlier = newestFirst(periods).filter(({ lastAt }) => lastAt < expiry);
  const isNeeded =
    (newest?.lastAt ?? 0) >= expiry &&
    !periods.some(({ firstAt, lastAt }) => firstAt <= expiry && expiry <= lastAt);
  const lastBefore = isNeeded ? earlier[0] : undefined;
  for (const period of periods.toSorted((a, b) => a.lastAt - b.lastAt)) {
    const { id, isOpen, lastAt, keys, sources, mayHaveBatches } = period;
    const marker = keys.filter((key) => key === markerKey(clusterId, id));
    const isExpired = (lastAt < expiry && period !== lastBefore) || lastAt === 0;
    // Later moments may need the entries of an open period, so it can expire only together with all of them.
    if (isOpen ? (newest?.lastAt ?? Infinity) >= expiry : !isExpired && !mayHaveBatches) continue;
    if (mayHaveBatches && !(await isSettled(repository, period, retention))) continue;
    // The index was written last, so its lock ends last. The later periods are locked too.
    if (await repository.locks?.isLocked(sources.at(-1) ?? keys[0] ?? '')) {
      if (lastAt > 0) return;
      continue;
    }
    const batches = await toArray(repository.list(batchesPrefix(clusterId, id)));
    // A marker without its index would make the period open again.
    yield { id, isExpired, batches, keys: isExpired ? [...new Set([...marker, ...keys])] : marker };
  }
}

/** Skips the catalogue's pages that have nothing to delete. */
async function listPrunablePeriods(
  location: ArchiveLocation,
  { now, keepMs, mostPages }: MomentRetention,
): Promise<Period[]> {
  const { periods: pages = [] } = (await location.repository.catalogue?.(location.clusterId)) ?? {};
  const isDue = ({ hasSurplus, times }: PeriodPage): boolean =>
    hasSurplus || times.some(({ from }) => from <= now - keepMs);
  const due = new Set(
    pages
      .filter(isDue)
      .slice(0, mostPages)
      .map(({ from }) => from),
  );
  return (await outlinePeriods(location, ({ from }) => !due.has(from))).periods;
}

export async function applyPeriodPrune(
  repository: Repository,
  { batches, keys }: PeriodPrune,
): Promise<void> {
  await TaskPool.each(batches, REQUESTS_AT_A_TIME, (key) => repository.delete(key));
  for (const key of keys) await repository.delete(key);
}

export async function pruneMoments(
  location: ArchiveLocation,
  retention: MomentRetention,
  signal?: AbortSignal,
): Promise<void> {
  for await (const prune of planMomentsPrune(location, { mostPages: PAGES_PER_ROUND, ...retention })) {
    if (signal?.aborted) return;
    await applyPeriodPrune(location.repository, prune);
  }
}

/**
 * Returns the first position of each log that a moment needs, or `undefined` if there is no archive. Trim points
 * only rise, so this also covers the moments that are being recorded. A log that no moment has yet is needed
 * from 0, and so is every log if a moment cannot be read.
 */
export async function findNeededFrom(
  location: ArchiveLocation,
  pruned: readonly PeriodPrune[] = [],
): Promise<((logId: LogId) => Position) | undefined> {
  const expired = new Set(pruned.filter(({ isExpired }) => isExpired).map(({ id }) => id));
  const ids = [...expired];
  const isKept = ({ from, to }: PeriodPage): boolean => !ids.some((id) => from <= id && id < to);
  const { periods: all, skipped } = await outlinePeriods(location, isKept);
  const periods = all.filter(({ id, isOpen, lastAt }) => !expired.has(id) && (isOpen || lastAt > 0));
  if (periods.length === 0 && skipped.keys.length === 0) return undefined;
  let isDamaged = false;
  const needed = new Map<LogId, Position>();
  for (const { logId, from } of skipped.needs) needed.set(logId, smallest(from, needed.get(logId) ?? from));
  await TaskPool.each(periods, REQUESTS_AT_A_TIME, async (period) => {
    const { changes, damage } = await readPeriod(location, period);
    isDamaged ||= damage.length > 0;
    for (const { logId, from } of changes.flatMap(({ layouts }) => layouts))
      needed.set(logId, smallest(from, needed.get(logId) ?? from));
  });
  return (logId) => (isDamaged ? 0n : (needed.get(logId) ?? 0n));
}
