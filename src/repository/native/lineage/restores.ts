import type { Span } from '../../../core/archive.ts';
import { largest } from '../../../core/compare.ts';
import { DrError } from '../../../core/errors.ts';
import type { ClusterId, LogId, Position } from '../../../core/ids.ts';
import { compareMoments } from '../../../core/native/generation.ts';
import type { ClusterProgress } from '../../../core/native/lineage/lineage.ts';
import { isReplacing } from '../../../core/native/lineage/lineage.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import type { Repository } from '../../repository.ts';
import { RestorePoints } from '../../restorePoints.ts';
import { LogArchive } from '../data/logArchive.ts';
import type { ArchiveLocation, Period } from '../moments/periods.ts';
import { listRecentPeriods } from '../moments/periods.ts';
import { findLastSnapshot, refsByLog } from '../snapshots/read.ts';
import { readLinks } from './graph.ts';
import type { Origin, RecordedOrigin, RecordRef } from './origins.ts';

/** Reads the restores of native clusters, and measures their backups (protocol §10). */

const PARALLEL_READS = 32;

type LogEnds = Origin['logs'];

/** Backed-up entries that a cluster appended after it was restored. */
export interface LaterEntries extends Span {
  readonly clusterId: ClusterId;
  readonly logId: LogId;
}

/**
 * Finds a finished restore that has replaced this cluster. It costs one listing, and a read for each other
 * replacement whose key is not in `unrelated`. The keys of those that concern other clusters are added to it.
 */
export async function findReplacement(
  { repository, clusterId }: ArchiveLocation,
  unrelated: Set<string> = new Set(),
): Promise<RecordedOrigin | undefined> {
  const isWanted = ({ kind, key, clusterId: restored }: RecordRef): boolean =>
    kind === 'replacement' && restored !== clusterId && !unrelated.has(key);
  for (const { origin, records, failure } of await readLinks(repository, { isWanted })) {
    // A record of a newer release may concern this cluster.
    if (failure instanceof DrError) throw failure;
    const intent = origin?.intent;
    if (origin && intent && isReplacing(intent, clusterId)) return { ...origin, intent };
    for (const { key } of records) unrelated.add(key);
  }
  return undefined;
}

export interface MeasuredBackups extends Required<ClusterProgress> {
  /** How far each log is backed up. */
  readonly logs: LogEnds;
}

export async function measureBackups(repository: Repository, clusterId: ClusterId): Promise<MeasuredBackups> {
  const location = { repository, clusterId };
  const listing = listRecentPeriods(location);
  const [loglets, periods, lastAt] = await Promise.all([
    new LogArchive(location).loglets(),
    listing,
    listing.then((known) => findLastCutTime(location, known)),
  ]);
  const ends = new Map<LogId, Position>();
  for (const { logId, to } of loglets) ends.set(logId, largest(to, ends.get(logId) ?? 0n));
  const logs = [...ends].map(([logId, end]) => ({ logId, end }));
  // A prune deletes all objects of a log that was trimmed to its end, but the moments still count its entries.
  const entries = periods.reduce((most, { rank }) => largest(most, rank[2]), sumEnds(logs));
  return { clusterId, lastAt, entries, logs };
}

/** Returns the time of a cluster's newest moment or restore point, or 0 if it has none. Reads only keys. */
export async function findLastCutTime(location: ArchiveLocation, known?: Period[]): Promise<number> {
  const points = await new RestorePoints(location.repository).list(location.clusterId);
  const periods = known ?? (await listRecentPeriods(location));
  return periods.reduce((newest, period) => Math.max(newest, period.lastAt), points.at(-1)?.at ?? 0);
}

/** Returns the time of a cluster's newest chain snapshot, or 0. It reads only the chains that are newer than those of `known`. */
export async function findLastChainTime(location: ArchiveLocation, known: LogEnds): Promise<number> {
  const chains = new Map(known.map(({ logId, chain }) => [logId, chain]));
  const changed = (await toArray(refsByLog(location))).filter(([logId, refs]) => {
    const [before, newest] = [chains.get(logId), refs.at(-1)];
    return before === undefined || (newest !== undefined && compareMoments(newest, before) > 0);
  });
  const newest = await TaskPool.each(changed, PARALLEL_READS, ([, refs]) => findLastSnapshot(location, refs));
  return newest.reduce((latest, snapshot) => Math.max(latest, snapshot?.takenAt ?? 0), 0);
}

export function sumEnds(logs: LogEnds): bigint {
  return logs.reduce((sum, { end }) => sum + end, 0n);
}

export function listGrowth(before: LogEnds, now: LogEnds): Omit<LaterEntries, 'clusterId'>[] {
  const ends = new Map(before.map(({ logId, end }) => [logId, end]));
  return now
    .map(({ logId, end }) => ({ logId, from: ends.get(logId) ?? 0n, to: end }))
    .filter(({ from, to }) => from < to);
}
