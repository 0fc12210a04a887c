import { nextCommand, shellText } from '../../../commandLine.ts';
import {
  describeGaps,
  describeRollback,
  type LogRange,
  MAX_LAG_MS,
} from '../../../restate/restore/archiveReport.ts';
import { describeMissedObjective } from '../../../restate/restore/restoreTime.ts';
import { EPOCH_PREFIX, SCHEMA } from '../../../restate/values.ts';
import { durationText, listed, momentText } from '../../../text.ts';
import type { Assessment } from '../../assessment.ts';
import { findUnrestorable, findUnsigned, reportUnreadableRepository } from '../../backups.ts';
import type { Check, Finding } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

/**
 * After a new base has closed a gap, the gap is still reported as critical for this long, so that operators
 * notice it. `backups list` shows the gap until it is pruned.
 */
const GAP_CRITICAL_MS = 86_400_000;
const UNTIL_NEW_BASE = 'No later moment can be restored until the follower takes a new base.';
const FOLLOW = nextCommand('backup', '--follow');
const BACK_UP = nextCommand('backup');

const archiveGap: Check<RestateState> = (state) => {
  const { archive } = state;
  if (archive === undefined || !isFollowed(archive)) return [];
  const trimmed = listTrimmed(state);
  const reportOpen = (gaps: readonly LogRange[]): Finding =>
    advise(state, { code: 'ARCHIVE_GAP', message: `${describeGaps(gaps)} ${UNTIL_NEW_BASE}` });
  if (trimmed.length > 0) return reportOpen(trimmed);
  const broken = archive.histories.findLast(({ gaps }) => gaps.length > 0);
  if (broken === undefined) return [];
  const resumed = archive.restorable.find(({ history }) => history >= broken.number);
  if (resumed === undefined) return reportOpen(broken.gaps);
  const ended = archive.restorable.findLast(({ history }) => history < broken.number);
  const since = ended === undefined ? 'before' : `between ${momentText(ended.until)} and`;
  return {
    code: 'ARCHIVE_GAP',
    message:
      `${describeGaps(broken.gaps)} No moment ${since} ${momentText(resumed.from)} can be restored. ` +
      'Later moments can.',
    ...(archive.checkedAt - resumed.from > GAP_CRITICAL_MS && { severity: 'info' }),
  };
};

/** Lists the records after the end of the archive that the cluster has already trimmed. */
function listTrimmed({ archive, logs }: Pick<Assessment, 'archive' | 'logs'>): LogRange[] {
  return (archive?.histories.at(-1)?.logs ?? []).flatMap(({ logId, to }) => {
    const { trimPoint = 0n } = logs.find((log) => log.logId === logId) ?? {};
    return trimPoint > to ? [{ logId, from: to, to: trimPoint }] : [];
  });
}

/** Whether a reported gap still needs a new base. */
export function isGapOpen(assessment: Assessment): boolean {
  const { histories = [], restorable = [] } = assessment.archive ?? {};
  return listTrimmed(assessment).length > 0 || restorable.at(-1)?.history !== histories.at(-1)?.number;
}

const logRolledBack: Check<RestateState> = ({ archive }) => {
  const history = archive?.histories.findLast(({ rolledBack }) => rolledBack.length > 0);
  if (archive === undefined || history === undefined) return [];
  const lost = archive.restorable.findLast((range) => range.history < history.number);
  const remedy =
    lost === undefined
      ? 'No moment from before that can be restored.'
      : `The archive still has them: \`vlog-dr restore --to ${shellText([new Date(lost.until).toISOString()])}\` ` +
        'restores that moment onto empty nodes, without the work since.';
  return {
    code: 'LOG_ROLLED_BACK',
    message:
      `${describeRollback(history.rolledBack)} This was noticed at ` +
      `${momentText(history.startedAt)}. ${remedy}`,
    ...(archive.checkedAt - history.startedAt > GAP_CRITICAL_MS && { severity: 'info' }),
  };
};

const archiveBehind: Check<RestateState> = (state) => {
  const { archive } = state;
  if (archive === undefined || !isFollowed(archive) || archive.lagSeconds * 1_000 <= MAX_LAG_MS) return [];
  const message =
    `The record archive is ${durationText(archive.lagSeconds * 1_000)} behind the cluster. A restore ` +
    'would lose the work since then. Check that the follower is running, and read its alarms. ' +
    'If you have stopped it permanently, run `vlog-dr backup --stop-following`.';
  return advise(state, { code: 'ARCHIVE_BEHIND', message });
};

const archiveMissing: Check<RestateState> = (state) => {
  if (state.archivedPredecessor === undefined) return [];
  const message =
    `No follower has archived this cluster since it replaced cluster ${state.archivedPredecessor}, so a restore ` +
    'would lose its new work. Start `vlog-dr backup --follow`. ' +
    'If you no longer want a follower, run `vlog-dr backup --stop-following`.';
  return advise(state, { code: 'ARCHIVE_MISSING', message });
};

