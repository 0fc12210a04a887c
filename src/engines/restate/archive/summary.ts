import { type ArchiveReport, toLogRange } from '../../../core/restate/restore/archiveReport.ts';
import { isFollowed } from '../../../core/restate/restore/history.ts';
import { KnownDamage } from '../../../repository/checks/knownDamage.ts';
import { ArchiveCheck } from '../../../repository/restate/records/check.ts';
import type { ArchiveProblem } from '../../../repository/restate/records/format.ts';
import type { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';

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
  const { histories, problems, restorable, ends } = await check.runTwiceIfDamaged();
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
