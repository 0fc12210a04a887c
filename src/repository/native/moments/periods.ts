import { grouped } from '../../../core/compare.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { type Repository, readUnlessNewer } from '../../repository.ts';
import { listPeriodKeys, type PeriodFilter, type SkippedPeriods } from '../catalogue/listPeriodKeys.ts';
import type { ArchiveLocation } from '../location.ts';
import { listBatchKeys } from './batchKeys.ts';
import {
  type Batch,
  batchesPrefix,
  batchNumber,
  decodeBatch,
  type LogletSpan,
  markerKey,
  type PeriodSummary,
  parseBatchKey,
  parsePeriodKey,
  parseSummary,
  periodsPrefix,
  singleKey,
  stoppedKey,
} from './format.ts';
import { type MomentChange, rankMoment } from './moment.ts';

export type { ArchiveLocation };

/** A few minutes of one follower's work. */
export interface Period extends PeriodSummary {
  readonly id: string;
  /** An open period has no index yet, so its entries may exist only in its batches. */
  readonly isOpen: boolean;
  /** True if the operator has declared that no follower continues after this period. */
  readonly isStopped: boolean;
  /** True if a follower is expected to continue after this period. */
  readonly isFollowed: boolean;
  /** False once a prune has deleted its batches and its marker. */
  readonly mayHaveBatches: boolean;
  /** The objects that hold its moments: the batches of an open period, and otherwise the index. */
  readonly sources: readonly string[];
  /** Its marker and its indexes. */
  readonly keys: readonly string[];
}

export const PERIOD_MS = 300_000;
const EMPTY_PERIOD: PeriodSummary = { batches: 0, firstAt: 0, lastAt: 0, rank: rankMoment(undefined) };
const READS_AT_A_TIME = 16;

/** Reads only keys. */
export async function listPeriods(location: ArchiveLocation): Promise<Period[]> {
  return await describePeriods(
    location,
    await toArray(location.repository.list(periodsPrefix(location.clusterId))),
  );
}

/** Like `listPeriods`, but uses the catalogue if the repository offers one. */
export async function outlinePeriods(
  location: ArchiveLocation,
  maySkip: PeriodFilter = () => true,
): Promise<{ readonly periods: Period[]; readonly skipped: SkippedPeriods }> {
  const { keys, skipped } = await listPeriodKeys(location, maySkip);
  // A page has no open period, and the survey that made it has searched the earlier batches.
  const from = skipped.keys.at(-1)?.before?.slice(periodsPrefix(location.clusterId).length);
  return { periods: await describePeriods(location, keys, from), skipped };
}

/** Lists at least the open periods, and the one with the newest moment. */
export async function listRecentPeriods(location: ArchiveLocation): Promise<Period[]> {
  return (await outlinePeriods(location)).periods;
}

/**
 * The only place that decides which periods exist. Any object of a period shows it, so the loss of its marker costs
 * nothing. The batches are listed last, because a follower writes them after the marker.
 */
async function describePeriods(
  location: ArchiveLocation,
  all: readonly string[],
  from?: string,
): Promise<Period[]> {
  const { clusterId } = location;
  const named = groupByPeriod(all.flatMap((key) => parsePeriodKey(key) ?? []));
  const marked = [...named].map(([id, keys]) => ({
    id,
    index: parseSummary(findIndex(keys) ?? ''),
    hasMarker: keys.includes(markerKey(clusterId, id)),
  }));
  const batchKeys = await listBatchKeys(location, marked, from);
  const batches = groupByPeriod(batchKeys.flatMap((key) => parseBatchKey(key) ?? []));
  return [...new Set([...named.keys(), ...batches.keys()])].sort().map((id) => {
    const keys = named.get(id) ?? [];
    const index = findIndex(keys);
    const sources = index === undefined ? (batches.get(id) ?? []) : [index];
    const summary = parseSummary(sources.at(-1) ?? '') ?? EMPTY_PERIOD;
    const isStopped = keys.includes(stoppedKey(clusterId, id));
    return {
      ...summary,
      id,
      isOpen: index === undefined,
      isStopped,
      isFollowed: !isStopped && !keys.includes(singleKey(clusterId, id)),
      mayHaveBatches: batches.has(id) || keys.includes(markerKey(clusterId, id)),
      sources,
      keys,
    };
  });
}

