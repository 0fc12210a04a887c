import { PortError } from '../../../core/errors.ts';
import type { History } from '../../../core/restate/history.ts';
import type { RecordArchive } from '../../../repository/restateRecords/RecordArchive.ts';
import { Archiver, type ArchiverDeps } from './Archiver.ts';

export interface ArchivedNow {
  readonly archive: RecordArchive;
  readonly history: History;
  /** Whether this call began the history. */
  readonly isNewHistory: boolean;
  readonly records: number;
  readonly storedBytes: number;
}

/** Covers the election of a leader and the extension of its log. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 200;

/**
 * Archives every record that was committed before this call. It is safe while a follower runs. Throws `PortError` if a
 * log cannot be read to its tail; the records that were archived until then remain.
 */
export async function archiveNow(
  deps: ArchiverDeps & { readonly signal?: AbortSignal | undefined },
  onProgress: (records: number) => void = () => {},
): Promise<ArchivedNow> {
  const { clock, signal } = deps;
  const archiver = new Archiver(deps, { isFollower: false });
  const total = { isNewHistory: false, records: 0, storedBytes: 0 };
  const began = clock.now();
  let progressedAt = began;
  try {
    for (;;) {
      signal?.throwIfAborted();
      const { history, isNewHistory, records, storedBytes, hasMore, obstacles } = await archiver.runRound();
      total.isNewHistory ||= isNewHistory;
      total.records += records;
      total.storedBytes += storedBytes;
      onProgress(total.records);
      const { archive } = archiver;
      // Trust `completeUntil` only if this call wrote it, because another writer's clock may be ahead.
      const isComplete = storedBytes > 0 && obstacles.length === 0 && (history.completeUntil ?? -1) >= began;
      if (isComplete && archive !== undefined) return { ...total, archive, history };
      if (hasMore && records > 0) progressedAt = clock.now();
      if (clock.now() - progressedAt > PATIENCE_MS)
        throw new PortError('unavailable', {
          subject: 'archive the records',
          message: obstacles.join(' ') || 'the cluster has no log',
        });
      if (!hasMore) await clock.sleep(RETRY_MS, signal);
    }
  } finally {
    await archiver.close();
  }
}
