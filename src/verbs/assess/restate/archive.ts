import { type NextCommand, nextCommand } from '../../../core/commandLine.ts';
import { ignorePortError } from '../../../core/errors.ts';
import type { FindingCode } from '../../../core/findings/finding.ts';
import { durationText, momentText } from '../../../core/text.ts';
import {
  describeArchive,
  describeGaps,
  describeRollback,
  MAX_LAG_MS,
} from '../../../engines/restate/archive/summary.ts';
import { ClusterClock, type ClusterClockDeps } from '../../../engines/restate/client/clusterClock.ts';
import type { Repository } from '../../../repository/repository.ts';
import { RecordArchive } from '../../../repository/restate/records/recordArchive.ts';
import { findUnrestorable } from '../restorable.ts';
import type { Assessment } from '../result.ts';
import { assessRestoreTime, findSlowRestore } from './restoreTime.ts';
import type { Checks, Found, RestateState } from './state.ts';

/**
 * After a new base has closed a gap, the gap is still reported as critical for this long, so that operators
 * notice it. `backups list` shows the gap until it is pruned.
 */
const GAP_CRITICAL_MS = 86_400_000;
const UNTIL_NEW_BASE = 'No later moment can be restored until the follower takes a new base.';
const FOLLOW = nextCommand('backup', '--follow', '--data');
const BACK_UP = nextCommand('backup', '--data');

/**
 * Returns nothing if no record was ever archived. An unreachable repository is reported by another finding.
 */
export async function assessArchive(
  repository: Repository | undefined,
  fingerprint: bigint | undefined,
  deps: ClusterClockDeps & {
    readonly addresses: readonly string[];
    readonly objectiveMs?: number | undefined;
  },
): Promise<Pick<Assessment, 'archive' | 'restoreTime'>> {
  if (repository === undefined || fingerprint === undefined) return {};
  const clock = new ClusterClock(deps);
  const began = clock.monotonic();
  const report = await ignorePortError(() => describeArchive(new RecordArchive(repository, fingerprint)));
  if (report === undefined) return {};
  // The archive is dated by the nodes' clocks. This machine's clock is used only if no node answers.
  await ignorePortError(() => clock.read(deps.addresses));
  const askedAt = clock.now() - Math.round(clock.monotonic() - began);
  const completeUntil = Math.max(...report.histories.map((one) => one.completeUntil ?? 0), 0);
  const since = completeUntil || (report.histories[0]?.startedAt ?? askedAt);
  return {
    archive: {
      ...report,
      checkedAt: askedAt,
      lagSeconds: Math.max(0, Math.round((askedAt - since) / 1_000)),
    },
    ...(await assessRestoreTime(repository, fingerprint, report, deps.objectiveMs)),
  };
}

