import { nextCommand } from '../../../commandLine.ts';
import { describeRule } from '../../../durability.ts';
import type { ObservedServer } from '../../../evidence.ts';
import type { LogId } from '../../../ids.ts';
import { lastSegment } from '../../../native/chain.ts';
import { allowsEnsemble, canContinue, isOnEnsemble, logServerRules } from '../../../native/ensemble.ts';
import { isUnconfigured } from '../../../native/knownServers.ts';
import { isEnsemble, isHosted } from '../../../native/logletKinds.ts';
import { setsThatWouldDecide } from '../../../native/reconstruct/candidates.ts';
import { inflect, listed } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import { NOT_EXAMINED } from '../../margin.ts';
import type { ClusterState, LogState } from '../clusterState.ts';
import { CUT_OFF, type LastLoglet } from '../lastLoglet.ts';
import { eachLog } from './each.ts';

/** Reports each log that accepts no appends, with the reason. */
const notTaking = eachLog((log, state) => {
  const { logId, last } = log;
  if (last === undefined) return [];
  const found = inTheWay(logId, last, hasPlace(log, state));
  if (found === undefined) return [];
  const unasked = (last.taking === 'nothing: members missing' ? last.missing : []).filter((id) => {
    const known = state.servers.get(id);
    return known?.state === 'unreachable' && isUnconfigured(known.server);
  });
  if (unasked.length > 0) {
    const message =
      `Log ${logId} takes appends only if ${listed(unasked)} still ${inflect(unasked.length, 'runs', 'run')}, which vlog-dr cannot check. ` +
      `Without ${listed(last.missing)}, its last loglet has no commit quorum.`;
    return { ...found, message, logletId: last.info.logletId };
  }
  return { ...found, ...adviseEnsemble(log, state, found), logletId: last.info.logletId };
});

/** Proposes the ensemble if the log can be sealed, but too few LogServers are reachable to continue it. */
function adviseEnsemble(
  { logId, register, last }: LogState,
  { servers }: ClusterState,
  { message }: Finding,
): Partial<Finding> {
  if (register === undefined || last?.margin.sealable !== true) return {};
  const usable = [...servers.values()].flatMap(({ server, state }) => (state === 'ok' ? server : []));
  if (canContinue(register, usable) || !allowsEnsemble(register.nextRules, usable)) return {};
  return {
    next: nextCommand('reconfigure', logId, '--kind', 'zookeeper'),
    playbook: 'move-log',
    message: `${message} Until enough LogServers are back, it can continue on the ZooKeeper ensemble.`,
  };
}

function inTheWay(
  logId: LogId,
  { taking, missing, runningMargin: margin, info, live, full }: LastLoglet,
  canGoOn: boolean,
): Finding | undefined {
  switch (taking) {
    // The checks of the paths report the last two.
    case 'appends':
    case CUT_OFF:
    case NOT_EXAMINED:
      return undefined;
    case 'nothing: disks full':
      return {
        code: 'LOG_NOT_WRITABLE',
        serverIds: full,
        message:
          `Log ${logId} takes no appends: ${listed(full)} cannot store entries, and the other members of ` +
          'its last loglet do not form a commit quorum. Free disk space, or move the log to other servers.',
      };
    case 'nothing: not activated':
      return {
        code: 'LOG_NOT_ACTIVATED',
        message:
          `The last loglet of log ${logId} was installed but never activated, ` +
          'because a reconfiguration was interrupted. ' +
          'The log takes no appends until the reconfiguration is finished. No entries are lost.',
      };
    case 'nothing: sealed':
      return {
        code: 'LOG_STUCK_SEALED',
        message:
          `The last loglet of log ${logId} is sealed and has no successor: ` +
          'the log takes no appends until it is reconfigured, which gives up no entry.',
      };
    case 'nothing: members missing': {
      const outlook = canGoOn
        ? 'It can be sealed, and the log can continue in a new loglet.'
        : 'It can be sealed, but too few servers are left for a new loglet.';
      const problem = `Log ${logId} takes no appends: without ${listed(missing)} its last loglet has no commit quorum.`;
      const remedy = margin.sealable ? outlook : 'It cannot be sealed either.';
      return { code: 'LOG_NOT_WRITABLE', serverIds: missing, message: `${problem} ${remedy}` };
    }
    // A sequencer never outlives its process, and may stop earlier. Only a client would notice that it has
    // stopped, so an idle log needs this finding.
    case 'appends after a new sequencer': {
      const sealed = live.filter(({ state }) => state.sealed).map(({ serverId }) => serverId);
      const fate =
        sealed.length > 0 ? `cannot continue, because the loglet is sealed on ${listed(sealed)}` : 'is gone';
      const { serverId = 'a server', stripes } = info.descriptor?.sequencer ?? {};
      const subject =
        stripes === undefined
          ? `The sequencer of the last loglet of log ${logId}, on ${serverId},`
          : `The sequencer of a stripe of the last loglet of log ${logId}`;
      return {
        code: 'SEQUENCER_GONE',
        message:
          `${subject} ${fate}. The log takes appends again after a reconfiguration, ` +
          'which clients start automatically.',
      };
    }
  }
}

