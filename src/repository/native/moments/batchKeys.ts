import { SECOND_MS } from '../../../core/quantities.ts';
import { TaskPool, toArray } from '../../../system/concurrency.ts';
import { endOfPrefix } from '../../keyRange.ts';
import type { ArchiveLocation } from '../location.ts';
import { allBatchesPrefix, batchesPrefix, type PeriodSummary, parseBatchKey } from './format.ts';

/** A period that has a marker or an index. */
export interface MarkedPeriod {
  readonly id: string;
  /** Absent if the period is open. */
  readonly index: PeriodSummary | undefined;
  /** A prune deletes the marker after the batches. */
  readonly hasMarker: boolean;
}

/** Fewer keys than this are not worth the request that skips them. */
const PAGE_KEYS = 1_000;
/** A running follower records a moment at least twice within this time. */
const INTERRUPTION_MS = 10 * SECOND_MS;
const LISTINGS_AT_A_TIME = 16;

/**
 * Lists the batches of the open periods, including those of periods that have lost their marker. `marked` is ascending.
 * `from` is the id at which the search for such periods begins.
 */
export async function listBatchKeys(
  { repository, clusterId }: ArchiveLocation,
  marked: readonly MarkedPeriod[],
  from?: string,
): Promise<string[]> {
  const prefix = allBatchesPrefix(clusterId);
  const skipped = findCompactedRuns(marked.filter(({ id }) => id >= (from ?? '')));
  const searched = [...skipped, undefined].map((next, index) => {
    const previous = skipped[index - 1];
    const after = previous ? endOfPrefix(batchesPrefix(clusterId, previous.last)) : from && prefix + from;
    return { prefix, range: { after, before: next && prefix + next.first } };
  });
  const earlier = marked
    .filter(({ id, index }) => index === undefined && id < (from ?? ''))
    .map(({ id }) => ({ prefix: batchesPrefix(clusterId, id), range: undefined }));
  const found = await TaskPool.each([...earlier, ...searched], LISTINGS_AT_A_TIME, (one) =>
    toArray(repository.list(one.prefix, one.range)),
  );
  return found.flat().filter(parseBatchKey);
}

/**
 * Object Lock keeps the batches of compacted periods for days. No period can be missing among those that follow each
 * other without an interruption, so their batches need not be listed.
 */
function findCompactedRuns(
  periods: readonly MarkedPeriod[],
): { readonly first: string; readonly last: string }[] {
  const runs: { readonly first: string; last: string; lastAt: number; batches: number }[] = [];
  let run: (typeof runs)[number] | undefined;
  for (const { id, index, hasMarker } of periods) {
    if (index === undefined || index.firstAt > (run?.lastAt ?? 0) + INTERRUPTION_MS) run = undefined;
    if (index === undefined) continue;
    if (run === undefined) {
      run = { first: id, last: id, lastAt: 0, batches: 0 };
      runs.push(run);
    }
    run.last = id;
    run.lastAt = Math.max(run.lastAt, index.lastAt);
    if (hasMarker) run.batches += index.batches;
  }
  return runs.filter(({ batches }) => batches >= PAGE_KEYS);
}
