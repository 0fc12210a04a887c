import type { NextCommand } from '../commandLine.ts';
import type { FindingCode } from './finding.ts';

const EXPORT = 'Save the entries with `log export`, deal with them, and record that with `log dismiss`.';
const WORKERS = "Start the partition's nodes. If they are running, remove the cause that their logs show.";
const INTACT = 'Bring back a server that has an intact copy. If there is none, replace the damaged disk.';
const ARCHIVE = 'Start the follower with --data. If it is running, remove the cause of its alarms.';

/**
 * What ends a finding if no command can do so at present. A code needs an entry unless it always comes with a
 * playbook, or with a command that changes the cluster.
 */
const REMEDIES: Readonly<Partial<Record<FindingCode, string>>> = {
  RESTORE_UNFINISHED: 'If that restore has stopped, run its command again.',
  CLUSTER_REPLACED: 'Use the configuration of the promoted cluster.',
  RESTORED_ELSEWHERE:
    'Stop the cluster that is not production, and its follower. After a native rehearsal, run `vlog-dr backup --as-production`.',
  CLUSTER_RECREATED:
    'Restore the earlier cluster as the finding describes, or confirm that you have started over.',
  SWITCHOVER_UNFINISHED: 'Finish the switchover, with the configuration of the standby.',
  PROMOTION_UNFINISHED: 'Finish the promotion or abandon it, with the configuration of the standby.',
  PRODUCTION_SILENT:
    "Bring back production's follower and its repository. If production is lost, promote the standby.",
  METASTORE_SPLIT:
    'Stop the members of the outdated clusters. `vlog-dr guide` then adds them to the current one.',
  METASTORE_DIVERGED:
    'Start the missing members, so that a majority can agree. If none does, stop all members, and run ' +
    '`vlog-dr force-new-cluster`.',
  ENSEMBLE_SPLIT:
    'Stop the members that run without the majority, move their data aside, and start them with the ' +
    "ensemble's configuration.",
  CLUSTER_LOST: 'Start the servers with their old disks, or restore a backup as the finding describes.',
  NODES_NOT_EMPTY: 'Move the data of the nodes aside with `vlog-dr empty-nodes`.',
  METASTORE_ACCESS_FAILED:
    "Remove the cause that the finding names, such as the MetaStore's credentials or certificates.",
  NODES_MOVED: 'Make the old addresses reach the nodes again, or run `vlog-dr rebuild-metastore`.',
  METASTORE_UNREACHABLE:
    'Start the MetaStore with its data, or correct its address. If its data is lost, rebuild it.',
  TAIL_WENT_BACK:
    "Put the newest copy of the servers' data back. If there is none, seal the log and accept the loss.",
  BACKUP_DIFFERS: EXPORT,
  POSITIONS_REUSED: EXPORT,
  ABANDONED: EXPORT,
  RESTORED_ENTRIES_UNREADABLE:
    'Configure the repository that holds the entries, or a copy of it, and let `repair` copy them to the servers.',
  SEGMENT_LOST:
    'Start a server on an old disk that has the entries, or restore them from a backup. If neither ' +
    'exists, accept the loss.',
  COPIES_UNRECORDED:
    'Recover the rest of the segment or accept its loss, and let `repair` finish the copies.',
  COPY_SHORT: 'Bring back a server that has the missing entries, so that the copy can be completed.',
  SEQUENCER_CUT_OFF: 'Restore the connections between the servers.',
  LOG_NOT_WRITABLE: 'Bring back or add enough servers with free disk space for a new loglet.',
  PARTITION_BROKEN:
    'Rebuild the partition store of that node, with the option --reset-partitions of `repair`.',
  SEGMENTS_WITHHELD: 'Release the logs with `vlog-dr restore-point release`.',
  PARTITION_UNUSABLE: WORKERS,
  PARTITION_UNDER_REPLICATED: WORKERS,
  UNEXPECTED_REPLY:
    'Remove the cause that the reply names. If the server cannot be repaired, stop it, and assess again.',
  CREDENTIALS_REFUSED: 'Configure a token or a certificate that the servers accept, with a sufficient role.',
  TLS_FAILED:
    'Correct `caFile`, `certFile` and `keyFile`, renew any expired certificate, and check the clocks.',
  STORAGE_FAILED: "Free or repair the node's disk, and restart the node.",
  PARTITION_SNAPSHOT_MISSING:
    'Give the cluster a snapshot destination of its own, from which nothing expires, and let `repair` ' +
    'take new snapshots.',
  SUCCESSOR_IMPOSSIBLE: 'Start another server, add it to the configuration, and admit it.',
  ENTRIES_CORRUPT: INTACT,
  RECORDS_DAMAGED: INTACT,
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: 'Bring back the missing servers, or add others and reconfigure the log.',
  ENSEMBLE_DEGRADED:
    'Start or replace the failed members of the ensemble, and list only voting members in its URL.',
  SERVER_UNREACHABLE_FROM_HERE:
    "Correct the server's address in the configuration, or the network path from this machine.",
  SERVER_WAITING: "List a working member in the node's `metadata-client.addresses`, and restart the node.",
  STORAGE_DATA_LOSS:
    'Stop the node. Then use `repair` with --readmit if it has its latest data, and with --rejoin ' +
    'otherwise.',
  REGISTERS_DIFFER:
    'Supply the information that the finding asks for, or stop the node that contradicts the others.',
  DISK_FILLING: 'Free or add disk space, or trim entries that are no longer needed.',
  WRONG_CLUSTER:
    'Correct or remove that address in the configuration, or stop the server of the other cluster.',
  SEGMENT_UNDER_REPLICATED: 'Bring back or add a server that can take the missing copies.',
  LOGS_MAY_BE_MISSING:
    'Bring back the servers that the finding names, or finish the recovery of the MetaStore.',
  REPLICATION_TOO_LOW:
    'Add servers if there are too few, and then raise the replication as the finding describes.',
  METASTORE_FILLING: 'Free space in the MetaStore as the finding describes.',
  REGISTER_FILLING:
    "Trim the log, or raise the MetaStore's size limit both on its members and in the configuration.",
  METASTORE_DEGRADED:
    'Start the missing members with their data, or replace them one at a time. Give every observer a vote.',
  ARCHIVE_GAP:
    'Keep the follower running with --data, so that it takes a new base. The finding then becomes a note ' +
    'after a day.',
  ARCHIVE_BEHIND: ARCHIVE,
  ARCHIVE_MISSING: ARCHIVE,
  ARCHIVE_WITHOUT_BASE: ARCHIVE,
  LOG_ROLLED_BACK:
    'Restore the moment that the finding names. If you continue without those records, the finding ' +
    'becomes a note after a day.',
  ARCHIVE_DAMAGED:
    'Put the damaged object back from an earlier version or a replica of the bucket. Otherwise the ' +
    'finding ends when the affected moments expire.',
  RESTORE_POINT_DAMAGED: 'Create a new point with `vlog-dr restore-point create`.',
  TEST_RESTORE_FAILED:
    'Remove the cause of the failure, and record a new test with `vlog-dr backups test-restore --record`.',
  TEST_RESTORE_OVERDUE: 'Record a new test with `vlog-dr backups test-restore --record`.',
  RESTORE_TOO_SLOW:
    'Set `partitionSnapshots`, and let the follower take a new base. If that is not enough, raise ' +
    '`recoveryTimeObjective`.',
  SNAPSHOT_BROKEN:
    'Run `vlog-dr backup`. If the finding remains, and the MetaStore is neither stale nor split, ' +
    'move the damaged object out of the repository, keep it, and back up again.',
  UNSIGNED_OBJECTS:
    'Give every writer the signing key. If the objects are your own, `vlog-dr keys revoke unsigned` shows ' +
    'how to keep them. Otherwise move them out of the repository, and change its credentials.',
  REPOSITORY_UNREACHABLE:
    "Correct the repository's address, credentials or mount. If it is lost, configure a new one and back " +
    'up.',
  SERVICES_MISSING: 'Recover the deployments and rules with `vlog-dr rebuild-metastore --apply`.',
  STANDBY_OUTDATED: 'Empty the nodes of the standby. Its replicator then seeds it again.',
  STANDBY_DEGRADED: 'Start every node of the standby and its replicator, and wait until it has caught up.',
  PARTITION_SNAPSHOTS_UNCHECKED: 'Correct `partitionSnapshots` and its credentials in the configuration.',
  LOG_NOT_EXAMINED: 'Check the load of the servers that did not answer, and the network path to them.',
};

export function findRemedy(code: string): string | undefined {
  return REMEDIES[code as FindingCode];
}

const DIAGNOSTIC = [
  'assess',
  'doctor',
  'verify',
  'backups list',
  'backups verify',
  'keys list',
  'restore-point list',
  'standby status',
];

/** Whether a command only shows more about a finding, so that running it cannot end the finding. */
export function isDiagnostic({ verb, args }: NextCommand): boolean {
  return DIAGNOSTIC.includes(verb) && !args.includes('--apply');
}
