import { nextCommand } from '../../commandLine.ts';
import { capital } from '../../text.ts';
import { type Affected, type Explanation, reconfigureLog } from './explanation.ts';

const INTACT = 'Bring back a server that has an intact copy. If there is none, replace the damaged disk.';

function describeUnexamined({ servers, first }: Affected): string {
  return `${servers} are running, but were not examined. ${first}`;
}

/** The findings about servers and the copies on them. */
export const SERVER_FINDINGS = {
  CREDENTIALS_REFUSED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A server is running, but rejects the credentials of this machine.',
    summary: 'A server refuses the credentials of this machine.',
    doNot: 'Do not declare it lost.',
    next: nextCommand('doctor'),
    many: describeUnexamined,
    remedy:
      'Configure a token or a certificate that the servers accept, with a sufficient role. ' +
      'For etcd, check `username` and `passwordFile`.',
    weighs: 'risk',
  },
  UNEXPECTED_REPLY: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A server answers with an unknown error, or with a reply that vlog-dr cannot read.',
    summary: 'A server answers, but not as expected.',
    doNot: 'Do not declare it lost.',
    next: nextCommand('doctor'),
    many: describeUnexamined,
    remedy:
      'Remove the cause that the reply names. If the server cannot be repaired, stop it, and assess again.',
    weighs: 'risk',
  },
  TLS_FAILED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A server is running, but the TLS handshake with it fails.',
    summary: 'The TLS handshake with a server fails.',
    doNot: 'Do not declare it lost.',
    next: nextCommand('doctor'),
    many: describeUnexamined,
    remedy:
      'Correct `caFile`, `certFile` and `keyFile`, renew any expired certificate, and check the clocks.',
    weighs: 'risk',
  },
  STORAGE_FAILED: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: a node responds, but its log-server has stopped storing records after a write error.',
    summary: 'A node answers, but has stopped storing records.',
    doNot: 'Do not stop another node.',
    many: ({ servers }) =>
      `${servers} answer, but have stopped storing records after a write error. ` +
      'Free or repair their disks, and restart them one at a time.',
    remedy: "Free or repair the node's disk, and restart the node.",
    weighs: 'risk',
  },
  PARTITION_UNDER_REPLICATED: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: too few replicas of a partition keep up with its log.',
    summary: 'A partition has too few working replicas.',
    doNot: 'Do not stop the nodes whose replicas work.',
    remedy:
      "Start the partition's nodes. If they are running, remove the cause that the finding or their logs show.",
    weighs: 'risk',
  },
  PARTITION_SNAPSHOT_MISSING: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: the newest snapshot of a partition is absent, incomplete, or older than the trim point of its log. ' +
      'The finding is critical if the snapshot belongs to another cluster.',
    summary: 'A partition has no snapshot from which a new replica could start.',
    doNot: 'Do not wipe or replace a node yet.',
    remedy:
      'Give the cluster a snapshot destination of its own, from which nothing expires, and let `repair` ' +
      'take new snapshots.',
    weighs: 'risk',
  },
  SUCCESSOR_IMPOSSIBLE: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'The remaining servers are too few, or in too few zones, to host a new loglet.',
    summary: 'A log has too few servers left to continue after the next loss. Add one.',
    many: ({ logs }) =>
      `The remaining servers are too few, or in too few zones, for the next loglets of ${logs}. ` +
      'Add servers before the next loss.',
    remedy: 'Start another server, add it to the configuration, and admit it.',
  },
  SEQUENCER_GONE: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      "The last loglet's sequencer has ended. The next client that appends reconfigures the log by itself.",
    summary: 'The sequencer of a log is gone; the log takes no appends until it has a new one.',
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} take no appends, because their sequencers are gone. ` +
      'A reconfiguration starts new ones, and clients do that automatically on their next append.',
  },
  DESCRIPTORS_DIFFER: {
    severity: 'critical',
    engines: ['native'],
    meaning: 'Servers hold different descriptors for the same loglet.',
    summary: 'Servers hold different descriptors of one loglet.',
    doNot: 'Do not change anything yet.',
    playbook: 'split-brain',
    next: nextCommand('verify'),
    many: ({ logs }) => `Servers hold different descriptors of loglets of ${logs}.`,
    remedy: 'Find out which server has the wrong descriptor, and replace its disk. Keep the old disk.',
    weighs: 'risk',
  },
  ENTRIES_CORRUPT: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'Entries on a server fail their checksum. Reads use other copies.',
    summary: 'A disk has damaged entries.',
    doNot: 'Do not wipe the server: most of its data is intact.',
    playbook: 'entries-corrupt',
    next: nextCommand('repair'),
    many: ({ logs, servers }) => `Entries of ${logs} are damaged on ${servers}.`,
    remedy: INTACT,
  },
  RECORDS_DAMAGED: {
    severity: 'warning',
    engines: ['native'],
    meaning: "A server's own records, such as descriptors, are damaged. This weakens proofs.",
    summary: 'A disk has damaged records.',
    doNot: 'Do not wipe the server: most of its data is intact.',
    playbook: 'entries-corrupt',
    next: nextCommand('repair'),
    many: ({ servers }) =>
      `${servers} hold damaged records. ` +
      'They are not used, and they weaken every proof that depends on these servers.',
    remedy: INTACT,
    weighs: 'risk',
  },
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'Losing one more server could make the last loglet unsealable.',
    summary: 'If one more server fails, a log may stop until that server returns.',
    playbook: 'logservers-lost',
    next: reconfigureLog,
    many: ({ logs }) => `If one more server fails, the ends of ${logs} may become impossible to determine.`,
    remedy: 'Bring back the missing servers, or add others and reconfigure the log.',
  },
  SERVER_UNREACHABLE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A server does not respond. Do not wipe it, because it may hold the only copy of some entries.',
    summary: 'Servers do not answer.',
    doNot: 'Do not wipe them.',
    playbook: 'logservers-lost',
    many: ({ servers }) =>
      `${servers} do not answer. Do not wipe them, because they may have the only copies of some entries.`,
    remedy: 'Start the server with its data. If it is permanently lost, replace it.',
    weighs: 'risk',
  },
  ENSEMBLE_DEGRADED: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'The ensemble for ZooKeeper loglets works, but some of its members do not serve clients.',
    summary: 'Some members of the ZooKeeper ensemble are missing; it still works.',
    remedy: 'Start or replace the failed members of the ensemble, and list only voting members in its URL.',
  },
  SERVER_UNREACHABLE_FROM_HERE: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A server takes part in the cluster, but this machine cannot reach it. Do not declare it lost.',
    summary: 'Servers are running, but this machine cannot reach them.',
    doNot: 'Do not declare them lost.',
    many: ({ servers }) =>
      `This machine cannot reach ${servers}, but they take part in the cluster. Do not give them up. ` +
      'Add addresses that reach them to the configuration.',
    remedy: "Correct the server's address in the configuration, or the network path from this machine.",
    weighs: 'risk',
  },
  SERVER_WAITING: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: a node is running but has not joined the cluster.',
    summary: 'A node answers, but has not joined the cluster.',
    doNot: 'Do not run `restatectl provision` because of this.',
    many: ({ servers }) => `${servers} have not joined the cluster, but their log-stores answer.`,
    remedy: "List a working member in the node's `metadata-client.addresses`, and restart the node.",
    weighs: 'risk',
  },
  STORAGE_DATA_LOSS: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: a node is marked as having lost records, because it was started without its log-store.',
    summary: 'A node is marked as having lost records.',
    doNot: 'Do not delete its directory.',
    many: ({ servers }) =>
      `${servers} report that they lost records. ` +
      'They count toward seals, but their answers do not prove that a record is absent.',
    remedy:
      'Stop the node. Then use `repair` with --readmit if it has its latest data, and with --rejoin ' +
      'otherwise.',
    weighs: 'risk',
  },
  REGISTERS_DIFFER: {
    severity: 'warning',
    engines: ['restate'],
    meaning: 'Restate: the copies of the metadata are inconsistent with each other.',
    summary: 'The nodes report contradictory information.',
    doNot: 'Do not change anything yet.',
    remedy:
      'If the finding names a directory, correct that `dataDir` in the configuration. ' +
      'Otherwise supply the information that it asks for, or stop the node that contradicts the others.',
    weighs: 'risk',
  },
  SERVER_STALE: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'A server missed a recovery, so an old control plane could still use it.',
    summary: 'A server that missed a recovery has returned.',
    doNot: 'Do not wipe it, and do not use it yet.',
    playbook: 'server-returned',
    next: nextCommand('fence'),
    many: ({ servers }) => `${servers} missed a recovery. An old control plane could still use them.`,
  },
  SERVER_UNADMITTED: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'A server has a new, empty store, and refuses all requests until it is admitted.',
    summary: 'A server answers with a new, empty disk.',
    doNot: 'Do not throw its old disk away.',
    playbook: 'server-returned',
    next: ({ serverIds = [] }) => nextCommand('admit', ...serverIds),
    many: ({ servers }) =>
      `${servers} answer with new, empty disks, and accept no entries until they are admitted.`,
  },
  GIVEN_UP_SERVED: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      'A server has returned with entries whose loss was accepted, ' +
      'and still serves them to clients with an older chain.',
    summary: 'A server has returned and still serves entries that were given up.',
    next: nextCommand('repair'),
    many: ({ logs, servers }) =>
      `${servers} came back with entries of ${logs} that were given up, ` +
      'and still serve them to clients with an older chain.',
    remedy:
      'Restart the clients that have an older chain, and let `repair` record the end of the segment on the servers.',
    weighs: 'risk',
  },
  DISK_FILLING: {
    severity: 'warning',
    engines: ['native'],
    meaning: "A server's disk is full or nearly full, or a write to it has failed.",
    summary: 'A disk is almost full.',
    many: ({ servers }) => `The disks of ${servers} are full or almost full.`,
    remedy: 'Free or add disk space, or trim entries that are no longer needed.',
  },
  WRONG_CLUSTER: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning:
      'A server at a configured address belongs to a different cluster. ' +
      'No plan is applied to a native cluster until that is corrected.',
    summary: 'A server of another cluster answers at a configured address.',
    onRestate: {
      summary:
        'A node is part of another cluster. ' +
        'That happens after a restore or `restatectl provision`, or if its `node-name` changes.',
      doNot: 'Unless a restore created that cluster, stop that node now, and do not provision again.',
    },
    next: nextCommand('doctor'),
    many: ({ servers }) => `Servers of another cluster answer at the addresses of ${servers}.`,
    remedy:
      'Correct or remove that address in the configuration, or stop the server of the other cluster. ' +
      'If the server still has the data from before a real restore, move that data aside, and start it on an empty directory. ' +
      'If that restore was only a rehearsal, put the earlier id or fingerprint back into the configuration instead.',
  },
  COPIES_UNRECORDED: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'The only reachable copies of some entries belong to an unfinished repair, so readers and backups cannot use them.',
    summary: 'Some entries cannot be read until a repair has finished.',
    doNot: 'Do not wipe any server.',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs, servers }) =>
      `Some positions of ${logs} cannot be read until a repair has recorded their copies on ${servers}.`,
    remedy: 'Recover the rest of the segment or accept its loss, and let `repair` finish the copies.',
    weighs: 'risk',
  },
  SEGMENT_ONLY_IN_REPOSITORY: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'A restored segment has not been copied back to the LogServers.',
    summary: 'Restored entries are not on the LogServers yet.',
    doNot: 'Do not delete or replace the repository.',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs }) => `Restored segments of ${logs} are still read from the repository.`,
    remedy:
      'Recover the missing positions or accept their loss, and bring back or add a server that can take the copies.',
    weighs: 'note',
  },
  SEGMENT_UNDER_REPLICATED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'A segment has too few complete copies.',
    summary: 'Some segments have fewer copies than their policy requires.',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs }) => `Segments of ${logs} have fewer complete copies than they should.`,
    remedy: 'Bring back or add a server that can take the missing copies.',
    weighs: 'risk',
  },
  LOGS_MAY_BE_MISSING: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      'The MetaStore may not list every log, and whole logs could have been on unreachable or replaced disks. ' +
      'After a rebuild, the finding remains as a note.',
    summary: 'Whole logs may be missing.',
    doNot: 'Do not discard any old disk.',
    remedy: 'Bring back the servers that the finding names, or finish the recovery of the MetaStore.',
    weighs: 'note',
  },
  REPLICATION_TOO_LOW: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning:
      "Entries are stored with fewer copies than configured, which on Restate means the nodes' `default-replication`.",
    summary: 'The cluster keeps fewer copies than it is configured for.',
    remedy: 'Add servers if there are too few, and then raise the replication as the finding describes.',
  },
  RECOVERY_NOT_VERIFIED: {
    severity: 'warning',
    engines: ['native'],
    meaning: 'A rebuilt log has not been read back yet. Trimming is disabled until then.',
    summary: 'A recovery has not been verified yet.',
    doNot: 'Do not trim anything yet.',
    playbook: 'under-replicated',
    next: nextCommand('verify', '--apply'),
    many: ({ logs }) =>
      `The recovery of ${logs} has not been verified, so trimming is suspended. Appends and reads continue.`,
    weighs: 'note',
  },
  METASTORE_FILLING: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The MetaStore is full or nearly full. Once it is full, no log can be reconfigured.',
    summary: 'The MetaStore is almost full.',
    remedy: 'Free space in the MetaStore as the finding describes.',
  },
  REGISTER_FILLING: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      "A log's chain takes more than half of the size that the MetaStore accepts. " +
      'It is critical once the chain has no room for another segment.',
    summary: "A log's chain is approaching the size limit of the MetaStore.",
    many: ({ logs }) =>
      `The chains of ${logs} take more than half of the size that the MetaStore accepts. ` +
      'A log whose register is full cannot be reconfigured. ' +
      '`vlog-dr assess --verbose` shows the sizes and the remedies.',
    remedy:
      "Raise the MetaStore's size limit, both on its members and in the configuration, or move to another MetaStore.",
  },
  METASTORE_DEGRADED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning: 'The MetaStore works, but some of its members or requests are failing.',
    summary: 'Some members of the MetaStore are missing; it still works.',
    onRestate: {
      summary: 'The metadata store works without some of its members.',
      doNot: 'Do not restart a node.',
    },
    playbook: 'metastore-member-lost',
    remedy:
      'Start the missing members with their data, or replace them one at a time. Give every observer a vote.',
  },
  CONFIG_OUTDATED: {
    severity: 'warning',
    engines: ['native', 'restate'],
    meaning:
      'The cluster differs from the configuration file, or a MetaStore that the file no longer names is still running.',
    summary: 'The configuration does not describe the cluster as it is.',
    remedy: 'Make the change that the finding describes.',
  },
  METASTORE_TOO_SMALL: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: the built-in metadata store has so few members that it tolerates fewer losses than the logs.',
    summary: 'The metadata store tolerates fewer losses than the logs.',
    remedy: 'Add members to the metadata store, as the finding describes.',
  },
} satisfies Readonly<Record<string, Explanation>>;