const successorImpossible = eachLog((log, state) => {
  const { logId, register } = log;
  if (register === undefined || hasPlace(log, state)) return [];
  const left = placesIn(state).flatMap((server) => (isEnsemble(server) ? [] : server.serverId));
  return {
    code: 'SUCCESSOR_IMPOSSIBLE',
    logletId: lastSegment(register).logletId,
    message:
      `Log ${logId} cannot be reconfigured: ` +
      `its next loglet must be ${logServerRules(register.nextRules).map(describeRule).join(', or ')}, ` +
      `but the configuration has only ${listed(left)}. Add a server to the configuration, and admit it.`,
  };
});

function hasPlace({ register }: LogState, state: ClusterState): boolean {
  return register === undefined || canContinue(register, placesIn(state));
}

/**
 * Returns the servers that could host a loglet. Unreachable servers count, because they may return. Retired
 * servers and servers without a configured address do not.
 */
function placesIn({ servers }: ClusterState): ObservedServer[] {
  return [...servers.values()].flatMap(({ server, state }) =>
    server.configured && state !== 'retired' ? [server] : [],
  );
}

/**
 * Reports a last loglet that one more loss would make unsealable. If members are missing, the finding is a
 * warning. If all are present, it is only informational, because the chosen policy provides no larger margin.
 */
const logletOneLoss = eachLog(({ logId, last }, { ensembleMembers }) => {
  if (last?.runningMargin.losses !== 1) return [];
  // An ensemble is one store, but only a standalone ZooKeeper server is one machine.
  if (isOnEnsemble(last.info) && ensembleMembers?.length !== 1) return [];
  const { servers, zones } = last.runningMargin;
  const anyOne = listed([...servers, ...zones.map((zone) => `zone ${zone}`)], 'or');
  const why =
    last.missing.length > 0 ? ` (${listed(last.missing)} already missing)` : ' under its durability policy';
  return {
    code: 'LOGLET_ONE_LOSS_FROM_UNSEALABLE',
    ...(last.missing.length === 0 && { severity: 'info' as const }),
    logletId: last.info.logletId,
    serverIds: servers,
    message: `The loss of ${anyOne} would make the last loglet of log ${logId} unsealable${why}.`,
  };
});

/** Entries may have been acknowledged on the unreachable servers alone, so the end of the log is unknown. */
const logletUnsealable = eachLog(({ logId, last, register }, { servers }) => {
  if (last === undefined || last.runningMargin.sealable) return [];
  // If a loss was accepted, the operator has already decided where the loglet ends. Only a successor is
  // missing.
  const inRegister = register?.segments.find(({ logletId }) => logletId === last.info.logletId);
  if (inRegister?.loss !== undefined) return [];
  if (isHosted(inRegister)) return [unsealableOnEnsemble(logId, last, servers)];
  return {
    code: 'LOGLET_UNSEALABLE',
    logletId: last.info.logletId,
    serverIds: last.missing,
    // If a copy and the register survive, `seal` can record the loss without touching the other logs.
    ...(last.live.length > 0 && register !== undefined && { next: nextCommand('seal', logId) }),
    message:
      `The last loglet of log ${logId} cannot be sealed, because the copies on ` +
      `${listed(last.missing)} are unavailable and may be the only ones of some acknowledged entries. ` +
      `It can be sealed when one of these servers or groups returns: ${describeSets(last).join(', or ')}.`,
  };
});

/**
 * An ensemble that has lost its quorum usually returns, so no recovery is proposed until it is known to be
 * empty.
 */
function unsealableOnEnsemble(
  logId: LogId,
  { info, missing }: LastLoglet,
  servers: ClusterState['servers'],
): Finding {
  const finding = { code: 'LOGLET_UNSEALABLE', logId, logletId: info.logletId, serverIds: missing } as const;
  const problem =
    `The last loglet of log ${logId} cannot be sealed, ` +
    `because the ZooKeeper ensemble ${listed(missing)}`;
  const isEmpty = missing.every((id) => ['ok', 'stale', 'unadmitted'].includes(servers.get(id)?.state ?? ''));
  return isEmpty
    ? {
        ...finding,
        next: nextCommand('seal', logId),
        message:
          `${problem} no longer holds it. If the configuration names the right ensemble and path, ` +
          `its entries are lost unless they were backed up (\`vlog-dr restore ${logId}\`).`,
      }
    : {
        ...finding,
        next: null,
        message:
          `${problem} is unavailable, and only it knows where the log ends. ` +
          'The log continues when the ensemble is back. ' +
          `If its data is permanently lost, run \`vlog-dr restore ${logId}\` or \`vlog-dr seal ${logId}\`.`,
      };
}

/** Lists the sets of servers whose return would make the loglet sealable, smallest first: `s1, s2+s3`. */
function describeSets({ info }: LastLoglet): string[] {
  return setsThatWouldDecide(info)
    .map((set) => [...set].sort())
    .sort((a, b) => a.length - b.length || (a.join() < b.join() ? -1 : 1))
    .map((set) => set.join('+'));
}

export const lastLogletChecks: readonly Check<ClusterState>[] = [
  notTaking,
  successorImpossible,
  logletOneLoss,
  logletUnsealable,
];
