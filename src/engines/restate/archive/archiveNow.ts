import { PortError } from '../../../core/errors.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { steadyClock } from '../../../system/ports.ts';
import type { BackedUpRestate } from '../context.ts';
import { Archiver, type Round } from './archiver.ts';

/** The totals of all rounds of one call. */
export interface ArchivedNow extends Pick<Round, 'history' | 'isNewHistory' | 'records' | 'storedBytes'> {
  readonly archive: RecordArchive;
}

/** Covers the election of a leader and the extension of its log. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 200;

/**
 * Archives every record that was committed before this call, or before `notBefore` by the nodes' clocks. It
 * is safe while a follower runs. Throws `PortError` if a log cannot be read to its tail; the records that
 * were archived until then remain.
 */
export async function archiveNow(
  context: BackedUpRestate & { readonly notBefore?: number },
  onProgress: (records: number) => void = () => {},
): Promise<ArchivedNow> {
  const { signal } = context;
  const clock = steadyClock(context.clock);
  const archiver = new Archiver(context, { isFollower: false });
  const total = { isNewHistory: false, records: 0, storedBytes: 0 };
  let progressedAt = clock.now();
  let calledAt: number | undefined;
  try {
    for (;;) {
      signal?.throwIfAborted();
      const round = await archiver.runRound();
      const { history, isNewHistory, records, storedBytes, hasMore, obstacles } = round;
      // The history must also claim this time, so that a restore to the moment of this call is accepted.
      calledAt ??= Math.max(archiver.clock.now(), context.notBefore ?? 0);
      total.isNewHistory ||= isNewHistory;
      total.records += records;
      total.storedBytes += storedBytes;
      onProgress(total.records);
      const { archive } = archiver;
      const isComplete = obstacles.length === 0 && (round.completeUntil ?? -1) >= calledAt;
      if (isComplete && archive !== undefined) {
        if (records > 0) await archiver.confirmEnds();
        return { ...total, archive, history };
      }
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
