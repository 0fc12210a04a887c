import { nextCommand } from '../../../commandLine.ts';
import { logId } from '../../../ids.ts';
import { formatTime } from '../../../moment.ts';
import { listGivenUp } from '../../../restate/logs/endLog.ts';
import { isLeaderKnown } from '../../../restate/rebuild/rebuildPartitions.ts';
import type { SetEvidence } from '../../../restate/rebuild/setEvidence.ts';
import { inflect, listed, listOf, plural } from '../../../text.ts';
import type { Check, Finding } from '../../finding.ts';
import type { PartitionCopies, RestateState } from '../clusterState.ts';
import { hasStopped } from '../clusterState.ts';
import { listAhead, reportAhead } from './aheadOfLog.ts';
import { adviseRepair, describeRepairNeeds, listAwaited } from './missingRecords.ts';
import { isDown, LOST_SERVERS } from './nodes.ts';
import { listFrozen, listObstacles } from './placement.ts';
import { replicationChecks } from './replication.ts';

const REPAIR = nextCommand('repair');
const REBUILD = nextCommand('rebuild-metastore');

const partitionBroken: Check<RestateState> = (state) =>
  state.partitions
    .filter(({ broken }) => broken.length > 0)
    .map(({ id, broken }) => {
      if (listAhead(state, id).length > 0) return reportAhead(state, id);
      const stalled = state.partitionCopies.find(({ partitionId }) => partitionId === id)?.stalled;
      const name = stalled?.find(({ last }) => last?.broken !== undefined)?.name;
      const message = `Partition ${id} stopped on a node: ${broken.join('; ')}.`;
      return {
        code: 'PARTITION_BROKEN',
        ...(name === undefined ? { message } : adviseRepair(state, message, '--reset-partitions', name)),
      };
    });

const partitionUnusable: Check<RestateState> = (state) => {
  const { partitions, partitionCopies, logs, outdated, evidence } = state;
  const frozen = listFrozen(state);
  return partitions.flatMap(({ id, leader, replicas, answers, broken, detail }) => {
    // A log that accepts no records blocks its partition, and is reported as a separate finding.
    const log = logs.find(({ logId, writable }) => logId === String(id) && writable);
    if (answers !== 'no' || broken.length > 0 || log === undefined || frozen.includes(id)) return [];
    const head = { code: 'PARTITION_UNUSABLE', logId: log.logId } as const;
    if (evidence.answers?.get(id)?.reason === 'noLeader' && outdated === undefined)
      return {
        ...head,
        message:
          `Partition ${id} has no leader, so calls to it wait. ` +
          `The nodes normally elect one within seconds. If this persists, check ${listed(replicas)}, ` +
          `which ${inflect(replicas.length, 'has', 'have')} its state: start any node that is down, ` +
          'and read the logs of the others.',
      };
    const symptom = `Partition ${id} does not answer calls (${detail}), although its log takes records.`;
    if (outdated !== undefined || hasStaleEpoch(evidence, id))
      return {
        ...head,
        message:
          `${symptom} Its leader epoch in the metadata store is out of date. ` +
          'The command gives it a leader with a later epoch.',
        next: REBUILD,
      };
    if (partitionCopies.some(({ partitionId, working }) => partitionId === id && working === 0))
      return { ...head, message: `${symptom} None of its replicas works.` };
    return {
      ...head,
      message:
        `${symptom} The cause is unknown: read the log of restate-server on ` +
        `${leader ?? listed(replicas)}. The command restarts the leader with a new epoch, ` +
        'which helps if the metadata was restored from an old copy.',
      next: REBUILD,
    };
  });
};

/** Whether the partition's replicas have applied a later leader epoch than the store or the other nodes know. */
function hasStaleEpoch(evidence: SetEvidence, id: number): boolean {
  const { epochs = [] } = evidence.sets.find(({ source }) => source === 'store') ?? {};
  const stored = epochs.find(({ partitionId }) => partitionId === id);
  if (stored === undefined) return false;
  const replicas = (evidence.replicas ?? []).filter(({ partitionId }) => partitionId === id);
  const isLeaderUnknown = replicas.some(({ leads }) => leads) && !isLeaderKnown(id, evidence);
  return isLeaderUnknown || replicas.some(({ leaderEpoch = 0n }) => leaderEpoch > stored.epoch);
}

