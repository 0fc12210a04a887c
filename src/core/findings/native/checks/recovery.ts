import type { LogId } from '../../../ids.ts';
import type { Chain } from '../../../native/chain.ts';
import { liveMembers } from '../../../native/reconstruct/candidates.ts';
import {
  exportCommand,
  givenUpIn,
  type Holding,
  listSides,
  lostBeside,
  positionsText,
} from '../../../native/reconstruct/holdings.ts';
import type { LogletInfo } from '../../../native/reconstruct/logletInfo.ts';
import { listed } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import type { ClusterState } from '../clusterState.ts';
import { endedSegments } from '../redundancy.ts';
import { eachLog } from './each.ts';
import { adviseExport } from './rollback.ts';
import { acceptingLosses, findGaps, isLost } from './segments.ts';

/**
 * Reports abandoned loglets. Their acknowledged entries count as a loss until an operator dismisses them. If
 * the loss was never accepted, the recovery was misled by an older copy of the repository that had been
 * restored.
 */
const abandoned = eachLog(({ logId, rebuilt: { branching }, register }, state) => {
  const lost = new Map(lostBeside(branching, register).map((one) => [one.logletId, one]));
  return branching.abandoned.map((info) => {
    const { logletId } = info;
    const held = lost.get(logletId);
    const message =
      `Loglet ${logletId} of log ${logId} was installed as segment ${info.index}, ` +
      'and a later recovery left it out.';
    const serverIds = info.copies.map((copy) => copy.serverId);
    const finding = { code: 'ABANDONED' as const, logletId, serverIds };
    if (held === undefined)
      return { ...finding, message: `${message} Its entries are kept, but not served.` };
    const problem =
      `${message} It holds entries that the log lacks: ${positionsText(held)}, ` +
      `on ${held.servers.join(', ')}.`;
    return {
      ...finding,
      severity: isAccepted(info, register) ? ('warning' as const) : ('critical' as const),
      ...adviseExport(state, { logId, logletId }, problem, 'them'),
    };
  });
});

function isAccepted({ start }: LogletInfo, register: Chain | undefined): boolean {
  return register?.segments.some(({ loss }) => loss !== undefined && loss.from <= start) === true;
}

/**
 * Reports a fork together with the positions that each side holds, because the owners of the data must decide
 * about those.
 */
const fork = eachLog(({ logId, rebuilt: { branching, problems } }) => {
  const sides = new Map(listSides(branching).map((side) => [side.logletId, side.loglets]));
  const messages = problems.filter(({ kind }) => kind === 'fork').map(({ message }) => message);
  return branching.forks.map((ties, index) => {
    const held = ties.map(({ logletId }) => {
      const loglets = sides.get(logletId) ?? [];
      return `${logletId} has ${loglets.map(positionsText).join(', then ')}`;
    });
    const [readOne] = ties.map(({ logletId }) => exportCommand(logId, logletId));
    return {
      code: 'FORK',
      sides: ties.map(({ logletId }) => `${logId}=${logletId}`),
      message:
        `${messages[index]} Both sides may hold acknowledged entries, so change nothing until you have ` +
        `decided which side to keep. The side of ${held.join('; the side of ')}. ` +
        `To read one side, run \`${readOne}\`.`,
    };
  });
});

const contradiction = eachLog(({ rebuilt }) =>
  rebuilt.problems
    .filter((problem) => problem.weighs === 'contradiction' && problem.kind !== 'fork')
    .map(({ message }) => ({ code: 'CONTRADICTION', message })),
);

/**
 * Reports loglets that were provisioned but are not in the chain. Such a loglet was left by a reconfiguration
 * that lost a race, or is about to be installed. It holds no acknowledged entries.
 */
const orphan = eachLog(({ logId, rebuilt }) =>
  [...rebuilt.branching.orphans, ...rebuilt.branching.candidates].map((info) => ({
    code: 'ORPHAN',
    logletId: info.logletId,
    serverIds: info.copies.map((copy) => copy.serverId),
    message:
      `Loglet ${info.logletId} of log ${logId} was provisioned as segment ${info.index} but is not ` +
      'in the chain. A reconfiguration lost a race, was killed, or is under way.',
  })),
);

