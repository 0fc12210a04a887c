import { DrError, ignorePortError, PortError } from '../../../core/errors.ts';
import { findExtent } from '../../../core/restate/restore/history.ts';
import type { BaseLog, BaseSnapshot } from '../../../repository/restate/bases/format.ts';
import type { HistoryReader } from '../../../repository/restate/records/historyReader.ts';
import { readSnapshotTime } from '../../../repository/restate/records/moments.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { TaskPool } from '../../../system/concurrency.ts';
import { steadyClock } from '../../../system/ports.ts';
import { retry } from '../../../system/retry.ts';
import { type ClusterView, ClusterWatch, type WatchedCluster } from './clusterWatch.ts';
import { LargeRecordLane } from './largeRecordLane.ts';
import { LogTailer } from './logTailer.ts';

/** The node that stamped a record and the node that took a snapshot may disagree by this much. */
const TOLERANCE_MS = 1_000;
/** Covers the election of a leader and the extension of its log. */
const RETRYING = { forMs: 30_000, everyMs: 500 };
/** Nodes do not come back from a rollback sooner than this. */
const RESTART_MS = 5_000;
const LOGS_AT_A_TIME = 4;

/** Keeps the effects of records that a log has lost out of a base. */
export class RollbackGuard {
  readonly #context: WatchedCluster;
  readonly #watch: ClusterWatch;
  readonly #lane = new LargeRecordLane();
  #view: Promise<ClusterView> | undefined;
  #history: Promise<HistoryReader | undefined> | undefined;

  constructor(context: WatchedCluster) {
    this.#context = context;
    this.#watch = new ClusterWatch(context);
  }

  /**
   * Checks a snapshot that was not just taken. After a volume has gone back in time, the newest snapshot in
   * Restate's destination may contain lost records, and Restate keeps it as the newest until the log has
   * passed its LSN. Such a snapshot is older than the record that now has its last LSN, or there is no such
   * record.
   *
   * If that record was trimmed, the archive's copy can still show that the snapshot is stale. It cannot show
   * the opposite, because the copy may itself be from before the rollback.
   */
  async checkSnapshot(
    logId: number,
    snapshot: Pick<BaseSnapshot, 'lsn' | 'metadata'>,
    archive: RecordArchive,
  ): Promise<'valid' | 'stale' | 'unchecked'> {
    const isLater = (createdAt: bigint): boolean =>
      Number(createdAt / 1_000_000n) > (readSnapshotTime(snapshot) ?? Infinity) + TOLERANCE_MS;
    const createdAt = await this.#readCreationTime(logId, snapshot.lsn);
    if (createdAt !== 'trimmed') return createdAt === 'none' || isLater(createdAt) ? 'stale' : 'valid';
    const archived = await ignorePortError(() => this.#readArchivedTime(archive, logId, snapshot.lsn));
    return archived !== undefined && isLater(archived) ? 'stale' : 'unchecked';
  }

  /**
   * Runs `work`, and returns whether the logs then still have their last records before `end`. The archive
   * notices a rollback only if it loses archived records. `at` is the time by which the ends had been read.
   */
  async keepsEnds(logs: readonly BaseLog[], work: () => Promise<void>, at = Infinity): Promise<boolean> {
    const readAll = () =>
      TaskPool.each(logs, LOGS_AT_A_TIME, ({ logId, end }) => this.#readCreationTime(logId, end - 1n));
    const clock = steadyClock(this.#context.clock);
    const began = clock.now();
    const before = await readAll();
    // If the first reading had to wait, the rollback may have come before it. Its records are then later than
    // the base.
    const isLater = before.some(
      (one) => typeof one === 'bigint' && Number(one / 1_000_000n) > at + TOLERANCE_MS,
    );
    if (isLater && clock.now() - began > RESTART_MS) return false;
    await work();
    const after = await readAll();
    return after.every((one, index) => one === 'trimmed' || (one !== 'none' && one === before[index]));
  }

  async #readArchivedTime(archive: RecordArchive, logId: number, lsn: bigint): Promise<bigint | undefined> {
    this.#history ??= archive.openNewest();
    const reader = await this.#history;
    const extent = reader && findExtent(reader.history, logId);
    if (reader === undefined || extent === undefined || lsn < extent.from || lsn >= extent.next)
      return undefined;
    return await reader.readCreationTime(logId, lsn);
  }

  #readCreationTime(logId: number, lsn: bigint): Promise<bigint | 'none' | 'trimmed'> {
    return retry(this.#context.clock, RETRYING, async () => {
      // The logs are read concurrently, and share one poll.
      this.#view ??= this.#watch.poll().finally(() => {
        this.#view = undefined;
      });
      const record = await new LogTailer(this.#context, logId).readOne(await this.#view, lsn, this.#lane);
      if (record !== 'unreachable') return typeof record === 'string' ? record : record.createdAt;
      throw new PortError('unavailable', {
        subject: `restate log ${logId}`,
        message: `record ${lsn} cannot be read`,
      });
    });
  }
}

export function staleSnapshotError(url: string, partitionId: number, lsn: bigint): DrError {
  return new DrError('E_BAD_SNAPSHOT', {
    message:
      `The newest snapshot of partition ${partitionId} contains records that its log no longer has, ` +
      'because the log went back in time. No base was written.',
    hint:
      `Restate replaces that snapshot only after the log has passed record ${lsn}. ` +
      `To continue at once, rename ${partitionId}/latest.json in ${url}.`,
  });
}