const partitionUnderReplicated: Check<RestateState> = (state) =>
  state.partitionCopies
    // A replica that is ahead of its log has a finding of its own, and so has an unreachable node.
    .filter(({ partitionId }) => listAhead(state, partitionId).length === 0)
    .filter(
      ({ wanted, working, unreachable, stalled }) =>
        working + (stalled.length > 0 ? 0 : unreachable) < wanted,
    )
    // A replica that a setting keeps Restate from placing is reported with that setting.
    .filter(
      ({ working, stalled }) =>
        working === 0 || stalled.length > 0 || listObstacles(state, 'partitions').length === 0,
    )
    .filter(({ partitionId, stalled }) => stalled.length > 0 || !listFrozen(state).includes(partitionId))
    .map((copies) => {
      const { partitionId, working, wanted, stalled } = copies;
      const { message, ...advice } = explainShortfall(copies, state);
      return {
        code: 'PARTITION_UNDER_REPLICATED',
        logId: logId(String(partitionId)),
        serverIds: stalled.map(({ name }) => name),
        message: `Partition ${partitionId} has ${working} of ${wanted} working replicas. ${message}`,
        ...advice,
      };
    });

const partitionSnapshotsForeign: Check<RestateState> = ({ snapshots }) => {
  if (snapshots.state !== 'checked') return [];
  const { url, foreign = [] } = snapshots;
  if (foreign.length === 0) return [];
  const owners = listed([...new Set(foreign.map(({ owner }) => String(owner)))]);
  return {
    code: 'PARTITION_SNAPSHOT_MISSING',
    severity: 'critical',
    message:
      `The newest snapshots of ${plural(foreign.length, 'partition')} in ${url} belong to another cluster ` +
      `(fingerprint ${owners}). Restate refuses them, so these partitions cannot start on a node that lacks ` +
      'their data. Set `worker.snapshots.destination` and `partitionSnapshots` to an empty location, and ' +
      'restart the nodes. Do not delete the snapshots, because the other cluster may need them.',
    next: nextCommand('assess'),
  };
};

/** New snapshots do not help while the destination belongs to another cluster. */
const partitionSnapshotMissing: Check<RestateState> = ({ snapshots }) =>
  snapshots.state !== 'checked' || (snapshots.foreign ?? []).length > 0
    ? []
    : snapshots.defects.map(({ partitionId, reason }) => ({
        code: 'PARTITION_SNAPSHOT_MISSING',
        logId: logId(String(partitionId)),
        message:
          `A new replica of partition ${partitionId} could not start from ${snapshots.url}: ${reason}. ` +
          '`vlog-dr repair` takes new snapshots. Check that no expiry rule of the bucket deletes them.',
        next: REPAIR,
      }));

const partitionSnapshotsUnchecked: Check<RestateState> = ({
  snapshots,
  snapshotRepository,
  partitionCopies,
}) => {
  const next = nextCommand('assess');
  if (snapshots.state === 'failed')
    return {
      code: 'PARTITION_SNAPSHOTS_UNCHECKED',
      severity: 'warning',
      message:
        `The partition snapshots in ${snapshots.url} could not be read (${snapshots.reason}). ` +
        'Check `partitionSnapshots` in the configuration, and its credentials.',
      next,
    };
  const areNeeded =
    snapshotRepository === 'configured' && partitionCopies.some(({ trimmed }) => trimmed > 0n);
  if (snapshots.state === 'checked' || !areNeeded) return [];
  return {
    code: 'PARTITION_SNAPSHOTS_UNCHECKED',
    message:
      'Logs are trimmed, so new replicas depend on partition snapshots, which were not examined. ' +
      "Set `partitionSnapshots` in the configuration to Restate's `worker.snapshots.destination`.",
    next,
  };
};

const snapshotRepositoryNone: Check<RestateState> = ({ snapshotRepository }) =>
  snapshotRepository === 'none'
    ? {
        code: 'SNAPSHOT_REPOSITORY_NONE',
        message:
          'No snapshot repository is configured in Restate. ' +
          'Once a log is trimmed, its partition can run only on nodes that already have its state.',
      }
    : [];

