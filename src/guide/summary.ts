import type { FindingCode } from '../core/findings/finding.ts';
import { describeService } from '../core/findings/service.ts';
import type { Assessment } from '../verbs/assess/result.ts';
import type { Guidance } from './results.ts';

/** For each finding: the summary to show if it is the worst one, and a warning against the tempting wrong action. */
const TOLD: Readonly<Record<FindingCode, readonly [wrong: string, doNot?: string]>> = {
  RESTORE_UNFINISHED: [
    'The restore of this cluster was not finished: logs are missing.',
    'Do not create the missing logs, and do not start applications yet.',
  ],
  METASTORE_SPLIT: [
    "The MetaStore's endpoints belong to different etcd clusters.",
    'Do not rebuild the MetaStore, and do not restart clients.',
  ],
  CLUSTER_LOST: [
    'The MetaStore and the disks of all servers are empty. The repository holds a restore point.',
    'Do not create the logs again, and do not discard any old disk.',
  ],
  METASTORE_ACCESS_FAILED: ['This machine has no access to the MetaStore.', 'Do not rebuild it.'],
  FORK: [
    'Two control planes have extended a log, each its own way.',
    'Do not change anything on either side.',
  ],
  CONTRADICTION: ['What the servers hold contradicts the map of a log.', 'Do not change anything yet.'],
  METASTORE_LOST: ['The MetaStore is gone.', 'Do not restart clients, and do not create the log again.'],
  METASTORE_STALE: ['The MetaStore holds an old map.', 'Do not restart clients, and do not reconfigure.'],
  REGISTER_UNREADABLE: ['The map of a log is damaged.', 'Do not restart clients.'],
  METASTORE_UNREACHABLE: ['The MetaStore does not answer.', 'Do not restart clients.'],
  SEGMENT_LOST: ['Positions of a log are on no server any more.', 'Do not trim past the gap.'],
  LOGLET_UNSEALABLE: [
    'A log waits for silent servers: only they know where it ends.',
    'Do not wipe any of the silent servers.',
  ],
  SEGMENT_UNREADABLE: [
    'Positions of a log are on silent servers only.',
    'Do not wipe any of the silent servers.',
  ],
  WRONG_REPOSITORY: [
    'The backup repository that a log requires is not there: the log cannot be reconfigured.',
    'Do not make a new one in its place yet.',
  ],
  LOG_STUCK_SEALED: ['A reconfiguration was left half done: the log is sealed and has no successor.'],
  LOG_NOT_ACTIVATED: ['A reconfiguration was left half done: the new loglet is not activated.'],
  LOG_NOT_WRITABLE: [
    'A log takes no appends: too many of its servers are missing.',
    'Do not wipe a server that is silent.',
  ],
  SUCCESSOR_IMPOSSIBLE: ['A log has too few servers left to go on after the next loss. Add one.'],
  SEQUENCER_GONE: ['The sequencer of a log is gone; the log takes no appends until it has another one.'],
  DESCRIPTORS_DIFFER: ['Servers hold different descriptors of one loglet.', 'Do not change anything yet.'],
  ENTRIES_CORRUPT: ['A disk has damaged entries.', 'Do not wipe the server: most of what it holds is sound.'],
  RECORDS_DAMAGED: ['A disk has damaged records.', 'Do not wipe the server: most of what it holds is sound.'],
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: ['One more lost server can make a log wait for it.'],
  SERVER_UNREACHABLE: ['Servers do not answer.', 'Do not wipe them.'],
  SERVER_STALE: ['A server is back that missed a recovery.', 'Do not wipe it, and do not use it yet.'],
  SERVER_UNADMITTED: ['A server answers with a new, empty disk.', 'Do not throw its old disk away.'],
  GIVEN_UP_SERVED: ['A server is back that serves entries which were given up.'],
  DISK_FILLING: ['A disk has little room left.'],
  WRONG_CLUSTER: ['An address is answered by a server of another cluster.'],
  SEGMENT_UNDER_REPLICATED: ['Some segments have fewer copies than promised.'],
  RECOVERY_NOT_VERIFIED: ['A recovery has not been verified yet.', 'Do not trim anything yet.'],
  REGISTER_FILLING: ["A log's chain is approaching the size limit of the MetaStore."],
  METASTORE_FILLING: ['The MetaStore has little room left.'],
  METASTORE_DEGRADED: ['Some members of the MetaStore are missing; it still works.'],
  ARCHIVE_GAP: ['The record archive has a gap, so some moments cannot be restored.'],
  ARCHIVE_BEHIND: ['The record archive is behind the cluster.'],
  ARCHIVE_DAMAGED: ['The record archive is damaged.'],
  ARCHIVE_WITHOUT_BASE: ['The newest archived records have no base to restore from.'],
  SNAPSHOT_BROKEN: ['A backup is damaged.'],
  UNSIGNED_OBJECTS: ['Somebody without a trusted key wrote to the backup repository.'],
  REPOSITORY_UNREACHABLE: ['The backup repository does not answer.', 'Do not make a new one in its place.'],
  BACKUP_MISSING: ['A log has no backup.'],
  BACKUP_BEHIND: ['The backup is older than the log.'],
  LOSS_RECORDED: ['A loss was accepted earlier.'],
  ORPHAN: ['A loglet was made and never used.'],
  ABANDONED: ['A recovery left a loglet out.'],
  PARTITION_BROKEN: ['A partition has stopped on a node.'],
  SEGMENTS_WITHHELD: [
    'A restore point was broken off, and logs may wait for it.',
    'Do not restart nodes for it.',
  ],
  PARTITION_UNUSABLE: ['A partition answers no call, although its log takes records.'],
  SERVER_WAITING: ['A node answers and has not joined.', 'Do not run `restatectl provision` for it.'],
  STORAGE_DATA_LOSS: ['A node says that it has lost records.'],
  REGISTERS_DIFFER: ['What the nodes know does not fit together.', 'Do not change anything yet.'],
  SERVICES_MISSING: ['Services that were registered once are not any more.'],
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
  LOG_NOT_EXAMINED: ['A log uses a kind of loglet that cannot be examined.'],
  ADDRESS_OUTDATED: ['The configuration lists an address that no node uses any more.'],
  SERVICES_NONE: ['No service is registered.'],
  SNAPSHOT_REPOSITORY_NONE: ['Partitions are kept in no snapshot repository.'],
};