function groupByPeriod(
  named: readonly { readonly id: string; readonly key: string }[],
): Map<string, string[]> {
  return new Map([...grouped(named, ({ id }) => id)].map(([id, own]) => [id, own.map(({ key }) => key)]));
}

/** If a period was closed for a stalled follower, that follower may write a second, longer index. */
function findIndex(keys: readonly string[]): string | undefined {
  return keys.findLast((key) => parseSummary(key) !== undefined);
}

export interface PeriodContent {
  /** The intact batches, or the index. */
  readonly batches: readonly Batch[];
  /** The moments before the first damaged or missing batch. */
  readonly changes: readonly MomentChange[];
  readonly damage: readonly { readonly key: string; readonly problem: string }[];
}

export async function readBatch(repository: Repository, key: string) {
  const found = await readUnlessNewer(repository, key, (bytes) => decodeBatch(key, bytes));
  return found ?? { ok: false as const, problem: 'It no longer exists.' };
}

export async function readPeriod({ repository }: ArchiveLocation, period: Period): Promise<PeriodContent> {
  const found = await TaskPool.each(period.sources, READS_AT_A_TIME, async (key) => ({
    key,
    read: await readBatch(repository, key),
  }));
  const batches: Batch[] = [];
  const changes: MomentChange[] = [];
  const damage: PeriodContent['damage'][number][] = [];
  let previous = 0;
  for (const { key, read } of found) {
    const sequence = parseSummary(key)?.batches ?? 0;
    if (period.isOpen && sequence !== previous + 1)
      damage.push({
        key,
        problem: `An earlier batch is missing: its name begins with ${batchNumber(previous + 1)}.`,
      });
    previous = sequence;
    if (read.ok) batches.push(read.value);
    else damage.push({ key, problem: read.problem });
    if (read.ok && damage.length === 0) changes.push(...read.value.moments);
  }
  return { batches, changes, damage };
}

/** Reads the batches of compacted periods, which no restore needs and which only wait for a prune. Returns the damaged ones. */
export async function findDamagedLeftovers(location: ArchiveLocation): Promise<PeriodContent['damage']> {
  const { repository, clusterId } = location;
  const compacted = (await listPeriods(location)).filter(
    ({ isOpen, mayHaveBatches }) => !isOpen && mayHaveBatches,
  );
  const listings = await TaskPool.each(compacted, READS_AT_A_TIME, ({ id }) =>
    toArray(repository.list(batchesPrefix(clusterId, id))),
  );
  const found = await TaskPool.each(listings.flat().filter(parseBatchKey), READS_AT_A_TIME, async (key) => {
    // A prune may have deleted the batch since it was listed.
    const read = await readUnlessNewer(repository, key, (bytes) => decodeBatch(key, bytes));
    return read === undefined || read.ok ? [] : [{ key, problem: read.problem }];
  });
  return found.flat();
}

/** Lists the entries in the batches of the open periods. It reads only the newest intact batch of each. */
export async function listBatchedSpans(
  location: ArchiveLocation,
  periods?: readonly Period[],
): Promise<LogletSpan[]> {
  const open = (periods ?? (await listRecentPeriods(location))).filter(({ isOpen }) => isOpen);
  const found = await TaskPool.each(open, READS_AT_A_TIME, async ({ sources }) => {
    for (const key of sources.toReversed()) {
      const batch = await readBatch(location.repository, key);
      if (batch.ok) return [...batch.value.earlier, ...batch.value.runs.map(({ bytes: _, ...span }) => span)];
    }
    return [];
  });
  return found.flat();
}
