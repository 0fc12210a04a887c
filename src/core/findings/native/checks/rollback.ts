import type { DisplacedEntries } from '../../../archive.ts';
import { nextCommand } from '../../../commandLine.ts';
import { largest } from '../../../compare.ts';
import type { BackedUpLoglet } from '../../../evidence.ts';
import type { LogId, LogletId, Position } from '../../../ids.ts';
import { type Chain, endOfSegment, lastSegment } from '../../../native/chain.ts';
import { backedUpOf } from '../../../native/reconstruct/beyondEnd.ts';
import { exportCommand } from '../../../native/reconstruct/holdings.ts';
import { findTrimmedOverruns } from '../../../native/reconstruct/overrun.ts';
import { findRolledBackTail, tailAnswers } from '../../../native/tail.ts';
import { listed, listOf } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import type { ClusterState, LogState } from '../clusterState.ts';
import { eachLog } from './each.ts';

/** A last loglet whose stores end at `tail`, although every position below `committed` was committed. */
interface Rollback {
  readonly tail: Position;
  readonly committed: Position;
  readonly isBackedUp: boolean;
}

function findRollback({ observation }: ClusterState, log: LogState): Rollback | undefined {
  const { logId, register, last } = log;
  if (register === undefined || last === undefined) return undefined;
  const segment = lastSegment(register);
  if (segment.logletId !== last.info.logletId || segment.loss !== undefined) return undefined;
  const backedUp = backedUpOf(observation, logId).find(({ logletId }) => logletId === segment.logletId);
  const committed = largest(register.trimPoint, backedUp?.to ?? 0n);
  if (committed <= segment.start) return undefined;
  const tail = findRolledBackTail(segment, tailAnswers(last.live), committed);
  return tail === undefined ? undefined : { tail, committed, isBackedUp: committed > register.trimPoint };
}

/** If entries differ, the positions are already being reused, and that is reported instead. */
const tailWentBack = eachLog((log, state) => {
  const { logId, last } = log;
  const rollback = findRollback(state, log);
  if (rollback === undefined || last === undefined || differs(state, last.info.logletId)) return [];
  const { tail, committed, isBackedUp } = rollback;
  const evidence = isBackedUp ? 'the repository holds its committed entries up to' : 'it was trimmed to';
  const others = last.missing.length > 0 ? ` Bring back ${listed(last.missing)} if you can.` : '';
  const restore = isBackedUp ? `, and \`vlog-dr restore ${logId}\` then brings back the entries` : '';
  return {
    code: 'TAIL_WENT_BACK',
    logletId: last.info.logletId,
    serverIds: last.live.map(({ serverId }) => serverId),
    steps: listOf(nextCommand('seal', logId), isBackedUp && nextCommand('restore', logId)),
    message:
      `Log ${logId} ends at ${tail} on ${listed(last.live.map(({ serverId }) => serverId))}, ` +
      `but ${evidence} ${committed}. The data may have been restored from an older copy. ` +
      `Stop the writers, because the next append would reuse position ${tail}.` +
      `${others} If a newer copy of the data exists, put it back. ` +
      `Otherwise a seal with \`--accept-loss ${logId}\` ends the loglet at ${committed}${restore}.`,
  };
});

/**
 * Lists the backed-up entries that lie beyond the ends of their segments. The log has given their positions
 * away.
 */
export function findEntriesBeyondEnds(chain: Chain, backedUp: readonly BackedUpLoglet[]): DisplacedEntries[] {
  const { logId, segments, trimPoint } = chain;
  const ends = new Map(backedUp.map(({ logletId, to }) => [logletId, to]));
  return (ends.size === 0 ? [] : segments).flatMap((segment) => {
    const { logletId, index } = segment;
    const [from, to = 0n] = [endOfSegment(segment), ends.get(logletId)];
    return from !== undefined && to > largest(from, trimPoint) ? [{ logId, logletId, index, from, to }] : [];
  });
}

const positionsReused = eachLog(({ logId, register }, state) => {
  if (register === undefined) return [];
  return findEntriesBeyondEnds(register, backedUpOf(state.observation, logId))
    .filter(({ logletId }) => register.dismissed?.includes(logletId) !== true && !differs(state, logletId))
    .map(({ logletId, index, from, to }): Finding => {
      const isAccepted = register.segments.some((one) => one.logletId === logletId && one.loss !== undefined);
      const problem =
        `Segment ${index} of log ${logId} ends at ${from}, but the repository holds its committed entries ` +
        `up to ${to}. The log lacks those entries, and assigns their positions to others.`;
      return {
        code: 'POSITIONS_REUSED',
        ...(isAccepted && { severity: 'warning' }),
        ...adviseExport(state, { logId, logletId }, problem),
      };
    });
});

const trimmedOverrun = eachLog(({ logId, register, rebuilt: { branching, trim } }, state) =>
  findTrimmedOverruns(branching.path, trim)
    .filter(({ logletId }) => register !== undefined && register.dismissed?.includes(logletId) !== true)
    .map(({ logletId, index, from, to, servers }) => ({
      code: 'POSITIONS_REUSED',
      serverIds: servers,
      ...adviseExport(
        state,
        { logId, logletId },
        `Segment ${index} of log ${logId} ends at ${from}, but has entries up to ${to} ` +
          `on ${listed(servers)}. The log lacks them, although some were acknowledged. ` +
          'The segment was trimmed, so nothing shows whether an operator accepted that loss.',
      ),
    })),
);

const backupDiffers: Check<ClusterState> = (state) =>
  (state.differences ?? []).map(({ logId, logletId, index, from, to }) => {
    const problem =
      `The repository and the servers hold different entries in segment ${index} of log ${logId}, ` +
      `starting at position ${from}. The servers may have been restored from an older copy, ` +
      `and have then assigned positions again. The log lacks the backed-up entries ${from} to ${to}, ` +
      'and the new entries of this segment are not backed up.';
    return { code: 'BACKUP_DIFFERS', ...adviseExport(state, { logId, logletId }, problem) };
  });

function differs({ differences = [] }: ClusterState, logletId: LogletId): boolean {
  return differences.some((one) => one.logletId === logletId);
}

/** The entries are dismissed only after this machine has exported them. */
export function adviseExport(
  { exported }: ClusterState,
  { logId, logletId }: { readonly logId: LogId; readonly logletId: LogletId },
  problem: string,
  what = 'the missing entries',
): Pick<Finding, 'logId' | 'logletId' | 'steps' | 'message'> {
  const save = exportCommand(logId, logletId);
  const dismiss = nextCommand('log dismiss', logId, '--loglet', logletId);
  const file = exported?.get(logletId);
  const saving =
    file === undefined ? `\`${save}\` writes ${what} to a file.` : `They were exported to ${file}.`;
  return {
    logId,
    logletId,
    steps: file === undefined ? [save, dismiss] : [dismiss],
    message: `${problem} ${saving} After you have handled them, run \`${dismiss} --apply\`.`,
  };
}

export const rollbackChecks: readonly Check<ClusterState>[] = [
  tailWentBack,
  positionsReused,
  trimmedOverrun,
  backupDiffers,
];
