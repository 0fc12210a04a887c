import { sumBy } from '../../../core/compare.ts';
import { ignorePortError } from '../../../core/errors.ts';
import { countRecords, type Selection } from '../../../core/restate/objects/selection.ts';
import type { LogTail } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { withProgress } from '../../../system/progress.ts';
import type { RestateContext } from '../context.ts';
import type { Progress } from '../moments/source.ts';
import { findTail, TAIL_MS } from '../observe/tails.ts';

/** Each query takes CPU time from the replay, so queries are frequent only when its end is near. */
const POLL = { leastMs: 250, mostMs: 2_000 };

/**
 * Reports the progress of the partitions until each has applied its restored records on some node, or none
 * has advanced for `stalledMs`. It proves nothing: the caller must still check that the partitions answer.
 */
export async function followReplay(
  context: RestateContext & Progress,
  logs: Selection['logs'],
  stalledMs: number,
): Promise<void> {
  const { cluster, clock } = context;
  const total = countRecords(logs);
  await withProgress(context, { title: 'applying the records', total, unit: 'records' }, async (advance) => {
    let [done, idleMs, sleptMs] = [0, 0, 0];
    while (idleMs <= stalledMs) {
      const askedAt = clock.now();
      const replicas = (await ignorePortError(() => cluster.replicas())) ?? [];
      const counts = logs.map(({ logId, from, end }) => {
        const own = replicas.filter(({ partitionId }) => partitionId === Number(logId));
        const next = Math.max(0, ...own.map(({ appliedLsn }) => Number(appliedLsn) + 1));
        return { applied: Math.min(next, Number(end)) - Number(from), isDone: next >= end };
      });
      const gained = Math.max(0, sumBy(counts, ({ applied }) => Math.max(0, applied)) - done);
      advance(gained);
      done += gained;
      if (counts.every(({ isDone }) => isDone)) return;
      idleMs = gained > 0 ? 0 : idleMs + sleptMs + Math.max(0, clock.now() - askedAt);
      const wantedMs = gained > 0 ? (sleptMs * (total - done)) / gained / 2 : idleMs / 10;
      sleptMs = Math.min(POLL.mostMs, Math.max(POLL.leastMs, wantedMs));
      await clock.sleep(sleptMs);
    }
  });
}

/** Allows a node to download 5 MB and to apply 1,000 records per second. */
export function allowReplayMs(logs: Selection['logs']): number {
  return TAIL_MS + countRecords(logs) + sumBy(logs, ({ snapshotBytes }) => snapshotBytes / 5_000);
}

const STALLED_MS = 15_000;

/** Waits until every partition has applied its restored records, and calls it as a client does. */
export async function awaitPartitions(
  context: RestateContext & Progress,
  logs: Selection['logs'],
): Promise<LogTail[]> {
  // A partition shows no progress while its node downloads the snapshot, typically at 50 MB/s or more.
  const downloadMs = sumBy(logs, ({ snapshotBytes }) => snapshotBytes / 50_000);
  await followReplay(context, logs, STALLED_MS + downloadMs);
  return await Promise.all(logs.map((log) => findTail(context, log, allowReplayMs(logs))));
}