/** Names a cause only if the evidence shows it. */
function explainShortfall(copies: PartitionCopies, cluster: RestateState): Omit<Finding, 'code'> {
  const { partitionId, working, stalled, trimmed } = copies;
  const { snapshots, snapshotRepository, logServers, rebuilt } = cluster;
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
  const { name, nodeId, last } = first;
  if (rebuilt.nodes.some(({ id, roles }) => id === nodeId && !roles.includes('worker')))
    return {
      message: `${name} runs without the role \`worker\`. Add it to \`roles\`, and restart the node.`,
    };
  const reset = (message: string) => adviseRepair(cluster, message, '--reset-partitions', name);
  if (last?.broken !== undefined)
    return reset(
      `The replica on ${name} has stopped (${last.broken}). The command rebuilds that node's partition store.`,
    );
  if (logServers.some(({ id, node }) => id === name && node?.isStorageFailed))
    return {
      message: `The replica on ${name} does not advance, and that node cannot write to its disk.`,
      next: nextCommand('repair', '--restart', name),
    };
  const progress =
    last === undefined || last.replay === 'starting' ? 'does not start' : `stays at LSN ${last.appliedLsn}`;
  const state = `The replica on ${name} ${progress}`;
  const needsSnapshot = (last?.appliedLsn ?? 0n) < trimmed;
  if (needsSnapshot && snapshotRepository === 'none')
    return adviseRepair(cluster, `${state}. The log is trimmed up to LSN ${trimmed}.`);
  const awaited = listAwaited(cluster, partitionId, (last?.appliedLsn ?? 0n) + 1n);
  if (awaited.length > 0)
    return {
      message: listOf(
        `${state}, and its next records may exist only on ${listed(awaited)}. Bring back ${listed(awaited)}.`,
        working > 0 &&
          `If that is impossible, run \`${nextCommand('repair', '--replace', awaited.join(','))}\`, ` +
            'which starts the replica from a snapshot.',
        working > 0 && describeRepairNeeds(cluster),
      ).join(' '),
      playbook: LOST_SERVERS,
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
  const wasRolledBack =
    cluster.beforeRollback !== undefined || listGivenUp(rebuilt.nodes, cluster.chains).size > 0;
  if (hasStopped(copies) && wasRolledBack) return explainForgottenCall(state, name, cluster);
  // A record that Restate cannot apply stops every replica, and only the nodes' own logs show that cause.
  return reset(
    listOf(
      `${state}. The cause is unknown: read the log of restate-server on ${name}. Unless it is still ` +
        "downloading a snapshot, run the command, which rebuilds that node's partition store.",
      working === 0 &&
        `If that log says ${FORGOTTEN_CALL}, a new store would stop at the same record. ` +
          'In that case, run `vlog-dr empty-nodes`, and restore the cluster to an earlier moment instead.',
    ).join(' '),
  );
}

/** Restate's messages when the result of a call arrives that is not in the caller's journal. */
const FORGOTTEN_CALL = '"no corresponding command in the journal" or "the command type … is unexpected"';

/**
 * A stopped partition reports neither its position nor its journals, so nothing can identify the record. Only
 * a restore helps; see `docs/internals/restate-protocol.md`.
 */
function explainForgottenCall(
  state: string,
  name: string,
  { archive, beforeRollback }: RestateState,
): Omit<Finding, 'code'> {
  const cause =
    `${state}. If the log of restate-server on ${name} says ${FORGOTTEN_CALL}, the partition has received ` +
    'the result of a call that it forgot when nodes were given up. A new partition store would stop at the same record.';
  const moment = beforeRollback === undefined ? 'a moment before that recovery' : formatTime(beforeRollback);
  if (!archive?.restorable.some(({ from }) => from <= (beforeRollback ?? Infinity)))
    return { message: `${cause} Only a restore of ${moment} helps, and the archive has no such moment.` };
  return {
    message: `${cause} Only a restore of ${moment} helps, which loses the work since. The command prepares it.`,
    next: nextCommand('empty-nodes'),
  };
}

/** Many sites do not expose the admin API to this machine, so this is not a warning. */
const partitionsNotCalled: Check<RestateState> = ({ partitions, logServers }) => {
  const [first, ...others] = partitions.filter(({ answers }) => answers === 'unknown');
  if (first === undefined || logServers.every(({ state }) => state === 'unreachable')) return [];
  const names = listed([first, ...others].map(({ id }) => String(id)));
  return {
    code: 'PARTITIONS_NOT_CALLED',
    message: `It is unknown whether ${inflect(others.length + 1, 'partition')} ${names} can serve calls, because ${first.detail}.`,
  };
};

export const copyChecks: readonly Check<RestateState>[] = [
  partitionBroken,
  partitionUnusable,
  partitionsNotCalled,
  partitionUnderReplicated,
  partitionSnapshotsForeign,
  partitionSnapshotMissing,
  partitionSnapshotsUnchecked,
  ...replicationChecks,
  snapshotRepositoryNone,
];
