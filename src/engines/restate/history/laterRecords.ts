import { attempt, ignoreDrError, ignorePortError, isPortError, refusal } from '../../../core/errors.ts';
import { type ArchivedRecord, findExtent } from '../../../core/restate/history.ts';
import type { StateReplay } from '../../../core/restate/objectHistory.ts';
import { ArchiveDamage, type HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import type { RestateConnection } from '../../connection.ts';
import { type ClusterView, ClusterWatch } from '../archive/clusterWatch.ts';
import { emptyExtent, LogTailer } from '../archive/logTailer.ts';
import { toMilliseconds } from '../moments/scan.ts';
import { decodeActivity } from './activity.ts';

/** Reads the chains of the running cluster. Throws `E_WRONG_CLUSTER` if the addresses lead to another one. */
export async function viewCluster({ cluster, clock, config }: RestateConnection): Promise<ClusterView> {
  const watch = new ClusterWatch({ cluster, clock, expected: config.cluster });
  const view = await ignoreDrError(() => watch.poll(), 'E_WRONG_CLUSTER');
  if (view !== undefined) return view;
  throw refusal('E_WRONG_CLUSTER', {
    message: `The nodes do not belong to the cluster that ${config.file} describes.`,
    hint: '`vlog-dr assess` shows which cluster they belong to.',
  });
}

/** The next record to read in one log. */
export interface LogPosition {
  readonly logId: number;
  readonly next: bigint;
}

/**
 * Returns a position in each log before which all records are applied, so that a later query sees their
 * effects.
 */
export async function readAppliedPositions({ cluster }: RestateConnection): Promise<LogPosition[]> {
  const replicas = (await ignorePortError(() => cluster.replicas())) ?? [];
  const positions = new Map<number, bigint>();
  // A deposed leader may still be listed. The lower position is the safe one.
  for (const { partitionId, appliedLsn, leads } of replicas)
    if (leads && appliedLsn < (positions.get(partitionId) ?? Infinity))
      positions.set(partitionId, appliedLsn);
  return [...positions].map(([logId, applied]) => ({ logId, next: applied + 1n }));
}

export interface LaterRecords {
  readonly from: readonly LogPosition[];
  readonly archive?: HistoryReader | undefined;
  /** If given, the records that follow the archive are read from the log-servers. */
  readonly view?: ClusterView | undefined;
  /** Each log ends before its first record that was created after this time. */
  readonly until?: number | undefined;
}

const LOGS_AT_A_TIME = 4;
const READ_BYTES = 4 * 1024 * 1024;

/**
 * Adds the records after these positions to a replay. Returns the logs that could not be read or decoded to
 * their ends.
 */
export async function replayRecords(
  connection: RestateConnection,
  replay: StateReplay,
  later: LaterRecords,
): Promise<number[]> {
  const { from, until = Infinity } = later;
  const stage = connection.reporter.stage('reading the later changes');
  let count = 0;
  const incomplete = await TaskPool.each(from, LOGS_AT_A_TIME, async (position) => {
    let isComplete = true;
    for await (const records of readLog(connection, later, position)) {
      if (records === 'unreadable') return [position.logId];
      for (const record of records) {
        const at = toMilliseconds(record);
        if (at > until) return isComplete ? [] : [position.logId];
        const activity = decodeActivity(record.body);
        if (activity === 'unreadable') isComplete = false;
        else if (activity !== undefined) replay.add(activity, { lsn: record.lsn, at });
        count += 1;
      }
      stage.update(`${count} records`);
    }
    return isComplete ? [] : [position.logId];
  });
  stage.done(`${count} records`);
  return incomplete.flat();
}

/**
 * Yields the archived records of a log, and then those that only the log-servers have, up to the current
 * tail.
 */
async function* readLog(
  connection: RestateConnection,
  { archive, view, until = Infinity }: LaterRecords,
  { logId, next: start }: LogPosition,
): AsyncIterable<readonly ArchivedRecord[] | 'unreadable'> {
  let next = start;
  const archived = archive && findExtent(archive.history, logId);
  try {
    for await (const records of archive?.read(logId, { from: next, to: archived?.next ?? next }) ?? []) {
      yield records;
      next += BigInt(records.length);
    }
    if (until <= (archive?.history.completeUntil ?? 0)) return;
  } catch (error) {
    if (!(error instanceof ArchiveDamage)) throw error;
  }
  if (view === undefined) return yield 'unreadable';
  const tailer = new LogTailer(connection, logId);
  // With the archive's own extent, the tailer checks that the log still continues the archive.
  let extent = archived?.next === next ? archived : emptyExtent(logId, view.logs.get(logId) ?? [], next);
  // A busy log never stops growing, so reading ends at the first tail that was seen.
  for (let tail: bigint | undefined; tail === undefined || extent.next < tail; ) {
    const step = await attempt(() => tailer.readOn(view, extent, READ_BYTES));
    if (isPortError(step) || step.kind !== 'read') return yield 'unreadable';
    yield step.records;
    tail ??= step.tail;
    extent = step.extent;
    if (step.obstacle !== undefined && !step.hasMore) return yield 'unreadable';
  }
}
