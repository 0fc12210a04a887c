import { commandFor } from '../../../src/core/findings/causes.ts';
import { EXPLAINED, type FindingCode } from '../../../src/core/findings/finding.ts';
import { findRemedy } from '../../../src/core/findings/remedies.ts';
import { logId, serverId } from '../../../src/core/ids.ts';
import { code, page, table } from './markdown.ts';

/** The meaning of each finding. Its severity, playbook and next command come from the catalogue. */
const MEANINGS: Readonly<Record<FindingCode, string>> = {
  RESTORE_UNFINISHED: '`restore --to` is running, or was interrupted.',
  ENSEMBLE_SPLIT:
    'A member of the ensemble for ZooKeeper loglets runs standalone, or two members lead. ' +
    'Clients do not use the ensemble until its members have rejoined.',
  METASTORE_SPLIT:
    "The MetaStore's endpoints belong to different etcd or ZooKeeper clusters, so vlog-dr writes to none of them.",
  METASTORE_DIVERGED:
    'Members of one etcd cluster hold different data. If a majority agrees, the finding names the members ' +
    'to replace with `force-new-cluster --replace`.',
  CLUSTER_REPLACED:
    'A standby was promoted in place of the configured cluster, whose nodes must stay stopped.',
  RESTORED_ELSEWHERE:
    'The configured cluster still runs, although a restore has created another one in its place.',
  SWITCHOVER_UNFINISHED: 'A switchover has begun, and has not finished. Production may be paused or sealed.',
  PROMOTION_UNFINISHED: 'The promotion of a standby has begun, and has not finished.',
  PRODUCTION_SILENT:
    "On a standby: production's archive has not grown for 15 seconds, or the repository cannot be read.",
  STANDBY_OUTDATED: 'The archive no longer continues the records of the standby, which must be seeded again.',
  STANDBY_DEGRADED:
    'The standby is not seeded yet, is more than 30 seconds behind the archive, or lacks nodes or replicas.',
  STANDBY: 'The nodes are a warm standby, so they have no leaders and no deployments.',
  CLUSTER_LOST: "The servers have lost the cluster's data, and the repository shows that it existed.",
  ENTRIES_ONLY_IN_REPOSITORY:
    'All disks were lost, and either no restore point or archived moment covers some backed-up entries, or new logs were created since.',
  NODES_NOT_EMPTY:
    'Restate nodes hold data that must be moved aside before a restore, ' +
    'such as a cluster that they provisioned themselves.',
  RESTORE_AVAILABLE:
    'The cluster is unused, and the repository holds the data of an earlier cluster with the same name.',
  CLUSTER_RECREATED:
    'The backups of a native cluster began within the last week, after those of another cluster with the same name had ended.',
  METASTORE_STARTED_EMPTY:
    'Members of etcd or ZooKeeper have started empty. ' +
    'A plain rebuild is not enough, because another member may return with the old data, or because the user accounts are missing.',
  METASTORE_ACCESS_FAILED:
    "The MetaStore rejects this machine's credentials, fails the TLS handshake, or answers but cannot be used for another reason. " +
    'Do not rebuild it.',
  FORK: 'Two control planes wrote different chains for one log. Change nothing on either side.',
  CONTRADICTION: "The servers' data contradicts the chain.",
  METASTORE_LOST: "A log's register is empty, but the log exists. Do not create the log again.",
  METASTORE_STALE: 'The MetaStore holds an outdated chain. Do not reconfigure the log.',
  REGISTER_UNREADABLE: "A log's register exists but cannot be read.",
  METASTORE_UNREACHABLE: 'The MetaStore does not respond. Running clients can still append.',
  TAIL_WENT_BACK:
    'The last loglet ends below a position that was backed up or trimmed, ' +
    'so its stores have lost committed entries. The next append would reuse a position.',
  BACKUP_DIFFERS:
    'The repository and the servers hold different entries at the same position of a loglet. ' +
    'The segment is not backed up until you export and dismiss the old entries.',
  POSITIONS_REUSED:
    'The repository or a server holds committed entries beyond the end of a segment, ' +
    'and the log has continued without them. It is a warning if a loss was accepted there.',
  SEGMENT_LOST: 'Some positions, or a whole log, are on no server.',
  LOGLET_UNSEALABLE:
    'The end of a log is unknown, ' +
    'because unreachable servers could hold the only copies of acknowledged entries.',
  SEGMENT_UNREADABLE:
    'Some positions, or a whole log, are on no reachable server. ' +
    'Do not wipe the unreachable servers, which may have them.',
  WRONG_REPOSITORY: 'The repository that a log requires is missing, so the log cannot be reconfigured.',
  COPY_SHORT:
    'A copy of the last loglet lacks acknowledged entries, and does not catch up. ' +
    'The finding is critical if a seal could lose those entries.',
  SEQUENCER_CUT_OFF:
    'A sequencer cannot reach running members, because of its `--peers` file or the network. ' +
    'The finding is a warning if the sequencer still reaches a commit quorum.',
  LOGS_MAY_BE_MISSING:
    'The MetaStore may not list every log, and whole logs could have been on unreachable or replaced disks. ' +
    'After a rebuild, the finding remains as a note.',
  LOG_STUCK_SEALED: 'The last loglet is sealed and has no successor. No entry is lost.',
  LOG_NOT_ACTIVATED: 'A new loglet was installed but not activated. No entry is lost.',
  LOG_NOT_WRITABLE: 'Too few servers of the last loglet are available to accept appends.',
  PARTITION_BROKEN: 'Restate: a partition has stopped on a node.',
  SEGMENTS_WITHHELD: 'Restate: an interrupted restore point is blocking new segments.',
  PARTITION_UNUSABLE: 'Restate: a partition answers no calls, although its log accepts records.',
  STORAGE_FAILED:
    'Restate: a node responds, but its log-server has stopped storing records after a write error.',
  PARTITION_UNDER_REPLICATED: 'Restate: too few replicas of a partition keep up with its log.',
  ARCHIVE_GAP:
    'Restate: records were trimmed or lost before they were archived, so a range of moments cannot be restored.',
  LOG_ROLLED_BACK:
    'Restate: a log no longer has records that were archived. ' +
    'The cause is an older copy of a volume, a restore or an accepted loss.',
  ARCHIVE_BEHIND:
    'The archive is more than a minute behind the cluster. ' +
    'If you have stopped archiving on purpose, `vlog-dr backup --data --stop-following` ends the finding.',
  ARCHIVE_MISSING:
    'Restate: a promoted or restored cluster has no archive, although its predecessor had one. ' +
    'After a restore this is only a note, because the cluster may be a copy.',
  ARCHIVE_DAMAGED:
    'An object of the archive is damaged or missing. ' +
    '`vlog-dr backups verify --data` shows the moments that remain.',
  RESTORE_POINT_DAMAGED: 'An object that the newest restore point needs is missing or damaged.',
  TEST_RESTORE_FAILED: 'The last recorded test restore or its check command failed.',
  TEST_RESTORE_OVERDUE: 'The follower has missed at least two scheduled test restores.',
  RESTORE_TOO_SLOW: 'Restate: a restore is expected to take longer than `recoveryTimeObjective`.',
  ARCHIVE_WITHOUT_BASE:
    'Restate: no base precedes the newest archived records, so they cannot be restored yet.',
  PARTITION_SNAPSHOT_MISSING:
    'Restate: the newest snapshot of a partition is absent, incomplete, or older than the trim point of its log. ' +
    'The finding is critical if the snapshot belongs to another cluster.',
  REPLICATION_TOO_LOW:
    "New entries get fewer copies than configured, which on Restate means the nodes' `default-replication`.",
  PARTITION_SNAPSHOTS_UNCHECKED:
    'Restate: the partition snapshots were not examined, ' +
    'because `partitionSnapshots` is not configured or cannot be read.',
  LOG_NOT_EXAMINED:
    'On Restate, a log uses an unreplicated loglet, whose records vlog-dr cannot examine or recover. ' +
    'On a native cluster, a sequencer did not report whether it reaches its members, so appends may fail. ' +
    "That is a warning, unless the server's release is too old for the check.",
  NODES_MOVED:
    'Restate: the nodes answer at new addresses, ' +
    'and the members of the built-in metadata store look for each other at the old ones.',
  ADDRESS_OUTDATED: 'Restate: the configuration lists the address of a node that has moved or was removed.',
  SERVER_UNREACHABLE_FROM_HERE:
    'A server takes part in the cluster, but this machine cannot reach it. Do not declare it lost.',
  UNEXPECTED_REPLY: 'A server answers with an unknown error, or with a reply that vlog-dr cannot read.',
  CREDENTIALS_REFUSED: 'A server is running, but rejects the credentials of this machine.',
  TLS_FAILED: 'A server is running, but the TLS handshake with it fails.',
  SUCCESSOR_IMPOSSIBLE: 'The remaining servers are too few, or in too few zones, to host a new loglet.',
  SEQUENCER_GONE:
    "The last loglet's sequencer has ended. The next client that appends reconfigures the log by itself.",
  DESCRIPTORS_DIFFER: 'Servers hold different descriptors for the same loglet.',
  ENTRIES_CORRUPT: 'Entries on a server fail their checksum. Reads use other copies.',
  RECORDS_DAMAGED: "A server's own records, such as descriptors, are damaged. This weakens proofs.",
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: 'Losing one more server could make the last loglet unsealable.',
  SERVER_UNREACHABLE:
    'A server does not respond. Do not wipe it, because it may hold the only copy of some entries.',
  ENSEMBLE_DEGRADED:
    'The ensemble for ZooKeeper loglets works, but some of its members do not serve clients.',
  SERVER_WAITING: 'Restate: a node is running but has not joined the cluster.',
  STORAGE_DATA_LOSS:
    'Restate: a node is marked as having lost records, because it was started without its log-store.',
  REGISTERS_DIFFER: 'Restate: the copies of the metadata are inconsistent with each other.',
  SERVER_STALE: 'A server missed a recovery, so an old control plane could still use it.',
  SERVER_UNADMITTED: 'A server has a new, empty store, and refuses all requests until it is admitted.',
  GIVEN_UP_SERVED:
    'A server has returned with entries whose loss was accepted, ' +
    'and still serves them to clients with an older chain.',
  DISK_FILLING: "A server's disk is full or nearly full, or a write to it has failed.",
  WRONG_CLUSTER:
    'A server at a configured address belongs to a different cluster. ' +
    'No plan is applied to a native cluster until that is corrected.',
  RESTORED_ENTRIES_UNREADABLE:
    'A restored segment is read from a repository that is unreachable, or lacks intact objects for it.',
  COPIES_UNRECORDED:
    'The only reachable copies of some entries belong to an unfinished repair, so readers and backups cannot use them.',
  SEGMENT_ONLY_IN_REPOSITORY: 'A restored segment has not been copied back to the LogServers.',
  SEGMENT_UNDER_REPLICATED: 'A segment has too few complete copies.',
  RECOVERY_NOT_VERIFIED: 'A rebuilt log has not been read back yet. Trimming is disabled until then.',
  REGISTER_FILLING:
    "A log's chain takes more than half of the size that the MetaStore accepts. " +
    'It is critical once the chain has no room for another segment.',
  METASTORE_FILLING: 'The MetaStore is full or nearly full. Once it is full, no log can be reconfigured.',
  METASTORE_DEGRADED: 'The MetaStore works, but some of its members or requests are failing.',
  SNAPSHOT_BROKEN: 'A snapshot in the repository is damaged.',
  UNSIGNED_OBJECTS: 'The repository holds objects that no trusted key has signed. They are ignored.',
  REPOSITORY_UNREACHABLE: 'The repository cannot be read.',
  BACKUP_MISSING: 'No repository is configured, or it has no snapshot of a log.',
  BACKUP_BEHIND: 'The newest snapshot is older than the chain.',
  SERVICES_MISSING:
    'Restate: the partitions use other deployments or rules than the metadata store has, and ignore changes to them.',
  SERVICES_NONE: 'Restate: no service is registered.',
  PARTITIONS_NOT_CALLED:
    'Restate: partitions could not be tested with a call, usually because this machine cannot use the admin API.',
  SNAPSHOT_REPOSITORY_NONE: 'Restate: no repository for partition snapshots is configured.',
  LOSS_RECORDED: 'A loss was accepted in this log, so acknowledged entries may be missing.',
  ORPHAN: 'A loglet was created but never used.',
  ABANDONED:
    'A recovery left a loglet out of the chain. ' +
    'The finding is a warning if that loglet holds acknowledged entries.',
};

