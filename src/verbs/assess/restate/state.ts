import type { NextCommand } from '../../../core/commandLine.ts';
import type { AccessFailure } from '../../../core/evidence.ts';
import type { FindingCode, Severity } from '../../../core/findings/finding.ts';
import type { AssessedLog, Assessment } from '../result.ts';
import type { RegistersBackupState } from './backup.ts';
import type { CopyInfo } from './copies.ts';
import type { NodeInfo } from './servers.ts';

/** Everything that the checks of a Restate cluster read. */
export interface RestateState
  extends Pick<Assessment, 'metaStore' | 'logs' | 'archive' | 'restorePoint' | 'testRestore' | 'restoreTime'>,
    NodeInfo,
    CopyInfo {
  readonly partitions: NonNullable<Assessment['partitions']>;
  readonly saved: RegistersBackupState;
  /** Present if etcd refused this machine. Its contents are then unknown, not lost. */
  readonly storeAccessFailure: AccessFailure | undefined;
  /** Why the store is out of date, if it is. */
  readonly outdated: string | undefined;
  /** Contradictions in the evidence. */
  readonly problems: readonly string[];
  readonly snapshotRepository: 'configured' | 'none' | 'unknown';
  /** The newest version of the services that a partition works with. */
  readonly appliedSchema: number;
  /**
   * True if the settings block new segments for all logs, because a restore point is being created or was
   * interrupted.
   */
  readonly isWithheld: boolean;
  /** The number of copies of new records, and of records that were written before nodes were given up. */
  readonly copies: { readonly now: number; readonly before: number };
  /** The nodes that were given up, and that the nodes configuration or a chain still names. */
  readonly givenUp: readonly string[];
  /** Replicas that still have to read records whose last copy may have been on a lost node. */
  readonly waiting: readonly { readonly partitionId: number; readonly node: string }[];
  /** Logs whose last loglet is not replicated, such as a `local` one. */
  readonly otherLoglets: readonly { readonly logId: AssessedLog['logId']; readonly kind: string }[];
  /** Partitions whose replicas have applied a later leader epoch than the store or the other nodes know. */
  readonly staleEpochs: readonly number[];
  /** Partitions that were not called, because no node leads them. */
  readonly leaderless: readonly number[];
}

/** `playbook` and `next` have no defaults here, because those in the catalogue apply to native clusters. */
export interface Found {
  readonly message: string;
  readonly severity?: Severity;
  readonly playbook?: string;
  readonly next?: NextCommand;
  readonly logId?: AssessedLog['logId'];
  readonly servers?: readonly string[];
}

export type Checks = Readonly<
  Partial<Record<FindingCode, (state: RestateState) => Found | readonly Found[] | undefined>>
>;
