import { nextCommand } from '../../commandLine.ts';
import { FREE_THE_STORE } from '../../restate/nodes/storeInUse.ts';
import { type Explanation, REBUILD } from './explanation.ts';

/** The findings about a whole cluster and its MetaStore. They invalidate the advice for single logs. */
export const CONTROL_PLANE_FINDINGS = {
  // Listed before all findings about missing parts of its logs, because finishing the restore supplies those
  // parts.
  RESTORE_UNFINISHED: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: '`restore --to` is running, or was interrupted.',
    summary: 'A restore has not finished.',
    doNot: 'Do not create a log that is missing, and do not start the applications that use it yet.',
    onRestate: {
      summary: 'The restore of this cluster has not finished.',
      doNot: 'Do not repair its logs, and do not change `cluster.fingerprint` yet.',
    },
    remedy: 'If that restore has stopped, run its command again, after any steps that the finding names.',
  },
  CLUSTER_REPLACED: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'A promotion or a restore has replaced the configured cluster, whose nodes must stay stopped.',
    summary: 'Another cluster has replaced the one that this configuration names.',
    doNot: 'Do not recover the old nodes, and keep them stopped.',
    remedy: 'Set `cluster.fingerprint` to that of the new cluster, or use the configuration of that cluster.',
  },
  RESTORED_ELSEWHERE: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: 'The configured cluster still runs, although a restore has created another one in its place.',
    summary: 'This cluster still runs, although another one was restored in its place.',
    doNot: 'Do not let both clusters run.',
    remedy:
      'Stop the cluster that is not production, and its follower. After a native rehearsal, run `vlog-dr backup --as-production`.',
  },
  SWITCHOVER_UNFINISHED: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'A switchover has begun, and has not finished. Production may be paused or sealed.',
    summary: 'A switchover has not finished.',
    doNot: 'Do not repair the old cluster.',
    remedy: 'Finish the switchover, with the configuration of the standby.',
  },
  PROMOTION_UNFINISHED: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'The promotion of a standby has begun, and has not finished.',
    summary: 'The promotion of this standby has not finished.',
    doNot: 'Do not restart the old cluster.',
    remedy: 'Finish the promotion or abandon it, with the configuration of the standby.',
  },
  PRODUCTION_SILENT: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      "On a standby: production's archive has not grown for 15 seconds, or the repository cannot be read.",
    summary: 'The standby receives nothing from production.',
    doNot: 'Do not promote it while production serves clients.',
    remedy:
      "Bring back production's follower and its repository. If production is lost, promote the standby.",
  },
  METASTORE_SPLIT: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning:
      "The MetaStore's endpoints belong to different etcd or ZooKeeper clusters, or Restate's nodes run two " +
      'built-in stores. vlog-dr writes to none of them.',
    summary: "The MetaStore's endpoints belong to different clusters.",
    doNot: 'Do not rebuild the MetaStore, and do not restart clients.',
    playbook: 'metastore-split',
    next: nextCommand('force-new-cluster'),
    remedy:
      'Stop the members of the outdated clusters. On etcd and ZooKeeper, `vlog-dr guide` then adds them to the current one.',
    weighs: 'risk',
  },
  METASTORE_TAKEN: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      "Restate: another cluster has provisioned itself in this cluster's etcd or bucket. " +
      'vlog-dr neither backs up nor overwrites its metadata.',
    summary: 'Another cluster has taken the metadata store.',
    doNot: 'Do not reconfigure a log, and do not register a deployment.',
    remedy: FREE_THE_STORE,
  },
  METASTORE_DIVERGED: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning:
      'Members of one etcd cluster hold different data. If a majority agrees, the finding names the members ' +
      'to replace with `force-new-cluster --replace`.',
    summary: 'The members of etcd hold different data.',
    doNot: 'Do not rebuild the MetaStore, do not reconfigure a log, and do not restart clients.',
    remedy:
      'Start the missing members, so that a majority can agree. If none does, stop all members, and run ' +
      '`vlog-dr force-new-cluster`.',
    weighs: 'risk',
  },
  ENSEMBLE_SPLIT: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'A member of the ensemble for ZooKeeper loglets runs standalone, or two members lead. ' +
      'Clients do not use the ensemble until its members have rejoined.',
    summary: 'The members of the ZooKeeper ensemble do not share their data.',
    doNot: 'Do not accept a loss, and do not delete the data of any member.',
    remedy:
      'Stop the members that run without the majority, move their data aside, and start them with the ' +
      "ensemble's configuration.",
    weighs: 'risk',
  },
  CLUSTER_LOST: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: "The servers have lost the cluster's data, and the repository shows that it existed.",
    summary:
      'The MetaStore and all reachable servers are empty. The repository holds a consistent backup of all logs.',
    doNot: 'Do not create the logs again, and do not discard any old disk.',
    onRestate: {
      summary: 'The nodes have lost the data of the cluster.',
      doNot:
        'Do not rebuild the metadata, do not run `restatectl provision`, and do not discard any old disk.',
    },
    playbook: 'all-disks-lost',
    next: nextCommand('restore-point list'),
    remedy: 'Start the servers with their old disks, or restore a backup as the finding describes.',
  },
  ENTRIES_ONLY_IN_REPOSITORY: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'All disks were lost, and either no restore point or archived moment covers some backed-up entries, or new logs were created since.',
    summary: 'No reachable server holds the logs. The repository holds backed-up entries.',
    doNot: 'Do not create the logs again, and do not discard any old disk.',
    playbook: 'restore-in-place',
  },
  NODES_NOT_EMPTY: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      'Restate nodes hold data that must be moved aside before a restore, ' +
      'such as a cluster that they provisioned themselves.',
    summary: 'The nodes must be emptied before a restore.',
    doNot: 'Do not delete their data.',
    remedy: 'Move the data of the nodes aside with `vlog-dr empty-nodes`.',
  },
  RESTORE_ADVISED: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      'The logs cannot continue without nodes that are unreachable or empty, and the archive is current. ' +
      'If the data of those nodes is lost, a restore is safer than a rebuild.',
    summary: 'The logs cannot continue without the missing nodes.',
    doNot: 'Do not restart a running node, and do not run `restatectl provision`.',
    remedy: 'Start the missing nodes with their data. If it is lost, run `vlog-dr empty-nodes`, and restore.',
  },
  METASTORE_STARTED_EMPTY: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'Members of etcd or ZooKeeper have started empty. ' +
      'A plain rebuild is not enough, because another member may return with the old data, or because the user accounts are missing.',
    summary: 'Members of the MetaStore have started without its data.',
    doNot: 'Do not start an old member, and do not restart clients.',
    playbook: 'metastore-majority-lost',
    next: nextCommand('force-new-cluster'),
    weighs: 'risk',
  },
  METASTORE_ACCESS_FAILED: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      "The MetaStore rejects this machine's credentials, fails the TLS handshake, or answers but cannot be used for another reason. " +
      'Do not rebuild it.',
    summary: 'This machine has no access to the MetaStore.',
    doNot: 'Do not rebuild it.',
    next: nextCommand('doctor'),
    remedy: "Remove the cause that the finding names, such as the MetaStore's credentials or certificates.",
    weighs: 'risk',
  },
  FORK: {
    severity: 'critical',
    engines: ['native'],
    meaning: 'Two control planes wrote different chains for one log. Change nothing on either side.',
    summary: 'Two control planes have extended the same log in different ways.',
    doNot: 'Do not change anything on either side.',
    playbook: 'split-brain',
    next: REBUILD,
    many: ({ logs }) =>
      `Two control planes wrote different chains of ${logs}. Do not change anything on either side.`,
    weighs: 'loss',
  },
  CONTRADICTION: {
    severity: 'critical',
    engines: ['native'],
    meaning: "The servers' data contradicts the chain.",
    summary: 'The data on the servers contradicts the chain of a log.',
    doNot: 'Do not change anything yet.',
    playbook: 'split-brain',
    next: nextCommand('verify'),
    many: ({ logs }) => `The data on the servers contradicts the chains of ${logs}.`,
    remedy:
      'Keep all disks. If the finding names a server to stop, stop that server, and assess again. Otherwise ' +
      'stop the writers, and find out which server or MetaStore was put back from another copy.',
    weighs: 'loss',
  },
  NODES_MOVED: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      'Restate: the nodes answer at new addresses, ' +
      'and the members of the built-in metadata store look for each other at the old ones.',
    summary: 'The nodes answer at new addresses, and cannot find each other.',
    doNot: 'Do not wipe any node, and do not run `restatectl provision`.',
    remedy: 'Make the old addresses reach the nodes again, or run `vlog-dr rebuild-metastore`.',
  },
  METASTORE_LOST: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: "A log's register is empty, but the log exists. Do not create the log again.",
    summary: 'The MetaStore is gone.',
    doNot: 'Do not restart clients, and do not create the log again.',
    onRestate: {
      summary: 'The metadata store is gone.',
      doNot:
        'Do not restart a running node, do not run `restatectl provision`, and do not reconfigure a log.',
    },
    playbook: 'metastore-lost',
    next: REBUILD,
    many: ({ logs }) =>
      `The registers of ${logs} are empty. Their chains can be rebuilt; do not create the logs again.`,
    weighs: 'risk',
  },
  METASTORE_STALE: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: 'The MetaStore holds an outdated chain. Do not reconfigure the log.',
    summary: 'The MetaStore holds an outdated chain.',
    doNot: 'Do not restart clients, and do not reconfigure.',
    playbook: 'metastore-stale',
    next: REBUILD,
    many: ({ logs }) =>
      `The MetaStore holds outdated chains of ${logs}, which lack some segments. ` +
      'Do not reconfigure these logs.',
    weighs: 'risk',
  },
  REGISTER_UNREADABLE: {
    severity: 'critical',
    engines: ['native'],
    meaning: "A log's register exists but cannot be read.",
    summary: 'The chain of a log is damaged.',
    doNot: 'Do not restart clients.',
    playbook: 'metastore-lost',
    next: REBUILD,
    many: ({ logs }) => `The chains of ${logs} are in the MetaStore but cannot be read.`,
    weighs: 'risk',
  },
  METASTORE_UNREACHABLE: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: 'The MetaStore does not respond. Running clients can still append.',
    summary: 'The MetaStore does not answer.',
    doNot: 'Do not restart clients.',
    onRestate: {
      summary: 'The metadata store does not answer.',
      doNot: 'Do not restart a node, and do not reconfigure a log.',
    },
    playbook: 'metastore-majority-lost',
    next: nextCommand('doctor'),
    remedy: 'Start the MetaStore with its data, or correct its address. If its data is lost, rebuild it.',
    weighs: 'risk',
  },
} satisfies Readonly<Record<string, Explanation>>;
