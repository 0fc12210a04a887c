import type { Assessment } from '../core/findings/assessment.ts';
import type { FindingCode } from '../core/findings/finding.ts';
import { describeService } from '../core/findings/service.ts';
import type { Guidance } from './results.ts';

/**
 * For each finding: the summary to show if it is the worst one, and a warning against the tempting wrong
 * action.
 */
const TOLD: Readonly<Record<FindingCode, readonly [wrong: string, doNot?: string]>> = {
  RESTORE_UNFINISHED: [
    'A restore has not finished: logs are missing.',
    'Do not create the missing logs, and do not start the applications that use them yet.',
  ],
  METASTORE_SPLIT: [
    "The MetaStore's endpoints belong to different clusters.",
    'Do not rebuild the MetaStore, and do not restart clients.',
  ],
  METASTORE_DIVERGED: [
    'The members of etcd hold different data.',
    'Do not rebuild the MetaStore, do not reconfigure a log, and do not restart clients.',
  ],
  ENSEMBLE_SPLIT: [
    'The members of the ZooKeeper ensemble do not share their data.',
    'Do not accept a loss, and do not delete the data of any member.',
  ],
  CLUSTER_LOST: [
    'The MetaStore and the disks of all servers were lost. The repository holds a consistent backup of all logs.',
    'Do not create the logs again, and do not discard any old disk.',
  ],
  ENTRIES_ONLY_IN_REPOSITORY: [
    'The disks of all servers were lost. The repository holds backed-up entries.',
    'Do not create the logs again, and do not discard any old disk.',
  ],
  NODES_NOT_EMPTY: ['The nodes must be emptied before a restore.', 'Do not delete their data.'],
  RESTORE_AVAILABLE: [
    'This cluster is unused, and the repository holds the data of an earlier one with the same name.',
    'Do not start applications yet.',
  ],
  CLUSTER_RECREATED: [
    'This cluster is new, and lacks the entries of an earlier one with the same name.',
    'Do not let applications rely on its logs until you know that this was intended.',
  ],
  METASTORE_STARTED_EMPTY: [
    'Members of the MetaStore have started without its data.',
    'Do not start an old member, and do not restart clients.',
  ],
  METASTORE_ACCESS_FAILED: ['This machine has no access to the MetaStore.', 'Do not rebuild it.'],
  FORK: [
    'Two control planes have extended the same log in different ways.',
    'Do not change anything on either side.',
  ],
  CONTRADICTION: ['The data on the servers contradicts the chain of a log.', 'Do not change anything yet.'],
  METASTORE_LOST: ['The MetaStore is gone.', 'Do not restart clients, and do not create the log again.'],
  NODES_MOVED: [
    'The nodes answer at new addresses, and cannot find each other.',
    'Do not wipe any node, and do not run `restatectl provision`.',
  ],
  METASTORE_STALE: [
    'The MetaStore holds an outdated chain.',
    'Do not restart clients, and do not reconfigure.',
  ],
  REGISTER_UNREADABLE: ['The chain of a log is damaged.', 'Do not restart clients.'],
  METASTORE_UNREACHABLE: ['The MetaStore does not answer.', 'Do not restart clients.'],
  TAIL_WENT_BACK: [
    'The servers of a log have lost committed entries.',
    'Do not append to the log, and do not reconfigure it.',
  ],
  BACKUP_DIFFERS: [
    'The repository and the servers hold different entries at the same positions.',
    'Do not trim the log, and do not delete its backup.',
  ],
  POSITIONS_REUSED: [
    'The repository or a server holds committed entries that a log lacks.',
    'Do not trim the log, and do not delete its backup.',
  ],
  SEGMENT_LOST: ['Some positions of a log are no longer on any server.', 'Do not trim past the gap.'],
  LOGLET_UNSEALABLE: [
    'A log is waiting for unreachable servers, because only they know where it ends.',
    'Do not wipe any of the unreachable servers.',
  ],
  SEGMENT_UNREADABLE: [
    'Some positions of a log exist only on unreachable servers.',
    'Do not wipe any of the unreachable servers.',
  ],
  WRONG_REPOSITORY: [
    'The backup repository that a log requires is unavailable, so the log cannot be reconfigured.',
    'Do not create a new repository in its place yet.',
  ],
  COPY_SHORT: ['A server lacks acknowledged entries of a log.', 'Do not reconfigure the log yet.'],
  SEQUENCER_CUT_OFF: [
    'A sequencer cannot reach members of its loglet, although they are running.',
    'Do not declare them lost.',
  ],
  LOGS_MAY_BE_MISSING: ['Whole logs may be missing.', 'Do not discard any old disk.'],
  LOG_STUCK_SEALED: ['A reconfiguration was interrupted: the log is sealed and has no successor.'],
  LOG_NOT_ACTIVATED: ['A reconfiguration was interrupted: the new loglet is not activated.'],
  LOG_NOT_WRITABLE: [
    'A log takes no appends: too many of its servers are missing.',
    'Do not wipe an unreachable server.',
  ],
  SUCCESSOR_IMPOSSIBLE: ['A log has too few servers left to continue after the next loss. Add one.'],
  SEQUENCER_GONE: ['The sequencer of a log is gone; the log takes no appends until it has a new one.'],
  DESCRIPTORS_DIFFER: ['Servers hold different descriptors of one loglet.', 'Do not change anything yet.'],
  ENTRIES_CORRUPT: ['A disk has damaged entries.', 'Do not wipe the server: most of its data is intact.'],
  RECORDS_DAMAGED: ['A disk has damaged records.', 'Do not wipe the server: most of its data is intact.'],
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: ['If one more server fails, a log may stop until that server returns.'],
  SERVER_UNREACHABLE: ['Servers do not answer.', 'Do not wipe them.'],
  SERVER_STALE: ['A server that missed a recovery has returned.', 'Do not wipe it, and do not use it yet.'],
  SERVER_UNADMITTED: ['A server answers with a new, empty disk.', 'Do not throw its old disk away.'],
  GIVEN_UP_SERVED: ['A server has returned and still serves entries that were given up.'],
  DISK_FILLING: ['A disk is almost full.'],
  WRONG_CLUSTER: ['A server of another cluster answers at a configured address.'],
  RESTORED_ENTRIES_UNREADABLE: [
    'Restored entries cannot be read from the repository.',
    'Do not delete an earlier repository.',
  ],
  COPIES_UNRECORDED: ['Some entries cannot be read until a repair has finished.', 'Do not wipe any server.'],
  SEGMENT_ONLY_IN_REPOSITORY: [
    'Restored entries are not on the LogServers yet.',
    'Do not delete or replace the repository.',
  ],
  SEGMENT_UNDER_REPLICATED: ['Some segments have fewer copies than their policy requires.'],
  RECOVERY_NOT_VERIFIED: ['A recovery has not been verified yet.', 'Do not trim anything yet.'],
  REGISTER_FILLING: ["A log's chain is approaching the size limit of the MetaStore."],
  METASTORE_FILLING: ['The MetaStore is almost full.'],
  METASTORE_DEGRADED: ['Some members of the MetaStore are missing; it still works.'],
  ENSEMBLE_DEGRADED: ['Some members of the ZooKeeper ensemble are missing; it still works.'],
  ARCHIVE_GAP: ['The record archive has a gap, so some moments cannot be restored.'],
  ARCHIVE_BEHIND: ['The record archive is behind the cluster.'],
  LOG_ROLLED_BACK: ['A log has gone back in time, and has lost acknowledged records.'],
  ARCHIVE_MISSING: ['Nothing archives the records of this cluster.'],
  ARCHIVE_DAMAGED: ['The record archive is damaged.'],
  RESTORE_POINT_DAMAGED: ['The newest restore point is damaged.'],
  TEST_RESTORE_FAILED: ['The last test restore failed.'],
  TEST_RESTORE_OVERDUE: ['A test restore is overdue.'],
  RESTORE_TOO_SLOW: ['A restore would take longer than the recovery time objective.'],
  ARCHIVE_WITHOUT_BASE: ['The newest archived records have no base to restore from.'],
  SNAPSHOT_BROKEN: ['A backup is damaged.'],
  UNSIGNED_OBJECTS: ['The backup repository contains objects that no trusted key signed.'],
  REPOSITORY_UNREACHABLE: [
    'The backup repository does not answer.',
    'Do not create a new repository in its place.',
  ],
  BACKUP_MISSING: ['A log has no backup.'],
  BACKUP_BEHIND: ['The backup is older than the log.'],
  LOSS_RECORDED: ['A loss was accepted earlier.'],
  ORPHAN: ['A loglet was provisioned but never used.'],
  ABANDONED: ['A recovery left a loglet out.'],
  PARTITION_BROKEN: ['A partition has stopped on a node.'],
  SEGMENTS_WITHHELD: [
    'The creation of a restore point was interrupted, and logs may still be paused.',
    'Do not restart nodes because of this.',
  ],
  PARTITION_UNUSABLE: ['A partition does not answer calls, although its log takes records.'],
  SERVER_WAITING: [
    'A node answers, but has not joined the cluster.',
    'Do not run `restatectl provision` because of this.',
  ],
  STORAGE_DATA_LOSS: ['A node is marked as having lost records.', 'Do not delete its directory.'],
  REGISTERS_DIFFER: ['The nodes report contradictory information.', 'Do not change anything yet.'],
  SERVICES_MISSING: ['The metadata store lacks deployments or rules that the partitions use.'],
  UNEXPECTED_REPLY: ['A server answers, but not as expected.', 'Do not declare it lost.'],
  CREDENTIALS_REFUSED: ['A server refuses the credentials of this machine.', 'Do not declare it lost.'],
  TLS_FAILED: ['The TLS handshake with a server fails.', 'Do not declare it lost.'],
  STORAGE_FAILED: ['A node answers, but has stopped storing records.', 'Do not stop another node.'],
  PARTITION_UNDER_REPLICATED: [
    'A partition has too few working replicas.',
    'Do not stop the nodes whose replicas work.',
  ],
  PARTITION_SNAPSHOT_MISSING: [
    'A partition has no snapshot from which a new replica could start.',
    'Do not wipe or replace a node yet.',
  ],
  SERVER_UNREACHABLE_FROM_HERE: [
    'Servers are running, but this machine cannot reach them.',
    'Do not declare them lost.',
  ],
  REPLICATION_TOO_LOW: ['The cluster keeps fewer copies than it is configured for.'],
  PARTITION_SNAPSHOTS_UNCHECKED: ['The partition snapshots could not be examined.'],
  LOG_NOT_EXAMINED: ['A log could not be examined.'],
  ADDRESS_OUTDATED: ['The configuration lists an address that is no longer used by any node.'],
  CLUSTER_REPLACED: [
    'A standby was promoted in place of this cluster.',
    'Do not recover the old nodes, and keep them stopped.',
  ],
  RESTORED_ELSEWHERE: [
    'This cluster still runs, although another one was restored in its place.',
    'Do not let both clusters run.',
  ],
  SWITCHOVER_UNFINISHED: ['A switchover has not finished.', 'Do not repair the old cluster.'],
  PROMOTION_UNFINISHED: [
    'The promotion of this standby has not finished.',
    'Do not restart the old cluster.',
  ],
  PRODUCTION_SILENT: [
    'The standby receives nothing from production.',
    'Do not promote it while production serves clients.',
  ],
  STANDBY_OUTDATED: ['The standby can no longer follow production, and must be seeded again.'],
  STANDBY_DEGRADED: ['The standby is behind, or some of its nodes do not work.'],
  STANDBY: ['These nodes are a standby.'],
  SERVICES_NONE: ['No service is registered.'],
  PARTITIONS_NOT_CALLED: ['The partitions could not be called.'],
  SNAPSHOT_REPOSITORY_NONE: ['The partitions have no snapshot repository.'],
};