/** The texts that differ for a Restate cluster. */
const TOLD_OF_RESTATE: Partial<typeof TOLD> = {
  WRONG_CLUSTER: [
    'A node is part of another cluster. That happens after `restatectl provision`, or if its `node-name` changes.',
    'Stop that node now, and provision nothing more.',
  ],
  METASTORE_LOST: [
    'The metadata store is gone.',
    'Do not restart a node that runs, do not run `restatectl provision`, and do not reconfigure a log.',
  ],
  METASTORE_UNREACHABLE: [
    'The etcd does not answer.',
    'Do not restart a node, and do not reconfigure a log.',
  ],
  METASTORE_DEGRADED: ['The metadata store works without some of its members.', 'Do not restart a node.'],
  LOGLET_UNSEALABLE: [
    'Only silent log-servers know where a log ends.',
    'Do not delete the data of any of them, and do not declare them lost yet.',
  ],
  LOG_STUCK_SEALED: ['A log is sealed, and its chain goes no further.', 'Do not restart nodes for it.'],
  BACKUP_MISSING: ['There is no backup of the metadata.'],
  BACKUP_BEHIND: ['The backup is older than the metadata.'],
};

/** Summarizes what is wrong and what still works. Pure. Expects the findings to be sorted worst first. */
export function summarize(assessment: Assessment): Guidance['situation'] {
  const { verdict, cluster, findings } = assessment;
  if (verdict === 'unreachable')
    return {
      wrong: `Nothing of ${cluster.name} answers: no server, and no MetaStore.`,
      works: 'Nothing is known.',
    };
  const works = describeService(assessment);
  const worst = findings.find((finding) => finding.severity !== 'info');
  if (worst === undefined) return { wrong: `Nothing is wrong with ${cluster.name}.`, works };
  const code = worst.code as FindingCode;
  const [wrong, doNot] = (cluster.engine === 'restate' ? TOLD_OF_RESTATE[code] : undefined) ?? TOLD[code];
  return { wrong, works, ...(doNot !== undefined && { doNot }) };
}
