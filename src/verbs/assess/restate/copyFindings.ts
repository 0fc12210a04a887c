import { nextCommand } from '../../../core/commandLine.ts';
import { logId } from '../../../core/ids.ts';
import { listed } from '../../../core/logNames.ts';
import { copiesIn } from '../../../core/restate/endLog.ts';
import { inflect } from '../../../core/text.ts';
import { formatReplication } from '../../../engines/restate/format/flexbuffers.ts';
import type { PartitionCopies } from './copies.ts';
import { isDown, LOST_SERVERS } from './nodeFindings.ts';
import type { Checks, Found, RestateState } from './state.ts';

const REPAIR = nextCommand('repair');

/** Findings about a cluster that works now, but has fewer working copies than it should. */
export const COPY_CHECKS: Checks = {
  PARTITION_UNDER_REPLICATED: (state) =>
    state.partitionCopies
      // An unreachable node has a finding of its own.
      .filter(
        ({ wanted, working, unreachable, stalled }) =>
          working + (stalled.length > 0 ? 0 : unreachable) < wanted,
      )
      .map((copies) => {
        const { partitionId, working, wanted, stalled } = copies;
        const { message, ...advice } = explainShortfall(copies, state);
        return {
          logId: logId(String(partitionId)),
          servers: stalled.map(({ name }) => name),
          message: `Partition ${partitionId} has ${working} of ${wanted} working replicas. ${message}`,
          ...advice,
        };
      }),

  PARTITION_SNAPSHOT_MISSING: ({ snapshots }) =>
    snapshots.state !== 'checked'
      ? undefined
      : snapshots.defects.map(({ partitionId, reason }) => ({
          logId: logId(String(partitionId)),
          message:
            `A new replica of partition ${partitionId} could not start from ${snapshots.url}: ${reason}. ` +
            'The command takes new snapshots. Check that no expiry rule of the bucket deletes them.',
          next: REPAIR,
        })),

  PARTITION_SNAPSHOTS_UNCHECKED: ({ snapshots, snapshotRepository, partitionCopies }) => {
    const next = nextCommand('assess');
    if (snapshots.state === 'failed')
      return {
        severity: 'warning',
        message:
          `The partition snapshots in ${snapshots.url} could not be read (${snapshots.reason}). ` +
          'Check `partitionSnapshots` in the configuration, and its credentials.',
        next,
      };
    const areNeeded =
      snapshotRepository === 'configured' && partitionCopies.some(({ trimmed }) => trimmed > 0n);
    if (snapshots.state === 'checked' || !areNeeded) return undefined;
    return {
      message:
        'Logs are trimmed, so new replicas depend on partition snapshots, which were not examined. ' +
        "Set `partitionSnapshots` in the configuration to Restate's `worker.snapshots.destination`.",
      next,
    };
  },

  REPLICATION_TOO_LOW: (state) => {
    const { actual, configured, nodes } = state.replication;
    const isAfterLoss = state.givenUp.length > 0 && state.copies.now < state.copies.before;
    if (actual === undefined || state.isWithheld || isAfterLoss) return undefined;
    if (configured !== undefined && copiesIn(configured) > actual)
      return {
        message:
          `The cluster keeps ${inflect(actual, 'a single copy', `${actual} copies`)} of its logs or ` +
          `partitions, although \`default-replication\` on its nodes is ${formatReplication(configured)}. ` +
          'Restate reads that setting only when a cluster is provisioned. ' +
          'The command raises the replication.',
        next: nextCommand('repair', '--replication', formatReplication(configured)),
      };
    if (actual > 1 || nodes < 2) return undefined;
    return {
      severity: 'info',
      message:
        `The cluster has ${nodes} log-servers, but keeps a single copy of its logs or partitions. ` +
        'The loss of one node can stop it and lose data.',
      next: nextCommand('repair', '--replication', formatReplication({ node: 2 })),
    };
  },
};

/** Names a cause only if the evidence shows it. */
function explainShortfall(
  { partitionId, working, stalled, trimmed }: PartitionCopies,
  { snapshots, snapshotRepository, logServers }: RestateState,
): Found {
  const down = logServers
    .filter((server) => isDown(server) && server.node?.storage !== 'disabled')
    .map(({ id }) => id);
  if (working === 0 && down.length > 0)
    return {
      message:
        `Its state may exist only on ${listed(down)}. ` +
        'Bring back the missing nodes with their directories.',
      playbook: LOST_SERVERS,
    };
  const [first] = stalled;
  if (first === undefined)
    return {
      message: 'Restate has not placed it on enough nodes. If there are too few workers, start another one.',
      next: REPAIR,
    };
  const { name, last } = first;
  const reset = nextCommand('repair', '--reset-partitions', name);
  if (last?.broken !== undefined)
    return {
      message:
        `The replica on ${name} has stopped (${last.broken}). ` +
        "The command rebuilds that node's partition store.",
      next: reset,
    };
  if (logServers.some(({ id, node }) => id === name && node?.isStorageFailed))
    return {
      message: `The replica on ${name} does not advance, and that node cannot write to its disk.`,
      next: nextCommand('repair', '--restart', name),
    };
  const state = `The replica on ${name} ${last === undefined || last.replay === 'starting' ? 'does not start' : `stays at LSN ${last.appliedLsn}`}`;
  const needsSnapshot = (last?.appliedLsn ?? 0n) < trimmed;
  if (needsSnapshot && snapshotRepository === 'none')
    return {
      message:
        `${state}. The log is trimmed up to LSN ${trimmed}, and Restate has no snapshot repository ` +
        'from which a replica could start. Set `worker.snapshots.destination` on every node, ' +
        'restart the nodes one at a time, and run the command.',
      next: REPAIR,
    };
  const defect =
    snapshots.state === 'checked' && snapshots.defects.find((one) => one.partitionId === partitionId);
  if (defect)
    return {
      message:
        `${state}, and the partition has no usable snapshot: ${defect.reason}. ` +
        'The command takes a new one.',
      next: REPAIR,
    };
  return {
    message:
      `${state}. The cause is unknown: read the log of restate-server on ${name}. Unless it is still ` +
      "downloading a snapshot, run the command, which rebuilds that node's partition store.",
    next: reset,
  };
}
