import { nextCommand } from '../../../commandLine.ts';
import { canExtend, copiesIn, listGivenUp, mostCopies } from '../../../restate/logs/endLog.ts';
import { listRunning } from '../../../restate/logs/workingCopies.ts';
import { takesSegments } from '../../../restate/placement.ts';
import { type Chains, formatReplication, nodeName } from '../../../restate/values.ts';
import { inflect, listed, listOf, plural } from '../../../text.ts';
import type { Check } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

const REPAIR = nextCommand('repair');

const replicationTooLow: Check<RestateState> = ({ replication, rebuilt, chains }) => {
  const { actual, configured, nodes, earlier } = replication;
  const { now, before } = countCopies(chains);
  const isAfterLoss = listGivenUp(rebuilt.nodes, chains).size > 0 && now < before;
  if (actual === undefined || chains?.isWithheld || isAfterLoss || earlier !== undefined) return [];
  if (configured !== undefined && copiesIn(configured) > actual)
    return {
      code: 'REPLICATION_TOO_LOW',
      message:
        `The cluster keeps ${inflect(actual, 'a single copy', `${actual} copies`)} of its logs or ` +
        `partitions, although \`default-replication\` on its nodes is ${formatReplication(configured)}. ` +
        'Restate reads that setting only when a cluster is provisioned. ' +
        'The command raises the replication.',
      next: nextCommand('repair', '--replication', formatReplication(configured)),
    };
  if (actual > 1 || nodes < 2) return [];
  return {
    code: 'REPLICATION_TOO_LOW',
    severity: 'info',
    message:
      `The cluster has ${nodes} log-servers, but keeps a single copy of its logs or partitions. ` +
      'The loss of one node can stop it and lose data.',
    next: nextCommand('repair', '--replication', formatReplication({ node: 2 })),
  };
};

/** The number of copies of new records, and of records that were written before nodes were given up. */
function countCopies(chains: Chains | undefined): { readonly now: number; readonly before: number } {
  return {
    now: copiesIn(chains?.defaultReplication ?? {}),
    before: chains ? copiesIn(mostCopies(chains)) : 0,
  };
}

const segmentUnderReplicated: Check<RestateState> = ({ logServers, evidence, rebuilt, chains }) => {
  const givenUp = listGivenUp(rebuilt.nodes, chains);
  if (chains?.isWithheld || givenUp.size === 0) return [];
  const lost = [...givenUp].map((id) => nodeName(rebuilt.nodes, id));
  const { now, before } = countCopies(chains);
  const head = { code: 'SEGMENT_UNDER_REPLICATED', playbook: 'restate-fewer-copies', next: REPAIR } as const;
  if (now >= before)
    return (evidence.replicas ?? []).flatMap(({ partitionId, node, replay, appliedLsn }) => {
      // The next record may be in a segment of a lost node, or in a segment that has left the chain.
      const next = chains?.logs.get(partitionId)?.findLast(({ base }) => base <= appliedLsn + 1n);
      const isOnLostNode = next?.kind === 'replicated' && next.nodeset.some((id) => givenUp.has(id));
      if (replay !== 'catching_up' || (next !== undefined && !isOnLostNode)) return [];
      const name = nodeName(rebuilt.nodes, node.id);
      const message =
        `The copy of partition ${partitionId} on ${name} has not caught up: ` +
        `it needs records that may have been lost with ${listed(lost)}. ` +
        `The command starts it from a snapshot. Before Restate 1.7.3, restart ${name} afterwards.`;
      return { ...head, serverIds: [name], message };
    });
  const taking = logServers.filter(({ state, node }) => state === 'ok' && node?.storage === 'read-write');
  const then =
    taking.length < before
      ? 'Start new nodes with new names and empty directories, and then run `repair`. ' +
        'To reuse a name, give it to the `--rejoin` option of `repair` instead.'
      : 'There are enough nodes, and `repair` restores the missing copies.';
  return {
    ...head,
    message:
      `Since ${listed(lost)} ${inflect(lost.length, 'was', 'were')} given up, ` +
      `new records have ${plural(now, 'copy')} instead of ${before}. ${then}`,
  };
};

const memberEmptied: Check<RestateState> = ({ emptiedMembers }) => {
  if (emptiedMembers.length === 0) return [];
  const nodes = [...new Set(emptiedMembers.flatMap(({ names }) => names))];
  const loglets = emptiedMembers.map(({ loglet }) => loglet);
  return {
    code: 'SEGMENT_UNDER_REPLICATED',
    message:
      `${listed(nodes)} ${inflect(nodes.length, 'lacks', 'lack')} old records of ` +
      `${inflect(loglets.length, 'loglet')} ${listed(loglets)}, and some of them have too few copies. ` +
      'This happens when a node with a fixed id returns without its data. `vlog-dr repair` restores the copies.',
    playbook: 'restate-fewer-copies',
    next: REPAIR,
  };
};

/** The finding has no command while `repair` would refuse for lack of nodes. */
const restoredOntoFewerNodes: Check<RestateState> = ({ replication, rebuilt, evidence, chains }) => {
  const { earlier, refusesPoints } = replication;
  if (earlier === undefined || chains?.isWithheld) return [];
  const { now } = countCopies(chains);
  const running = listRunning(evidence);
  const members = rebuilt.nodes.filter(takesSegments);
  const usable = members.flatMap(({ id }) => (running.has(id) ? id : []));
  const hasEnough = canExtend(earlier.replication, usable, members);
  const message = listOf(
    `The restored cluster has ${plural(members.length, 'node')}, and keeps ${plural(now, 'copy')} of each record. ` +
      `It had ${plural(earlier.nodes, 'node')} and ${plural(copiesIn(earlier.replication), 'copy')} before.`,
    refusesPoints &&
      'Restore points are refused, because Restate trims its logs without waiting for a snapshot.',
    hasEnough
      ? 'There are enough nodes, and `repair` restores the missing copies.'
      : 'Start nodes with empty directories in place of the lost ones, and then run `repair`. ' +
          'To stay at this size, delete the lost nodes from the configuration, ' +
          `and restart Restate with \`default-replication = ${now}\`` +
          `${refusesPoints ? ' and `worker.durability-mode = "balanced"`' : ''}.`,
  ).join(' ');
  return {
    code: 'SEGMENT_UNDER_REPLICATED',
    message,
    playbook: 'restate-fewer-copies',
    ...(hasEnough && { next: REPAIR }),
  };
};

export const replicationChecks: readonly Check<RestateState>[] = [
  replicationTooLow,
  segmentUnderReplicated,
  restoredOntoFewerNodes,
  memberEmptied,
];
