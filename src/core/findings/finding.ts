import { type NextCommand, nextCommand } from '../commandLine.ts';
import type { AccessFailure } from '../evidence.ts';
import type { LogId, LogletId } from '../ids.ts';
import { capital } from '../text.ts';

/**
 * `critical`: entries or the chain are lost, or may be lost at any moment. `warning`: the next failure may
 * cause such a loss.
 */
export type Severity = 'critical' | 'warning' | 'info';

/** One thing that is wrong, about one log, loglet or server. */
export interface Finding extends Subject {
  readonly code: FindingCode;
  /** Overrides the code's default severity. */
  readonly severity?: Severity;
  /** Overrides the code's default playbook. `null` means that none applies. */
  readonly playbook?: string | null;
  /** Overrides the code's default command. `null` means that no command helps. */
  readonly next?: NextCommand | null;
  /** Full sentences that describe the problem and what it means for the data. */
  readonly message: string;
  readonly logletId?: LogletId;
  /** The sides of a fork, as `rebuild-metastore --choose-side` takes them. */
  readonly sides?: readonly string[];
}

/** A check is pure, and independent of all other checks. `State` is the part of a cluster that it reads. */
export type Check<State> = (state: State) => Finding | Finding[];

interface Subject {
  readonly logId?: LogId;
  /** The names by which operators know the servers. A Restate node without a name has its address. */
  readonly serverIds?: readonly string[];
}

const REBUILD = nextCommand('rebuild-metastore', '--from-loglets');
const reconfigureLog = ({ logId }: Subject): NextCommand => nextCommand('reconfigure', logId ?? '--all');

/** The defaults for a finding code, whichever log or server the finding is about. */
interface Explanation {
  readonly severity: Severity;
  /** The matching playbook. Absent if the next command is enough. */
  readonly playbook?: string;
  /** What to run next; absent when nothing is to be done. */
  readonly next?: NextCommand | ((subject: Subject) => NextCommand);
  /** The message for several findings with this code. `assess --log` shows the details of each. */
  readonly many?: (of: {
    /** The affected logs as text, such as `logs 1–60`. */
    readonly logs: string;
    readonly servers: string;
    /** The message of the first finding. */
    readonly first: string;
  }) => string;
}

/**
 * The problems that a cluster of any engine can have. Codes are permanent, because scripts and playbooks
 * depend on them. They are listed worst first, which is the order in which findings are shown and in which
 * `next` is chosen. The playbooks and commands are for native clusters; a finding of a Restate cluster names
 * its own.
 */
const ACCESS_FAILED: Explanation = {
  severity: 'warning',
  next: nextCommand('doctor'),
  many: ({ servers, first }) => `${servers} are running, but were not examined. ${first}`,
};

