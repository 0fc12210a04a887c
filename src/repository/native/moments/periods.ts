import { grouped } from '../../../core/compare.ts';
import type { ClusterId } from '../../../core/ids.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { listed, type Repository, readUnlessNewer } from '../../repository.ts';
import {
  type Batch,
  batchesPrefix,
  decodeBatch,
  type LogletSpan,
  type PeriodSummary,
  parsePeriodKey,
  parseSummary,
  periodsPrefix,
  stoppedKey,
} from './format.ts';
import { type MomentChange, rankMoment } from './moment.ts';

/** The backups of one cluster. A `LogArchive` is one. */
export interface ArchiveLocation {
  readonly repository: Repository;
  readonly clusterId: ClusterId;
}

/** A few minutes of one follower's work. */
export interface Period extends PeriodSummary {
  readonly id: string;
  /** An open period has no index yet, so its entries may exist only in its batches. */
  readonly isOpen: boolean;
  /** True if the operator has declared that no follower continues after this period. */
  readonly isStopped: boolean;
  /** The objects that hold its moments: the batches of an open period, and otherwise the index. */
  readonly sources: readonly string[];
  /** Its marker and its indexes. */
  readonly keys: readonly string[];
}

export const PERIOD_MS = 300_000;
const EMPTY_PERIOD: PeriodSummary = { batches: 0, firstAt: 0, lastAt: 0, rank: rankMoment(undefined) };
const READS_AT_A_TIME = 16;

/** Reads only keys: one listing, and another for each open period. */
export async function listPeriods({ repository, clusterId }: ArchiveLocation): Promise<Period[]> {
  const named = grouped(await listed(repository, periodsPrefix(clusterId), parsePeriodKey), ({ id }) => id);
  return await TaskPool.each([...named], READS_AT_A_TIME, async ([id, own]) => {
    const keys = own.map(({ key }) => key);
    // If a period was closed for a stalled follower, that follower may write a second, longer index.
    const index = keys.findLast((key) => parseSummary(key) !== undefined);
    const sources =
      index === undefined
        ? await listed(repository, batchesPrefix(clusterId, id), (key) => parseSummary(key) && key)
        : [index];
    const summary = parseSummary(sources.at(-1) ?? '') ?? EMPTY_PERIOD;
    return {
      ...summary,
      id,
      isOpen: index === undefined,
      isStopped: keys.includes(stoppedKey(clusterId, id)),
      sources,
      keys,
    };
  });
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
      damage.push({ key, problem: 'The batch before it is missing.' });
    previous = sequence;
    if (read.ok) batches.push(read.value);
    else damage.push({ key, problem: read.problem });
    if (read.ok && damage.length === 0) changes.push(...read.value.moments);
  }
  return { batches, changes, damage };
}

/** Lists the entries in the batches of the open periods. It reads only the newest intact batch of each. */
export async function listBatchedSpans(
  location: ArchiveLocation,
  periods?: readonly Period[],
): Promise<LogletSpan[]> {
  const open = (periods ?? (await listPeriods(location))).filter(({ isOpen }) => isOpen);
  const found = await TaskPool.each(open, READS_AT_A_TIME, async ({ sources }) => {
    for (const key of sources.toReversed()) {
      const batch = await readBatch(location.repository, key);
      if (batch.ok) return [...batch.value.earlier, ...batch.value.runs.map(({ bytes: _, ...span }) => span)];
    }
    return [];
  });
  return found.flat();
}
