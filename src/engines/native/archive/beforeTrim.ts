import { asFailure } from '../../../core/errors.ts';
import type { LogId, Position } from '../../../core/ids.ts';
import { MAX_LAG_MS } from '../../../core/restate/restore/archiveReport.ts';
import { withCatalogue } from '../../../repository/native/catalogue/store.ts';
import { viewIncomplete } from '../../../repository/native/moments/incomplete.ts';
import { newestFirst } from '../../../repository/native/moments/moments.ts';
import {
  type ArchiveLocation,
  listBatchedSpans,
  listRecentPeriods,
} from '../../../repository/native/moments/periods.ts';
import { listStored } from '../../../repository/native/moments/stored.ts';
import { NoAccess } from '../../../repository/optionalAccess.ts';
import { waitAtMost } from '../../../system/hedge.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { Cluster } from '../cluster.ts';

/** The trim may be needed to free a full disk, so neither a dead follower nor the repository can prevent it. */
const SCHEDULE = { forMs: 10_000, everyMs: 500 } as const;

/** Gives the follower time to archive the entries that a trim will delete, and warns if it does not. */
export async function awaitArchived(
  { archive, clock, reporter }: Cluster,
  logId: LogId,
  trimPoint: Position,
): Promise<void> {
  if (archive === undefined) return;
  const location = archive.withRepository(withCatalogue(archive.repository, clock));
  const observe = () =>
    waitAtMost(
      clock,
      SCHEDULE.forMs,
      isArchived(location, logId, { end: trimPoint, now: clock.now() }).catch(asFailure),
    );
  const outcome = await pollUntil(clock, SCHEDULE, observe, (result) => result !== false);
  if (outcome === true) return;
  reporter.warn(
    outcome instanceof NoAccess
      ? `Trimming log ${logId} without checking that the entries are archived, because this host has no access to the repository.`
      : `Trimming entries of log ${logId} that may not be archived. Check the follower and the repository.`,
  );
}

/**
 * Also true if no follower is expected to archive the log. An application may trim often, so it is not made to wait
 * for a follower that is down.
 */
async function isArchived(
  archive: ArchiveLocation,
  logId: LogId,
  { end, now }: { readonly end: Position; readonly now: number },
): Promise<boolean | 'follower is down'> {
  const periods = await listRecentPeriods(archive);
  const [newest] = newestFirst(periods);
  if (!newest?.isFollowed) return true;
  if ((await listBatchedSpans(archive, periods)).some((span) => span.logId === logId && span.to >= end))
    return true;
  const stored = [...(await listStored(archive, logId)).values()];
  if (stored.some(({ objects }) => objects.some(({ to }) => to >= end))) return true;
  if (now - newest.lastAt <= MAX_LAG_MS) return false;
  // While another log is in trouble, the follower records only incomplete moments.
  const [incomplete] = newestFirst(await listRecentPeriods(viewIncomplete(archive)));
  return now - (incomplete?.lastAt ?? 0) > MAX_LAG_MS && 'follower is down';
}