const INTRODUCTION = `\`vlog-dr assess\` reports each problem as a finding with a permanent code, which scripts and [playbooks](playbooks.md) can rely on.
The table lists the most urgent findings first, in the order that \`assess\` uses.

A *critical* finding means that data or availability is lost, or can be lost at any moment. A *warning* means that the next failure may
cause such a loss. A finding with the severity *info* is only a note.

The table gives the usual severity, playbook and command for a native cluster. An actual finding may name different ones, especially on
Restate, so follow the output of \`assess\`. The last column says what to do if no playbook or command can end the finding.`;

export function findingsPage(): string {
  const codes = Object.keys(EXPLAINED) as FindingCode[];
  return page('Findings', 'src/core/findings/finding.ts and test/support/reference/findings.ts', [
    INTRODUCTION,
    table(['Code', 'Severity', 'Meaning', 'Playbook', 'Next command', 'Remedy'], codes.map(row)),
  ]);
}

function row(finding: FindingCode): string[] {
  const { severity, playbook } = EXPLAINED[finding];
  const next = commandFor({
    code: finding,
    message: '',
    logId: logId('LOG'),
    serverIds: [serverId('SERVER')],
  })?.toString();
  const meaning: string | undefined = MEANINGS[finding];
  if (meaning === undefined)
    throw new Error(`Describe ${finding} in test/support/reference/findings.ts, then run \`npm run docs\`.`);
  return [
    code(finding),
    severity,
    meaning,
    playbook ? code(playbook) : '',
    next ? code(next) : '',
    findRemedy(finding) ?? '',
  ];
}
