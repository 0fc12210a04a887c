import { type ArchiveReport, toLogRange } from '../../../core/restate/restore/archiveReport.ts';
import { isFollowed } from '../../../core/restate/restore/history.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { ArchiveCheck, type CheckedArchive } from '../../../repository/restate/records/check.ts';
import type { ArchiveProblem } from '../../../repository/restate/records/format.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { readSavedListing } from '../../../repository/restate/records/savedListing.ts';

export function toProblemReport({ records, ...problem }: ArchiveProblem): ArchiveReport['problems'][number] {
  return { ...problem, ...(records && { records: toLogRange(records) }) };
}

/**
 * Describes the archive from listings, without downloading its chunks. Returns `undefined` if nothing was
 * ever archived.
 */
export async function describeArchive(archive: RecordArchive): Promise<ArchiveReport | undefined> {
  const { repository, fingerprint } = archive;
  const check = new ArchiveCheck(await KnownDamage.read(repository, fingerprint), fingerprint);
  return toReport(await check.runTwiceIfDamaged());
}

/**
 * Like `describeArchive`, but relies on the follower's last listing for the chunks of records that only
 * older moments need, and then sets `olderCheckedAt`. Any sign of damage makes it list everything.
 */
export async function describeFollowedArchive(
  archive: RecordArchive,
  now: number,
): Promise<ArchiveReport | undefined> {
  const { repository, fingerprint } = archive;
  const saved = await readSavedListing(archive, now);
  if (saved === undefined || saved.logs.length === 0) return await describeArchive(archive);
  const check = new ArchiveCheck(await KnownDamage.read(repository, fingerprint), fingerprint, {
    assumesUntil: (history, { logId, from }) =>
      saved.logs.find((log) => log.history === history && log.logId === logId && log.from <= from)?.to ??
      from,
  });
  const checked = await check.run();
  if (checked.problems.length > 0) return await describeArchive(archive);
  const report = toReport(checked);
  const hasAssumed = checked.listings.some(({ isPartial }) => isPartial);
  return report && hasAssumed ? { ...report, olderCheckedAt: saved.listedAt } : report;
}

function toReport({ histories, problems, restorable, ends }: CheckedArchive): ArchiveReport | undefined {
  if (histories.length === 0 && problems.length === 0) return undefined;
  return {
    histories: histories.map(({ number, start, ...progress }) => ({
      number,
      startedAt: start.at,
      reason: start.reason,
      gaps: start.gaps.map(toLogRange),
      rolledBack: (start.rolledBack ?? []).map(String),
      completeUntil: ends.get(number) ?? null,
      isFollowed: isFollowed(progress, histories),
      logs: progress.logs.map(({ logId, from, next }) => toLogRange({ logId, from, to: next })),
    })),
    restorable: [...restorable],
    problems: problems.map(toProblemReport),
  };
}