const archiveDamaged: Check<RestateState> = (state) => {
  const { histories = [], restorable = [], problems = [] } = state.archive ?? {};
  const [first] = problems;
  if (first === undefined) return [];
  const message = `${first.key} in the record archive is ${first.state}. ${first.problem}`;
  const [newest, range] = [histories.at(-1), restorable.at(-1)];
  // A history ends at a missing batch, so its `completeUntil` does not show that later records were archived.
  const endsAtHole = problems.some(({ records }) =>
    newest?.logs.some(({ logId, to }) => logId === records?.logId && to === records.from),
  );
  const isIntact = range !== undefined && range.history === newest?.number && !endsAtHole;
  if (isIntact && range.until >= (newest.completeUntil ?? 0))
    return { code: 'ARCHIVE_DAMAGED', message, next: nextCommand('backups verify') };
  const reach = range ? `No moment after ${momentText(range.until)}` : 'No moment';
  const remedy = 'A new backup replaces the objects that the cluster can still supply.';
  return advise(state, {
    code: 'ARCHIVE_DAMAGED',
    severity: 'critical',
    message: `${message} ${reach} can be restored. ${remedy}`,
    next: BACK_UP,
  });
};

const archiveWithoutBase: Check<RestateState> = (state) => {
  const newest = state.archive?.histories.at(-1);
  if (newest === undefined || state.archive?.restorable.at(-1)?.history === newest.number) return [];
  if (state.archive?.problems.length !== 0) return [];
  const message =
    `The records that were archived since ${momentText(newest.startedAt)} cannot be restored, ` +
    'because no base precedes them. A backup or a running follower takes one, or says what prevents it.';
  return advise(state, { code: 'ARCHIVE_WITHOUT_BASE', message });
};

const restoreTooSlow: Check<RestateState> = (state) => {
  const found = findSlowRestore(state.restoreTime);
  if (found === undefined) return [];
  const { freshBaseMs, objectiveMs } = state.restoreTime ?? {};
  return (freshBaseMs ?? Infinity) < (objectiveMs ?? 0) ? advise(state, found) : found;
};

export function findSlowRestore(time: Assessment['restoreTime']): Finding | undefined {
  if (time === undefined || time.objectiveMs === null || time.expectedMs <= time.objectiveMs)
    return undefined;
  return { code: 'RESTORE_TOO_SLOW', message: describeMissedObjective(time, time.objectiveMs) };
}

const registersBackup: Check<RestateState> = ({ saved, copyOf }) => {
  if (copyOf !== undefined) {
    const message = `These nodes are a staging copy of cluster ${copyOf}, so they are not backed up.`;
    return { code: 'BACKUP_MISSING', severity: 'info', message };
  }
  const { lastVersion, without, problem } = saved;
  if (problem?.kind === 'unreachable') return reportUnreadableRepository(problem.url, problem.reason);
  if (problem?.kind === 'unsigned') return findUnsigned(problem.objects, problem.url);
  if (problem?.kind === 'damaged') {
    const message = `The newest backup in ${problem.url} is damaged. Older backups were not checked.`;
    return { code: 'SNAPSHOT_BROKEN', message };
  }
  if (lastVersion === null) {
    const message =
      `There is no backup of the registers: ${SCHEMA} (your deployments) and the cluster's features ` +
      'may not be fully recoverable without a backup.';
    return { code: 'BACKUP_MISSING', message, next: FOLLOW };
  }
  if (without.length === 0) return [];
  return {
    code: 'BACKUP_BEHIND',
    message: `The newest backup is older than ${listed(registersIn(without))}.`,
    next: FOLLOW,
  };
};

/**
 * Returns the register names for a message. Each partition has an epoch register, so many of those are
 * summarized.
 */
function registersIn(keys: readonly string[]): string[] {
  const others = keys.filter((key) => !key.startsWith(EPOCH_PREFIX));
  const epochs = keys.length - others.length;
  return epochs > 2 ? [...others, `the epochs of ${epochs} partitions`] : [...keys];
}

/** Lag and gaps are expected if records are only archived now and then. */
function isFollowed({ histories }: NonNullable<Assessment['archive']>): boolean {
  return histories.slice(-2).some((history) => history.isFollowed);
}

/** The archive cannot keep up with a broken cluster, so the command that repairs the cluster comes first. */
function advise({ logServers, metaStore }: RestateState, finding: Finding): Finding {
  const isHealthy = metaStore.health === 'ok' && logServers.every(({ state }) => state !== 'unreachable');
  return { ...finding, next: isHealthy ? (finding.next ?? FOLLOW) : null };
}

export const backupChecks: readonly Check<RestateState>[] = [
  archiveGap,
  logRolledBack,
  archiveBehind,
  archiveMissing,
  archiveDamaged,
  archiveWithoutBase,
  restoreTooSlow,
  registersBackup,
  (state) => findUnrestorable(state).map((finding) => advise(state, finding)),
];
