import { z } from 'zod';
import { withoutKnownDamage } from '../../../repository/checks/knownDamage.ts';
import { newestFirst } from '../../../repository/native/moments/moments.ts';
import { listRecentPeriods } from '../../../repository/native/moments/periods.ts';
import { steadyClock } from '../../../system/ports.ts';
import { backOffMs } from '../../../system/retry.ts';
import type { LogDataBackup } from '../backup/backupData.ts';
import type { DataBackup } from '../cluster.ts';
import { Archiver } from './archiver.ts';

export const recordedMomentSchema = z.object({
  /** The time to which `restore --to latest` returns, or `null` if no complete moment was recorded. */
  at: z.number().nullable(),
  /** Why none was recorded. */
  problem: z.string().exactOptional(),
  /** The logs that an incomplete moment, which was recorded instead, does not protect. */
  incomplete: z.array(z.string()).readonly().exactOptional(),
});
export type RecordedMoment = z.output<typeof recordedMomentSchema>;

/** This outlasts a reconfiguration, and lets the archiver notice a log that trims eagerly. */
const PATIENCE_MS = 6_000;
const RETRY = { firstMs: 100, mostMs: 1_000 } as const;

/**
 * Ends a single backup with a moment, as a follower would record it, so that the backup can be restored as a whole.
 * `saved` are the results of the backups that have just compared each log with the repository.
 */
export async function recordMoment(
  { cluster, archive, writtenBy }: DataBackup & { readonly writtenBy: string },
  saved: readonly LogDataBackup[],
): Promise<RecordedMoment> {
  const clock = steadyClock(cluster.clock);
  // Waiting does not help a log whose backup has just failed, so the other logs get their moment at once.
  const patienceMs = saved.every(({ outcome }) => outcome === 'done') ? PATIENCE_MS : 0;
  const [periods, intact] = await Promise.all([
    listRecentPeriods(archive),
    withoutKnownDamage(archive.repository, archive.clusterId),
  ]);
  const [newest] = newestFirst(periods);
  const archiver = new Archiver(
    { cluster, archive: archive.withRepository(intact), writtenBy },
    // A single backup must not hide that a follower has died.
    { incompleteAfterMs: patienceMs, isSingle: !newest?.isFollowed, endsAtMoment: true, saved },
  );
  try {
    let deadline: number | undefined;
    for (let failures = 0; ; ) {
      const isLastTry = clock.now() >= (deadline ?? (patienceMs === 0 ? 0 : Infinity));
      const { momentAt, obstacle, incomplete, hasMore, failure } = await archiver.runRound();
      deadline ??= clock.now() + patienceMs;
      if (momentAt === undefined && hasMore) continue;
      if (momentAt === undefined && !isLastTry) {
        await clock.sleep(backOffMs(RETRY, failures++));
        continue;
      }
      await archiver.close();
      if (momentAt !== undefined) return { at: archiver.writer.clock.toDate(momentAt) };
      const problem = failure?.message ?? obstacle ?? 'The logs kept changing.';
      return { at: null, problem, ...(incomplete && { incomplete }) };
    }
  } finally {
    archiver.abandon();
  }
}
