import { describeUnusable, type Span } from '../../archive.ts';
import { nextCommand } from '../../commandLine.ts';
import { largest, omitUndefined, smallest } from '../../compare.ts';
import type { LogId, LogletId } from '../../ids.ts';
import type { IncompleteMoment } from '../../native/incompleteMoment.ts';
import { MAX_LAG_MS } from '../../restate/restore/archiveReport.ts';
import { durationText, momentText } from '../../text.ts';
import type { Assessment } from '../assessment.ts';
import type { Finding } from '../finding.ts';
import { severityOf } from '../finding.ts';

/** How far a moment or a restore point reaches. */
export interface CutExtent {
  readonly at: number;
  /** The sum of its logs' ends. */
  readonly entries: bigint;
  /** The end of each log, and the loglet of its last entry. After a routine check, these may be earlier ends. */
  readonly ends: readonly {
    readonly logId: LogId;
    readonly end: bigint;
    readonly logletId: LogletId | undefined;
  }[];
}

/** The backups that remain after the loss of every server. */
export interface ArchiveState {
  /** Absent if no follower has archived a moment. */
  readonly report?: NonNullable<Assessment['archive']>;
  readonly isFollowed?: boolean;
  /** The newest moment or restore point that can be restored. */
  readonly newest?: CutExtent;
  /** The newest moment, if it is incomplete. */
  readonly newer?: (IncompleteMoment & { readonly entries: bigint }) | undefined;
  /** The entries that are not in data objects yet. */
  readonly batched: readonly (Span & { readonly logletId: LogletId })[];
}

/** A broken cluster yields no moments, so the archive's lag is reported only if none of the `others` is critical. */
export function findArchiveProblems(state: ArchiveState | undefined, others: readonly Finding[]): Finding[] {
  if (state?.report === undefined) return [];
  const isBroken = others.some((one) => severityOf(one) === 'critical');
  const { problems, restorable, lagSeconds } = state.report;
  const [[first], range] = [problems, restorable.at(-1)];
  const found: Finding[] = [];
  if (first !== undefined)
    found.push({
      code: 'ARCHIVE_DAMAGED',
      message:
        `${describeUnusable(first)} ${first.problem} ` +
        (problems.length > 1 ? 'Other objects are affected too; see `vlog-dr backups list`. ' : '') +
        `No archived moment${range ? ` after ${momentText(range.until)}` : ''} can be restored. ` +
        `${state.isFollowed ? 'The follower' : 'A backup'} uploads the entries again if the LogServers still have them.`,
      ...(!state.isFollowed && !blocksBackup(others) && { next: nextCommand('backup') }),
    });
  if (!isBroken && state.isFollowed && lagSeconds * 1_000 > MAX_LAG_MS)
    found.push({
      code: 'ARCHIVE_BEHIND',
      message:
        `The newest ${state.newer ? 'complete' : 'archived'} moment is ${durationText(lagSeconds * 1_000)} old by this machine's clock. ` +
        'Check that `vlog-dr backup --follow` is running, and read its alarms. ' +
        'If you have stopped it permanently, run `vlog-dr backup --stop-following`.',
    });
  return found;
}

/** A backup is no remedy while it would fail for another reason. */
function blocksBackup(findings: readonly Finding[]): boolean {
  return findings.some(({ code }) =>
    ['BACKUP_DIFFERS', 'POSITIONS_REUSED', 'REPOSITORY_UNREACHABLE'].includes(code),
  );
}

/** For backups that have entries, but neither a moment nor a restore point. A broken cluster could record none. */
export function reportMissingMoment(others: readonly Finding[]): Finding[] {
  if (blocksBackup(others) || others.some((one) => severityOf(one) === 'critical')) return [];
  const message = 'The backups have entries, but no moment, so `restore --to latest` would refuse.';
  return [{ code: 'ARCHIVE_MISSING', message, next: nextCommand('backup') }];
}

/**
 * Counts the entries that the loss of every server would cost now, unless the end of every log is unknown. Without a
 * moment, each log is restored by itself, which also returns the `heldLater` entries that follow a lost object.
 */
export function estimateTotalLoss(
  state: Pick<ArchiveState, 'newest' | 'newer'> | undefined,
  logs: Assessment['logs'],
  heldLater: ReadonlyMap<LogId, bigint>,
): Assessment['ifAllLost'] {
  const unknownLogs = logs.filter(({ tail }) => tail === null).map(({ logId }) => logId);
  if (state === undefined || unknownLogs.length === logs.length) return undefined;
  const sum = (count: (log: Assessment['logs'][number]) => bigint): bigint =>
    logs.reduce((total, log) => total + largest(0n, count(log)), 0n);
  const { newest, newer } = state;
  const known = sum(findKnownEnd);
  const lostEntries =
    newest === undefined
      ? sum(
          ({ logId, tail, data, trimPoint }) =>
            (tail ?? 0n) - (data?.upTo ?? trimPoint) - (heldLater.get(logId) ?? 0n),
        )
      : largest(0n, known - newest.entries + countSurplus(newest, logs));
  const alternative =
    newer !== undefined && newer.entries > (newest?.entries ?? 0n)
      ? { at: newer.at, incomplete: newer.incomplete, lostEntries: largest(0n, known - newer.entries) }
      : undefined;
  return {
    restorableAt: newest?.at ?? null,
    lostEntries,
    ...omitUndefined({ unknownLogs: unknownLogs.length > 0 ? unknownLogs : undefined, newer: alternative }),
  };
}

function findKnownEnd({ tail, data, trimPoint }: Assessment['logs'][number]): bigint {
  return tail ?? data?.upTo ?? trimPoint;
}

/** Counts the entries of a cut that the logs do not have, as after a rollback. They do not make up for lost ones. */
function countSurplus({ ends }: CutExtent, logs: Assessment['logs']): bigint {
  const byId = new Map(logs.map((log) => [log.logId, log]));
  return ends.reduce((total, { logId, end, logletId }) => {
    const log = byId.get(logId);
    // The end of the last segment is not final.
    const segmentEnd = log?.segments.slice(0, -1).find((segment) => segment.logletId === logletId)?.end;
    const shared = log === undefined ? 0n : smallest(segmentEnd ?? end, findKnownEnd(log));
    return total + largest(0n, end - shared);
  }, 0n);
}
