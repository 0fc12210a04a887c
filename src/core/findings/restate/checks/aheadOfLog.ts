import { nextCommand } from '../../../commandLine.ts';
import { isAheadOfLog } from '../../../restate/logs/workingCopies.ts';
import { nodeName } from '../../../restate/values.ts';
import { listed, listOf } from '../../../text.ts';
import type { Finding } from '../../finding.ts';
import type { RestateState } from '../clusterState.ts';

/** Lists the nodes whose replica of a partition has applied records that the log no longer has. */
export function listAhead({ evidence, rebuilt }: RestateState, partitionId: number): string[] {
  return (evidence.replicas ?? [])
    .filter((replica) => replica.partitionId === partitionId && isAheadOfLog(replica))
    .map(({ node }) => nodeName(rebuilt.nodes, node.id));
}

/** The finding has no command, because the commands that make the partition run again give up acknowledged work. */
export function reportAhead(state: RestateState, partitionId: number): Finding {
  const names = listAhead(state, partitionId);
  const logId = String(partitionId);
  const log = state.logs.find((one) => one.logId === logId);
  const longer = state.archive?.histories.filter(({ logs }) =>
    logs.some((one) => one.logId === logId && one.to > (log?.tail ?? 0n)),
  );
  const range = state.archive?.restorable.findLast(({ history }) =>
    longer?.some(({ number }) => number === history),
  );
  const givingUp = listOf(
    log?.writable === false && `\`${nextCommand('reconfigure', logId)}\``,
    `\`${nextCommand('repair', '--reset-partitions', names.join(','))}\``,
  );
  const message = listOf(
    `Partition ${partitionId} has stopped on ${listed(names)} (ahead_of_log), because it has applied records ` +
      'that its log no longer has. The log-store may have been replaced by an older copy. ' +
      'Keep the partition store, which may be the only copy of acknowledged work.',
    range !== undefined &&
      'The archive has later records than the log: ' +
        `\`${nextCommand('restore', '--to', new Date(range.until).toISOString())}\` restores them onto empty nodes.`,
    `To give up the work after the end of the log, run ${givingUp.join(' and then ')}.`,
  ).join(' ');
  return { code: 'PARTITION_BROKEN', message };
}