/**
 * If entries are permanently lost, reading the log back cannot lift the freeze. An operator has to accept the
 * loss.
 */
const recoveryNotVerified: Check<ClusterState> = ({ logs }) => {
  const accepting = acceptingLosses(logs);
  return logs.flatMap((log) => {
    const { logId, register } = log;
    if (register?.frozen !== true) return [];
    const lost = findGaps(log, isLost);
    const message =
      `The chain of log ${logId} was rebuilt but has not been verified. ` +
      'Until it is, trimming and garbage collection are suspended. Appends and reads are not affected.';
    if (lost === undefined) return { code: 'RECOVERY_NOT_VERIFIED', logId, message };
    return {
      code: 'RECOVERY_NOT_VERIFIED',
      logId,
      next: accepting,
      message:
        `${message} ${lost.positions} are lost. ` +
        `To continue without them, add \`--accept-loss ${logId}\`.`,
    };
  });
};

/** Positions that were given up remain a gap, and are reported for as long as the gap exists. */
const lossAccepted = eachLog((log) => {
  const gaps = findGaps(log, ({ accepted }) => accepted);
  if (gaps === undefined) return [];
  const { logId } = log;
  const message =
    `${gaps.positions} of log ${logId}, in ${gaps.segments}, are lost, ` +
    'and an operator has accepted the loss. Reads of these positions report it.';
  return { code: 'LOSS_RECORDED', message };
});

const lossRecorded = eachLog(({ logId, rebuilt, register }) => {
  const back = new Map(rebuilt.branching.path.map((info) => [info.logletId, givenUpIn(info)] as const));
  const segments = register?.segments ?? rebuilt.branching.path.flatMap((info) => info.segment ?? []);
  return segments.flatMap(({ logletId, index, loss }) => {
    if (loss === undefined) return [];
    const message =
      `A loss was accepted in segment ${index} of log ${logId}: acknowledged entries from position ` +
      `${loss.from} on may be missing (${loss.reason}).${cameBack(logId, back.get(logletId))}`;
    return { code: 'LOSS_RECORDED', logletId, serverIds: loss.fencedOutside, message };
  });
});

/** Servers that were unreachable when the loss was accepted may return with all of the lost entries. */
function cameBack(logId: LogId, held: Holding | undefined): string {
  if (held === undefined) return '';
  const { logletId, from, to, servers } = held;
  return (
    ` ${listed(servers)} returned with entries ${from} to ${to}. ` +
    `\`${exportCommand(logId, logletId)}\` writes them to a file, from which they can be appended again.`
  );
}

/**
 * Reports a server that was unreachable when the log continued without it. Until the server learns where the
 * segment ends, it serves the given-up entries at positions where the log now has different ones.
 */
const givenUpServed = eachLog((log) => {
  const { logId, register } = log;
  if (register === undefined) return [];
  const cut = new Set(register.segments.flatMap(({ logletId, loss }) => (loss ? [logletId] : [])));
  return endedSegments(log, register).flatMap(({ info, end }) => {
    const { logletId, index } = info;
    if (!cut.has(logletId)) return [];
    return liveMembers(info)
      .filter(({ state }) => state.close === undefined && state.knownCommitted > end)
      .map(({ serverId }) => ({
        code: 'GIVEN_UP_SERVED',
        logletId,
        serverIds: [serverId],
        message:
          `${serverId} does not know that segment ${index} of log ${logId} ends at ${end}, ` +
          'where a loss was accepted. It still serves its later entries to clients with an older chain, ' +
          'although the log now has different entries at those positions.',
      }));
  });
});

export const recoveryChecks: readonly Check<ClusterState>[] = [
  abandoned,
  fork,
  contradiction,
  orphan,
  recoveryNotVerified,
  lossAccepted,
  lossRecorded,
  givenUpServed,
];
