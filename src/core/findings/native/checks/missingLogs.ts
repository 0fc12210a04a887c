import { nextCommand } from '../../../commandLine.ts';
import type { ServerId, StoreId } from '../../../ids.ts';
import { sameGeneration } from '../../../native/generation.ts';
import { findMissingLogs, type MissingLog, type MissingLogs } from '../../../native/missingLogs.ts';
import { inflect, listed, listOf } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import type { ClusterState } from '../clusterState.ts';

/** A log is missing only if the MetaStore has answered that it has no register for it. */
function listNamed({ observation, unreadable }: ClusterState): readonly MissingLog[] {
  if (!observation.registerReadable) return [];
  return findMissingLogs(observation).named.filter(({ logId }) => !unreadable.has(logId));
}

/**
 * Reports a log of which only its name or its trim point is left, because the MetaStore and the disks of all
 * its servers are lost or unreachable.
 */
const namedLogMissing: Check<ClusterState> = (state) => {
  const named = listNamed(state);
  if (named.length === 0) return [];
  const missing = findMissingLogs(state.observation);
  const { unheard } = missing;
  const others = missing.mayBeUnnamed ? ` ${describeUnnamed(missing, 'Other logs')}` : '';
  const trimPoints = new Map(state.logs.map(({ logId, rebuilt }) => [logId, rebuilt.trim.claimed]));
  return named.map(({ logId, recordedBy }): Finding => {
    const trimPoint = trimPoints.get(logId) ?? 0n;
    const trace = trimPoint > 0n ? `was trimmed to ${trimPoint}` : `is on record on ${listed(recordedBy)}`;
    const message =
      `Log ${logId} ${trace}, and nothing else of it is left: no register, ` +
      'no backup, and no loglet on a server that answers.';
    if (unheard.length > 0)
      return {
        code: 'SEGMENT_UNREADABLE',
        logId,
        serverIds: unheard,
        message:
          `${message} ${listed(unheard)} may hold more of it, ` +
          `so do not wipe ${inflect(unheard.length, 'it', 'them')}.${others}`,
      };
    const replacement =
      trimPoint > 0n
        ? 'Use a different name for a replacement log, because positions of this log have already been assigned.'
        : `To give it up and start it again, empty, run \`${nextCommand('log create', logId, '--accept-loss', logId)}\`.`;
    return {
      code: 'SEGMENT_LOST',
      logId,
      next: null,
      message:
        `${message} If an old disk of its servers survives, ` +
        `start that server on it again. ${replacement}${others}`,
    };
  });
};

/** If a log is named, its finding already says this. */
const unnamedLogMissing: Check<ClusterState> = (state) => {
  const missing = findMissingLogs(state.observation);
  if (!missing.mayBeUnnamed || listNamed(state).length > 0 || hasOnlyDamagedRegisters(state)) return [];
  return {
    code: 'LOGS_MAY_BE_MISSING',
    serverIds: [...missing.unheard, ...missing.newDisks].sort(),
    message:
      `${describeUnnamed(missing, 'Whole logs')} The MetaStore cannot rule that out now. ` +
      'Compare the logs in this report with those that your applications use.',
  };
};

/** A MetaStore that cannot decode some registers still lists every log. */
function hasOnlyDamagedRegisters({ logs, unreadable }: ClusterState): boolean {
  return (
    unreadable.size > 0 &&
    logs.every(({ logId, register }) =>
      register === undefined ? unreadable.has(logId) : register.frozen !== true,
    )
  );
}

/**
 * A finished rebuild lists every log that it could find, and nothing can ever show whether there were others.
 * This is therefore a note, and not a finding that asks for action.
 */
const logMissingSinceRebuild: Check<ClusterState> = (state) => {
  const missing = findMissingLogs(state.observation);
  if (missing.mayBeUnnamed || listNamed(state).length > 0) return [];
  const newDisks = listDisksLostByRebuild(state, missing.newDisks);
  if (newDisks.length === 0) return [];
  return {
    code: 'LOGS_MAY_BE_MISSING',
    severity: 'info',
    serverIds: newDisks,
    message:
      `${describeUnnamed({ unheard: [], newDisks }, 'Whole logs')} ` +
      'That applies only if those disks were already lost when the MetaStore was rebuilt.',
  };
};

/** Lists the servers with a replaced disk that no loglet has used since the last rebuild. */
function listDisksLostByRebuild(
  { logs, servers, generation }: ClusterState,
  newDisks: readonly ServerId[],
): ServerId[] {
  if (generation === undefined || generation.number === 1 || newDisks.length === 0) return [];
  const earlier = new Map<StoreId, ServerId>();
  const used = new Set<StoreId>();
  for (const { descriptor } of logs.flatMap(({ rebuilt }) => rebuilt.branching.path)) {
    if (descriptor === undefined) continue;
    if (sameGeneration(descriptor.generation, generation))
      for (const { storeId } of descriptor.nodeset) used.add(storeId);
    else for (const { storeId, serverId } of descriptor.stores) earlier.set(storeId, serverId);
  }
  const lost = [...earlier].flatMap(([storeId, serverId]) => {
    const answer = servers.get(serverId)?.server.answer;
    const isReplaced = answer !== undefined && answer.kind !== 'silent' && answer.status.storeId !== storeId;
    return isReplaced && !used.has(storeId) ? serverId : [];
  });
  return newDisks.filter((serverId) => lost.includes(serverId));
}

function describeUnnamed(
  { unheard, newDisks }: Pick<MissingLogs, 'unheard' | 'newDisks'>,
  subject: string,
): string {
  const places = listOf(
    unheard.length > 0 && `on ${listed(unheard)}`,
    newDisks.length > 0 && `on earlier disks of ${listed(newDisks)}`,
  );
  return `${subject} may be missing from this report, if they were stored only ${places.join(' or ')}.`;
}

export const missingLogChecks: readonly Check<ClusterState>[] = [
  namedLogMissing,
  unnamedLogMissing,
  logMissingSinceRebuild,
];
