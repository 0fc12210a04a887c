import { nextCommand } from '../../commandLine.ts';
import { capital } from '../../text.ts';
import { type Explanation, REBUILD, reconfigureLog } from './explanation.ts';

const EXPORT = 'Save the entries with `log export`, deal with them, and record that with `log dismiss`.';

/** The findings about logs and partitions that have lost entries or take none. */
export const LOG_FINDINGS = {
  // Listed before all findings that a reconfiguration fixes, because the log would then reuse positions.
  TAIL_WENT_BACK: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'The last loglet ends below a position that was backed up or trimmed, ' +
      'so its stores have lost committed entries. The next append would reuse a position.',
    summary: 'The servers of a log have lost committed entries.',
    doNot: 'Do not append to the log, and do not reconfigure it.',
    many: ({ logs }) =>
      `The servers of ${logs} have lost committed entries, and may have been restored from older copies. ` +
      'Stop the writers, because their appends would reuse positions.',
    remedy:
      "Put the newest copy of the servers' data back. If there is none, seal the log and accept the loss.",
    weighs: 'loss',
  },
  BACKUP_DIFFERS: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'The repository and the servers hold different entries at the same position of a loglet. ' +
      'The segment is not backed up until you export and dismiss the old entries.',
    summary: 'The repository and the servers hold different entries at the same positions.',
    doNot: 'Do not trim the log, and do not delete its backup.',
    many: ({ logs }) =>
      `The repository and the servers hold different entries of ${logs}. ` +
      '`vlog-dr assess --verbose` shows how to save those of the repository.',
    remedy: EXPORT,
    weighs: 'loss',
  },
  POSITIONS_REUSED: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'The repository or a server holds committed entries beyond the end of a segment, ' +
      'and the log has continued without them. It is a warning if a loss was accepted there.',
    summary: 'The repository or a server holds committed entries that a log lacks.',
    doNot: 'Do not trim the log, and do not delete its backup.',
    many: ({ logs }) =>
      `The repository or a server holds committed entries that ${logs} lack. ` +
      '`vlog-dr assess --verbose` shows how to save them.',
    remedy: EXPORT,
    weighs: 'loss',
  },
  RESTORED_ENTRIES_UNREADABLE: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'A restored segment is read from a repository that is unreachable, or lacks intact objects for it.',
    summary: 'Restored entries cannot be read from the repository.',
    doNot: 'Do not delete an earlier repository.',
    remedy:
      'Configure the repository that holds the entries, or a copy of it, and let `repair` copy them to the servers.',
    weighs: 'risk',
  },
  SEGMENT_LOST: {
    severity: 'critical',
    engines: ['native'],
    meaning: 'Some positions, or a whole log, are on no server.',
    summary: 'Some positions of a log are no longer on any server.',
    doNot: 'Do not trim past the gap.',
    playbook: 'segment-lost',
    many: ({ logs }) =>
      `Some positions of ${logs} are no longer on any server. ` +
      'A backup of the data, or an old disk that was replaced, may still have them.',
    remedy:
      'Start a server on an old disk that has the entries, or restore them from a backup. If neither ' +
      'exists, accept the loss.',
    weighs: 'loss',
  },
  LOGLET_UNSEALABLE: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning:
      'The end of a log is unknown, ' +
      'because unreachable servers could hold the only copies of acknowledged entries.',
    summary: 'A log is waiting for unreachable servers, because only they know where it ends.',
    doNot: 'Do not wipe any of the unreachable servers.',
    onRestate: {
      summary: 'Only unreachable log-servers know where a log ends.',
      doNot: 'Do not delete the data of any of them, and do not declare them lost yet.',
    },
    playbook: 'loglet-unsealable',
    next: REBUILD,
    many: ({ logs, servers }) =>
      `The ends of ${logs} are unknown, because the copies on ${servers} are unavailable ` +
      'and may be the only ones of some acknowledged entries.',
    remedy: 'Bring back the servers that the finding names. If they are permanently lost, accept the loss.',
    weighs: 'risk',
  },
  SEGMENT_UNREADABLE: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'Some positions, or a whole log, are on no reachable server. ' +
      'Do not wipe the unreachable servers, which may have them.',
    summary: 'Some positions of a log exist only on unreachable servers.',
    doNot: 'Do not wipe any of the unreachable servers.',
    playbook: 'segment-lost',
    many: ({ logs, servers }) =>
      `Some positions of ${logs} are not on any reachable server. ` +
      `Do not wipe ${servers}, which may have them.`,
    remedy: 'Bring back a server that has the missing positions.',
    weighs: 'risk',
  },
  // Listed before all findings that a reconfiguration fixes, because reconfigurations are refused until this
  // is resolved.
  WRONG_REPOSITORY: {
    severity: 'critical',
    engines: ['native'],
    meaning: 'The repository that a log requires is missing, so the log cannot be reconfigured.',
    summary: 'The backup repository that a log requires is unavailable, so the log cannot be reconfigured.',
    doNot: 'Do not create a new repository in its place yet.',
    playbook: 'repository-lost',
    next: nextCommand('rebuild-metastore', '--repository-destroyed'),
    many: ({ logs }) =>
      `The repository that ${logs} require is unavailable, so they cannot be reconfigured. ` +
      'Bring it back. If it is permanently lost, release the logs from this requirement.',
  },
  // Listed before all findings that a reconfiguration fixes, because its seal may rely on the short copy.
  COPY_SHORT: {
    severity: 'warning',
    engines: ['native'],
    meaning:
      'A copy of the last loglet lacks acknowledged entries, and does not catch up. ' +
      'The finding is critical if a seal could lose those entries.',
    summary: 'A server lacks acknowledged entries of a log.',
    doNot: 'Do not reconfigure the log yet.',
    playbook: 'under-replicated',
    next: nextCommand('verify', '--apply'),
    many: ({ logs, servers }) =>
      `${servers} lack acknowledged entries of ${logs}, and are not catching up. ` +
      'Complete these copies before you reconfigure the logs.',
    remedy: 'Bring back a server that has the missing entries, so that the copy can be completed.',
    weighs: 'risk',
  },
  SEQUENCER_CUT_OFF: {
    severity: 'critical',
    engines: ['native'],
    meaning:
      'A sequencer cannot reach running members, because of its `--peers` file or the network. ' +
      'The finding is a warning if the sequencer still reaches a commit quorum.',
    summary: 'A sequencer cannot reach members of its loglet, although they are running.',
    doNot: 'Do not declare them lost.',
    remedy: 'Restore the connections between the servers.',
  },
  PLACEMENT_BLOCKED: {
    severity: 'warning',
    engines: ['restate'],
    meaning:
      'Restate: a storage state, worker state, role, location, replication or freeze prevents new segments, ' +
      'replicas, leaders or calls. The finding is critical once a log has stopped or a partition has no leader.',
    summary: 'One of Restate’s own settings keeps it from working properly.',
    doNot: 'Do not start a recovery because of this.',
    remedy: 'Change the setting of Restate as the finding describes.',
  },
  LOG_STUCK_SEALED: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: 'The last loglet is sealed and has no successor. Continuing the log gives up no entry.',
    summary: 'A log is sealed, and waits for a reconfiguration.',
    onRestate: {
      summary: 'A log is sealed and has no successor.',
      doNot: 'Do not restart nodes because of this.',
    },
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} are sealed, and take no appends until they are reconfigured, which gives up no entry.`,
  },
  LOG_NOT_ACTIVATED: {
    severity: 'critical',
    engines: ['native'],
    meaning: 'A new loglet was installed but not activated. No entry is lost.',
    summary: 'A reconfiguration was interrupted: the new loglet is not activated.',
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} take no appends, because a new loglet was installed but never activated. ` +
      'No entries are lost.',
  },
  LOG_NOT_WRITABLE: {
    severity: 'critical',
    engines: ['native', 'restate'],
    meaning: 'Too few servers of the last loglet are available to accept appends.',
    summary: 'A log takes no appends: too many of its servers are missing.',
    doNot: 'Do not wipe an unreachable server.',
    playbook: 'logservers-lost',
    next: reconfigureLog,
    many: ({ logs, servers }) =>
      `${capital(logs)} take no appends: without ${servers}, ` +
      'too few servers are left for their last loglets.',
    remedy: 'Bring back or add enough servers with free disk space for a new loglet.',
  },
  // Listed before the findings about stopped partitions, because it may be their cause.
  LSNS_SHIFTED: {
    severity: 'critical',
    engines: ['restate'],
    meaning:
      'Restate: the records of a log state other LSNs than its chain gives them, ' +
      'because a recovery, or a start on older disks, has ended a segment at the wrong record.',
    summary: 'A segment ends at the wrong record, so calls may be lost, have run twice or never finish.',
    doNot: 'Do not add a node or reset a partition, because the replica would replay the shifted records.',
    many: ({ logs, first }) => `The LSNs of ${logs} are shifted. ${first}`,
    remedy:
      'If the finding names a node that has later records, follow its steps. ' +
      'Otherwise kill the calls that hang, oldest first, and reconcile their data. Then take partition snapshots and trim the logs. ' +
      'If the nodes keep crashing, restore a moment from before the metadata was lost.',
    weighs: 'loss',
  },
  PARTITION_BROKEN: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'Restate: a partition has stopped on a node.',
    summary: 'A partition has stopped on a node.',
    remedy:
      'If the partition is ahead of its log, copy its store, and restore the moment that the finding names. ' +
      'If there is none, or the cause is different, rebuild the store with the option --reset-partitions of `repair`, ' +
      'which gives up any work that the log lacks.',
    weighs: 'risk',
  },
  SEGMENTS_WITHHELD: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'Restate: an interrupted restore point is blocking new segments.',
    summary: 'The creation of a restore point was interrupted, and logs may still be paused.',
    doNot: 'Do not restart nodes because of this.',
    remedy: 'Release the logs with `vlog-dr restore-point release`.',
    weighs: 'risk',
  },
  PARTITION_UNUSABLE: {
    severity: 'critical',
    engines: ['restate'],
    meaning: 'Restate: a partition answers no calls, although its log accepts records.',
    summary: 'A partition does not answer calls, although its log takes records.',
    many: ({ logs }) =>
      `The partitions of ${logs} do not answer calls, although their logs take records. ` +
      '`vlog-dr assess --verbose` shows what is known of the cause.',
    remedy: "Start the partition's nodes. If they are running, remove the cause that their logs show.",
    weighs: 'risk',
  },
} satisfies Readonly<Record<string, Explanation>>;