/** The texts that differ for a Restate cluster. */
const TOLD_OF_RESTATE: Partial<typeof TOLD> = {
  RESTORE_UNFINISHED: [
    'The restore of this cluster has not finished.',
    'Do not repair its logs, and do not change `cluster.fingerprint` yet.',
  ],
  CLUSTER_LOST: [
    'The nodes have lost the data of the cluster.',
    'Do not rebuild the metadata, do not run `restatectl provision`, and do not discard any old disk.',
  ],
  WRONG_CLUSTER: [
    'A node is part of another cluster. ' +
      'That happens after a restore or `restatectl provision`, or if its `node-name` changes.',
    'Unless a restore created that cluster, stop that node now, and do not provision again.',
  ],
  METASTORE_LOST: [
    'The metadata store is gone.',
    'Do not restart a running node, do not run `restatectl provision`, and do not reconfigure a log.',
  ],
  METASTORE_UNREACHABLE: [
    'The metadata store does not answer.',
    'Do not restart a node, and do not reconfigure a log.',
  ],
  METASTORE_DEGRADED: ['The metadata store works without some of its members.', 'Do not restart a node.'],
  LOGLET_UNSEALABLE: [
    'Only unreachable log-servers know where a log ends.',
    'Do not delete the data of any of them, and do not declare them lost yet.',
  ],
  LOG_STUCK_SEALED: ['A log is sealed and has no successor.', 'Do not restart nodes because of this.'],
  BACKUP_MISSING: ['There is no backup of the metadata.'],
  BACKUP_BEHIND: ['The backup is older than the metadata.'],
};

/** Summarizes what is wrong and what still works. Pure. Expects the findings to be sorted worst first. */
export function summarize(assessment: Assessment): Guidance['situation'] {
  const { verdict, cluster, findings } = assessment;
  if (verdict === 'unreachable')
    return {
      wrong: `No server of ${cluster.name} is reachable, and neither is its MetaStore.`,
      works: 'Nothing is known.',
    };
  const works = describeService(assessment);
  const worst = findings.find((finding) => finding.severity !== 'info');
  if (worst === undefined) return { wrong: `Nothing is wrong with ${cluster.name}.`, works };
  const code = worst.code as FindingCode;
  const [wrong, doNot] = (cluster.engine === 'restate' ? TOLD_OF_RESTATE[code] : undefined) ?? TOLD[code];
  return { wrong, works, ...(doNot !== undefined && { doNot }) };
}
