import { nextCommand } from '../../../commandLine.ts';
import type { NodesetMember } from '../../../durability.ts';
import { lastSegment } from '../../../native/chain.ts';
import { logServerRules } from '../../../native/ensemble.ts';
import { isHosted } from '../../../native/logletKinds.ts';
import type { LogletInfo } from '../../../native/reconstruct/logletInfo.ts';
import { replicaGroups } from '../../../native/stripes.ts';
import { inflect, listed, listOf, plural } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import { type ClusterState, findVerdict } from '../clusterState.ts';
import { countConfiguredCopies, findSmallestGroup, findTooFewMembers } from '../configuredCopies.ts';
import { planRedundancy } from '../redundancy.ts';
import { eachLog } from './each.ts';

/**
 * Reports a last loglet with too few servers. The finding is a warning if the nodeset is below the log's own
 * minimum size. A nodeset that is only smaller than configured is the normal result of a failover, so that
 * finding is informational and appears once enough servers are back.
 */
const lastLogletTooSmall = eachLog((log, state) => {
  const { logId, register } = log;
  if (register === undefined || isHosted(lastSegment(register))) return [];
  const { logletId, nodeset } = lastSegment(register);
  const describe = (members: readonly NodesetMember[]): string =>
    `Log ${logId} stores ${replicaGroups(nodeset).length > 1 ? 'one stripe' : 'new entries'} ` +
    `only on ${listed(members.map(({ serverId }) => serverId))}`;
  const smallest = findSmallestGroup(nodeset);
  const minimum = Math.min(...logServerRules(register.nextRules).map(({ minNodesetSize }) => minNodesetSize));
  if (register.nextRules.length > 0 && smallest.length < minimum)
    return {
      code: 'REPLICATION_TOO_LOW',
      logletId,
      next: nextCommand('reconfigure', logId),
      message:
        `${describe(smallest)}, but its minimum is ${plural(minimum, 'server')}. ` +
        'A reconfiguration moves it to more servers.',
    };
  const members = findTooFewMembers(state, log);
  if (members === undefined) return [];
  return {
    code: 'REPLICATION_TOO_LOW',
    severity: 'info',
    logletId,
    next: nextCommand('repair'),
    message: `${describe(members)}, but ${describeSetting(state)}. A repair moves it to more servers.`,
  };
});

/**
 * Reports ended segments that have all the copies of their nodeset, but fewer than configured. A failover leaves
 * such a segment routinely. A restored one is a warning, because it holds the whole history of its log.
 */
const segmentsTooSmall = eachLog((log, state) => {
  const isSmall = (info: LogletInfo): boolean => {
    const verdict = findVerdict(log, info.logletId);
    if (verdict?.state !== 'sealed' || verdict.underReplicated || verdict.start === verdict.end) return false;
    const { length } = findSmallestGroup(info.nodeset);
    return length < (state.nodesetSize ?? 0) && length < countConfiguredCopies(state, info);
  };
  if (!log.rebuilt.branching.path.some(isSmall)) return [];
  const small = planRedundancy(state, log).filter(
    ({ info, newCopies }) => newCopies.length > 0 && isSmall(info),
  );
  const others = small.filter(({ info }) => info.descriptor?.restored === undefined).length;
  return listOf<Finding>(
    others < small.length && {
      code: 'SEGMENT_UNDER_REPLICATED',
      message: `The restored history of log ${log.logId} has too few copies: ${describeSetting(state)}.`,
    },
    others > 0 && {
      code: 'REPLICATION_TOO_LOW',
      severity: 'info',
      next: nextCommand('repair'),
      message:
        `${plural(others, 'ended segment')} of log ${log.logId} ${inflect(others, 'has', 'have')} too few ` +
        `copies: ${describeSetting(state)}. A repair adds the missing copies.`,
    },
  );
});

function describeSetting({ nodesetSize = 0 }: ClusterState): string {
  return `the configuration asks for ${plural(nodesetSize, 'server')}`;
}

export const configuredCopyChecks: readonly Check<ClusterState>[] = [lastLogletTooSmall, segmentsTooSmall];