export const ARCHIVE_CHECKS: Checks = {
  ARCHIVE_GAP: (state) => {
    const { archive, logs } = state;
    const newest = archive?.histories.at(-1);
    if (archive === undefined || newest === undefined || !isFollowed(archive)) return undefined;
    const trimmed = newest.logs.flatMap(({ logId, to }) => {
      const { trimPoint = 0n } = logs.find((log) => log.logId === logId) ?? {};
      return trimPoint > to ? [{ logId, from: to, to: trimPoint }] : [];
    });
    const reportOpen = (gaps: Parameters<typeof describeGaps>[0]): Found =>
      advise(state, `${describeGaps(gaps)} ${UNTIL_NEW_BASE}`);
    if (trimmed.length > 0) return reportOpen(trimmed);
    const broken = archive.histories.findLast(({ gaps }) => gaps.length > 0);
    if (broken === undefined) return undefined;
    const resumed = archive.restorable.find(({ history }) => history >= broken.number);
    if (resumed === undefined) return reportOpen(broken.gaps);
    const ended = archive.restorable.findLast(({ history }) => history < broken.number);
    const since = ended === undefined ? 'before' : `between ${momentText(ended.until)} and`;
    return {
      message:
        `${describeGaps(broken.gaps)} No moment ${since} ${momentText(resumed.from)} can be restored. ` +
        'Later moments can.',
      ...(archive.checkedAt - resumed.from > GAP_CRITICAL_MS && { severity: 'info' }),
    };
  },

  LOG_ROLLED_BACK: ({ archive }) => {
    const history = archive?.histories.findLast(({ rolledBack }) => rolledBack.length > 0);
    if (archive === undefined || history === undefined) return undefined;
    const lost = archive.restorable.findLast((range) => range.history < history.number);
    const remedy =
      lost === undefined
        ? 'No moment from before that can be restored.'
        : `The archive still has them: \`vlog-dr restore --to ${new Date(lost.until).toISOString()}\` ` +
          'restores that moment onto empty nodes, without the work since.';
    return {
      message:
        `${describeRollback(history.rolledBack)} This was noticed at ` +
        `${momentText(history.startedAt)}. ${remedy}`,
      ...(archive.checkedAt - history.startedAt > GAP_CRITICAL_MS && { severity: 'info' }),
    };
  },

  ARCHIVE_BEHIND: (state) => {
    const { archive } = state;
    if (archive === undefined || !isFollowed(archive) || archive.lagSeconds * 1_000 <= MAX_LAG_MS)
      return undefined;
    return advise(
      state,
      `The record archive is ${durationText(archive.lagSeconds * 1_000)} behind the cluster. A restore ` +
        'would lose the work since then. Check that the follower is running, and read its alarms. ' +
        'If you have stopped it permanently, run `vlog-dr backup --data --stop-following`.',
    );
  },

  ARCHIVE_DAMAGED: (state) => {
    const { histories = [], restorable = [], problems: [first] = [] } = state.archive ?? {};
    if (first === undefined) return undefined;
    const message = `${first.key} in the record archive is ${first.state}. ${first.problem}`;
    const [newest, range] = [histories.at(-1), restorable.at(-1)];
    const isIntact = range !== undefined && range.history === newest?.number;
    if (isIntact && range.until >= (newest.completeUntil ?? 0))
      return { message, next: nextCommand('backups verify', '--data') };
    const reach = range ? `No moment after ${momentText(range.until)}` : 'No moment';
    const remedy = 'A new backup replaces the objects that the cluster can still supply.';
    const found = advise(state, `${message} ${reach} can be restored. ${remedy}`, BACK_UP);
    return { ...found, severity: 'critical' };
  },

  RESTORE_POINT_DAMAGED: (state) => findShared(state, 'RESTORE_POINT_DAMAGED'),
  TEST_RESTORE_FAILED: (state) => findShared(state, 'TEST_RESTORE_FAILED'),
  TEST_RESTORE_OVERDUE: (state) => findShared(state, 'TEST_RESTORE_OVERDUE'),
  RESTORE_TOO_SLOW: (state) => {
    const found = findSlowRestore(state.restoreTime);
    const { freshBaseMs, objectiveMs } = state.restoreTime ?? {};
    const isReachable = (freshBaseMs ?? Infinity) < (objectiveMs ?? 0);
    return found && isReachable ? advise(state, found.message) : found;
  },

  ARCHIVE_WITHOUT_BASE: (state) => {
    const newest = state.archive?.histories.at(-1);
    if (newest === undefined || state.archive?.restorable.at(-1)?.history === newest.number) return undefined;
    if (state.archive?.problems.length !== 0) return undefined;
    return advise(
      state,
      `The records that were archived since ${momentText(newest.startedAt)} cannot be restored, ` +
        'because no base precedes them. A running follower takes one, or raises the alarm baseFailing.',
    );
  },
};

function findShared(state: RestateState, wanted: FindingCode): Found[] {
  const found = findUnrestorable(state).filter(({ code }) => code === wanted);
  return found.map(({ message, next }) => advise(state, message, next));
}

/** Lag and gaps are expected if records are only archived now and then. */
function isFollowed({ histories }: NonNullable<Assessment['archive']>): boolean {
  return histories.slice(-2).some((history) => history.isFollowed);
}

/** The archive cannot keep up with a broken cluster, so the command that repairs the cluster comes first. */
function advise({ logServers, metaStore }: RestateState, message: string, next: NextCommand = FOLLOW): Found {
  const isHealthy = metaStore.health === 'ok' && logServers.every(({ state }) => state !== 'unreachable');
  return { message, ...(isHealthy && { next }) };
}