const CODES = {
  // Listed before all findings about missing parts of its logs, because finishing the restore supplies those
  // parts.
  RESTORE_UNFINISHED: { severity: 'critical' },
  CLUSTER_REPLACED: { severity: 'critical' },
  RESTORED_ELSEWHERE: { severity: 'critical' },
  SWITCHOVER_UNFINISHED: { severity: 'critical' },
  PROMOTION_UNFINISHED: { severity: 'critical' },
  PRODUCTION_SILENT: { severity: 'critical' },
  METASTORE_SPLIT: {
    severity: 'critical',
    playbook: 'metastore-split',
    next: nextCommand('force-new-cluster'),
  },
  METASTORE_DIVERGED: { severity: 'critical' },
  ENSEMBLE_SPLIT: { severity: 'critical' },
  CLUSTER_LOST: { severity: 'critical', playbook: 'all-disks-lost', next: nextCommand('restore-point list') },
  ENTRIES_ONLY_IN_REPOSITORY: { severity: 'critical', playbook: 'restore-in-place' },
  NODES_NOT_EMPTY: { severity: 'critical' },
  METASTORE_STARTED_EMPTY: {
    severity: 'critical',
    playbook: 'metastore-majority-lost',
    next: nextCommand('force-new-cluster'),
  },
  METASTORE_ACCESS_FAILED: { severity: 'critical', next: nextCommand('doctor') },
  FORK: {
    severity: 'critical',
    playbook: 'split-brain',
    next: REBUILD,
    many: ({ logs }) =>
      `Two control planes wrote different chains of ${logs}. Do not change anything on either side.`,
  },
  CONTRADICTION: {
    severity: 'critical',
    playbook: 'split-brain',
    next: nextCommand('verify'),
    many: ({ logs }) => `The data on the servers contradicts the chains of ${logs}.`,
  },
  NODES_MOVED: { severity: 'critical' },
  METASTORE_LOST: {
    severity: 'critical',
    playbook: 'metastore-lost',
    next: REBUILD,
    many: ({ logs }) =>
      `The registers of ${logs} are empty. Their chains can be rebuilt; do not create the logs again.`,
  },
  METASTORE_STALE: {
    severity: 'critical',
    playbook: 'metastore-stale',
    next: REBUILD,
    many: ({ logs }) =>
      `The MetaStore holds outdated chains of ${logs}, which lack some segments. ` +
      'Do not reconfigure these logs.',
  },
  REGISTER_UNREADABLE: {
    severity: 'critical',
    playbook: 'metastore-lost',
    next: REBUILD,
    many: ({ logs }) => `The chains of ${logs} are in the MetaStore but cannot be read.`,
  },
  METASTORE_UNREACHABLE: {
    severity: 'critical',
    playbook: 'metastore-majority-lost',
    next: nextCommand('doctor'),
  },
  // Listed before all findings that a reconfiguration fixes, because the log would then reuse positions.
  TAIL_WENT_BACK: {
    severity: 'critical',
    many: ({ logs }) =>
      `The servers of ${logs} have lost committed entries, and may have been restored from older copies. ` +
      'Stop the writers, because their appends would reuse positions.',
  },
  BACKUP_DIFFERS: {
    severity: 'critical',
    many: ({ logs }) =>
      `The repository and the servers hold different entries of ${logs}. ` +
      '`vlog-dr assess --verbose` shows how to save those of the repository.',
  },
  POSITIONS_REUSED: {
    severity: 'critical',
    many: ({ logs }) =>
      `The repository or a server holds committed entries that ${logs} lack. ` +
      '`vlog-dr assess --verbose` shows how to save them.',
  },
  RESTORED_ENTRIES_UNREADABLE: { severity: 'critical' },
  SEGMENT_LOST: {
    severity: 'critical',
    playbook: 'segment-lost',
    many: ({ logs }) =>
      `Some positions of ${logs} are no longer on any server. ` +
      'A backup of the data, or an old disk that was replaced, may still have them.',
  },
  LOGLET_UNSEALABLE: {
    severity: 'critical',
    playbook: 'loglet-unsealable',
    next: REBUILD,
    many: ({ logs, servers }) =>
      `The ends of ${logs} are unknown, because the copies on ${servers} are unavailable ` +
      'and may be the only ones of some acknowledged entries.',
  },
  SEGMENT_UNREADABLE: {
    severity: 'critical',
    playbook: 'segment-lost',
    many: ({ logs, servers }) =>
      `Some positions of ${logs} are not on any reachable server. ` +
      `Do not wipe ${servers}, which may have them.`,
  },
  // Listed before all findings that a reconfiguration fixes, because reconfigurations are refused until this
  // is resolved.
  WRONG_REPOSITORY: {
    severity: 'critical',
    playbook: 'repository-lost',
    next: nextCommand('rebuild-metastore', '--repository-destroyed'),
    many: ({ logs }) =>
      `The repository that ${logs} require is unavailable, so they cannot be reconfigured. ` +
      'Bring it back. If it is permanently lost, release the logs from this requirement.',
  },
  // Listed before all findings that a reconfiguration fixes, because its seal may rely on the short copy.
  COPY_SHORT: {
    severity: 'warning',
    playbook: 'under-replicated',
    next: nextCommand('verify', '--apply'),
    many: ({ logs, servers }) =>
      `${servers} lack acknowledged entries of ${logs}, and are not catching up. ` +
      'Complete these copies before you reconfigure the logs.',
  },
  SEQUENCER_CUT_OFF: { severity: 'critical' },
  LOG_STUCK_SEALED: {
    severity: 'critical',
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} take no appends, because a reconfiguration was interrupted. No entries are lost.`,
  },
  LOG_NOT_ACTIVATED: {
    severity: 'critical',
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} take no appends, because a new loglet was installed but never activated. ` +
      'No entries are lost.',
  },
  LOG_NOT_WRITABLE: {
    severity: 'critical',
    playbook: 'logservers-lost',
    next: reconfigureLog,
    many: ({ logs, servers }) =>
      `${capital(logs)} take no appends: without ${servers}, ` +
      'too few servers are left for their last loglets.',
  },
  PARTITION_BROKEN: { severity: 'critical' },
  SEGMENTS_WITHHELD: { severity: 'critical' },
  PARTITION_UNUSABLE: {
    severity: 'critical',
    many: ({ logs }) =>
      `The partitions of ${logs} do not answer calls, although their logs take records. ` +
      '`vlog-dr assess --verbose` shows what is known of the cause.',
  },
  CREDENTIALS_REFUSED: ACCESS_FAILED,
  UNEXPECTED_REPLY: ACCESS_FAILED,
  TLS_FAILED: ACCESS_FAILED,
  STORAGE_FAILED: {
    severity: 'warning',
    many: ({ servers }) =>
      `${servers} answer, but have stopped storing records after a write error. ` +
      'Free or repair their disks, and restart them one at a time.',
  },
  PARTITION_UNDER_REPLICATED: { severity: 'warning' },
  PARTITION_SNAPSHOT_MISSING: { severity: 'warning' },
  SUCCESSOR_IMPOSSIBLE: {
    severity: 'warning',
    many: ({ logs }) =>
      `The remaining servers are too few, or in too few zones, for the next loglets of ${logs}. ` +
      'Add servers before the next loss.',
  },
  SEQUENCER_GONE: {
    severity: 'warning',
    playbook: 'log-stuck',
    next: reconfigureLog,
    many: ({ logs }) =>
      `${capital(logs)} take no appends, because their sequencers are gone. ` +
      'A reconfiguration starts new ones, and clients do that automatically on their next append.',
  },
  DESCRIPTORS_DIFFER: {
    severity: 'critical',
    playbook: 'split-brain',
    next: nextCommand('verify'),
    many: ({ logs }) => `Servers hold different descriptors of loglets of ${logs}.`,
  },
  ENTRIES_CORRUPT: {
    severity: 'warning',
    playbook: 'entries-corrupt',
    next: nextCommand('repair'),
    many: ({ logs, servers }) => `Entries of ${logs} are damaged on ${servers}.`,
  },
  RECORDS_DAMAGED: {
    severity: 'warning',
    playbook: 'entries-corrupt',
    next: nextCommand('repair'),
    many: ({ servers }) =>
      `${servers} hold damaged records. ` +
      'They are not used, and they weaken every proof that depends on these servers.',
  },
  LOGLET_ONE_LOSS_FROM_UNSEALABLE: {
    severity: 'warning',
    playbook: 'logservers-lost',
    next: reconfigureLog,
    many: ({ logs }) => `If one more server fails, the ends of ${logs} may become impossible to determine.`,
  },
  SERVER_UNREACHABLE: {
    severity: 'warning',
    playbook: 'logservers-lost',
    many: ({ servers }) =>
      `${servers} do not answer. Do not wipe them, because they may have the only copies of some entries.`,
  },
  ENSEMBLE_DEGRADED: { severity: 'warning' },
  SERVER_UNREACHABLE_FROM_HERE: {
    severity: 'warning',
    many: ({ servers }) =>
      `This machine cannot reach ${servers}, but they take part in the cluster. Do not give them up. ` +
      'Add addresses that reach them to the configuration.',
  },
  SERVER_WAITING: {
    severity: 'warning',
    many: ({ servers }) => `${servers} have not joined the cluster, but their log-stores answer.`,
  },
  STORAGE_DATA_LOSS: {
    severity: 'warning',
    many: ({ servers }) =>
      `${servers} report that they lost records. ` +
      'They count toward seals, but their answers do not prove that a record is absent.',
  },
  REGISTERS_DIFFER: { severity: 'warning' },
  SERVER_STALE: {
    severity: 'warning',
    playbook: 'server-returned',
    next: nextCommand('fence'),
    many: ({ servers }) => `${servers} missed a recovery. An old control plane could still use them.`,
  },
  SERVER_UNADMITTED: {
    severity: 'warning',
    playbook: 'server-returned',
    next: ({ serverIds = [] }) => nextCommand('admit', ...serverIds),
    many: ({ servers }) =>
      `${servers} answer with new, empty disks, and accept no entries until they are admitted.`,
  },
  GIVEN_UP_SERVED: {
    severity: 'warning',
    next: nextCommand('repair'),
    many: ({ logs, servers }) =>
      `${servers} came back with entries of ${logs} that were given up, ` +
      'and still serve them to clients with an older chain.',
  },
  DISK_FILLING: {
    severity: 'warning',
    many: ({ servers }) => `The disks of ${servers} are full or almost full.`,
  },
  WRONG_CLUSTER: {
    severity: 'critical',
    next: nextCommand('doctor'),
    many: ({ servers }) => `Servers of another cluster answer at the addresses of ${servers}.`,
  },
  COPIES_UNRECORDED: {
    severity: 'critical',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs, servers }) =>
      `Some positions of ${logs} cannot be read until a repair has recorded their copies on ${servers}.`,
  },
  SEGMENT_ONLY_IN_REPOSITORY: {
    severity: 'warning',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs }) => `Restored segments of ${logs} are still read from the repository.`,
  },
  SEGMENT_UNDER_REPLICATED: {
    severity: 'warning',
    playbook: 'under-replicated',
    next: nextCommand('repair'),
    many: ({ logs }) => `Segments of ${logs} have fewer complete copies than they should.`,
  },
  LOGS_MAY_BE_MISSING: { severity: 'warning' },
  REPLICATION_TOO_LOW: { severity: 'warning' },
  RECOVERY_NOT_VERIFIED: {
    severity: 'warning',
    playbook: 'under-replicated',
    next: nextCommand('verify', '--apply'),
    many: ({ logs }) =>
      `The recovery of ${logs} has not been verified, so trimming is suspended. Appends and reads continue.`,
  },
  METASTORE_FILLING: { severity: 'warning' },
  REGISTER_FILLING: {
    severity: 'warning',
    many: ({ logs }) =>
      `The chains of ${logs} take more than half of the size that the MetaStore accepts. ` +
      'A log whose register is full cannot be reconfigured. ' +
      '`vlog-dr assess --verbose` shows the sizes and the remedies.',
  },
  METASTORE_DEGRADED: { severity: 'warning', playbook: 'metastore-member-lost' },
  ARCHIVE_GAP: { severity: 'critical' },
  ARCHIVE_BEHIND: { severity: 'critical' },
  LOG_ROLLED_BACK: { severity: 'warning' },
  ARCHIVE_MISSING: { severity: 'warning' },
  ARCHIVE_DAMAGED: { severity: 'warning' },
  ARCHIVE_WITHOUT_BASE: { severity: 'warning' },
  RESTORE_POINT_DAMAGED: { severity: 'warning' },
  TEST_RESTORE_FAILED: { severity: 'warning' },
  TEST_RESTORE_OVERDUE: { severity: 'warning' },
  RESTORE_TOO_SLOW: { severity: 'warning' },
  SNAPSHOT_BROKEN: {
    severity: 'warning',
    playbook: 'repository-lost',
    next: nextCommand('backups verify'),
    many: () => 'Some backups are damaged. Until intact ones are written, a recovery has less evidence.',
  },
  UNSIGNED_OBJECTS: { severity: 'warning', next: nextCommand('keys list') },
  REPOSITORY_UNREACHABLE: {
    severity: 'warning',
    playbook: 'repository-lost',
    next: nextCommand('doctor'),
  },
  RESTORE_AVAILABLE: { severity: 'warning', playbook: 'cluster-lost' },
  CLUSTER_RECREATED: { severity: 'warning' },
  BACKUP_MISSING: {
    severity: 'warning',
    next: nextCommand('backup'),
    many: ({ logs }) => `The repository holds no backup of the chains of ${logs}.`,
  },
  BACKUP_BEHIND: {
    severity: 'warning',
    next: nextCommand('backup'),
    many: ({ logs }) =>
      `The backups of ${logs} are older than the chains. ` +
      'A recovery from backups alone would miss the later changes.',
  },
  SERVICES_MISSING: { severity: 'warning' },
  STANDBY_OUTDATED: { severity: 'warning' },
  STANDBY_DEGRADED: { severity: 'warning' },
  STANDBY: { severity: 'info' },
  SERVICES_NONE: { severity: 'info' },
  PARTITIONS_NOT_CALLED: { severity: 'info' },
  SNAPSHOT_REPOSITORY_NONE: { severity: 'info' },
  PARTITION_SNAPSHOTS_UNCHECKED: { severity: 'info' },
  LOG_NOT_EXAMINED: { severity: 'info' },
  ADDRESS_OUTDATED: { severity: 'info' },
  LOSS_RECORDED: {
    severity: 'info',
    many: ({ logs }) => `Losses were accepted in ${logs}: acknowledged entries may be missing.`,
  },
  ORPHAN: {
    severity: 'info',
    many: ({ logs }) => `Loglets were provisioned for ${logs}, but never used.`,
  },
  ABANDONED: {
    severity: 'info',
    many: ({ logs }) =>
      `Recoveries left loglets of ${logs} out. \`vlog-dr assess --verbose\` names them, ` +
      'and says whether they hold entries that are missing from the log.',
  },
} satisfies Readonly<Record<string, Explanation>>;

export type FindingCode = keyof typeof CODES;
export const EXPLAINED: Readonly<Record<FindingCode, Explanation>> = CODES;

const WEIGHT: Readonly<Record<Severity, number>> = { critical: 0, warning: 1, info: 2 };

const RANK = new Map(Object.keys(EXPLAINED).map((code, rank) => [code, rank]));

type RankedFinding = Pick<Finding, 'code' | 'severity'>;

/** By severity, then in the order of the catalogue. */
export function worstFirst(a: RankedFinding, b: RankedFinding): number {
  return WEIGHT[severityOf(a)] - WEIGHT[severityOf(b)] || rankOf(a) - rankOf(b);
}

export function severityOf(finding: RankedFinding): Severity {
  return finding.severity ?? EXPLAINED[finding.code].severity;
}

function rankOf({ code }: RankedFinding): number {
  return RANK.get(code) ?? RANK.size;
}

/** Whether any of the findings asks for action. */
export function hasProblem(findings: readonly Finding[]): boolean {
  return findings.some((finding) => severityOf(finding) !== 'info');
}

/** The finding for a running server that this machine cannot use. */
export const ACCESS_CODES: Readonly<Record<AccessFailure, FindingCode>> = {
  credentials: 'CREDENTIALS_REFUSED',
  tls: 'TLS_FAILED',
  reply: 'UNEXPECTED_REPLY',
};
