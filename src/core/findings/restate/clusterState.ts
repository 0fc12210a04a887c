import type { AccessFailure } from '../../evidence.ts';
import type { IgnoredRegister } from '../../restate/application/recoveredServices.ts';
import type { EarlierSize } from '../../restate/logs/endLog.ts';
import type { ShiftedLog } from '../../restate/logs/statedLsns.ts';
import type { StalledReplica } from '../../restate/logs/workingCopies.ts';
import type { LostMajority } from '../../restate/nodes/lostMajority.ts';
import type { MovedNode } from '../../restate/rebuild/movedNodes.ts';
import type { RebuiltSet } from '../../restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../restate/rebuild/setEvidence.ts';
import type { Chains, Replication } from '../../restate/values.ts';
import type { AssessedServer, Assessment } from '../assessment.ts';

/** Everything that the checks of a Restate cluster read. */
export interface RestateState
  extends Pick<Assessment, 'metaStore' | 'logs' | 'archive' | 'restorePoint' | 'testRestore' | 'restoreTime'>,
    NodeInfo,
    CopyInfo {
  readonly partitions: NonNullable<Assessment['partitions']>;
  readonly saved: RegistersBackupState;
  /** For a staging copy: the fingerprint of the original. */
  readonly copyOf?: bigint | undefined;
  /** If nothing archives the cluster, but it has replaced one that was archived: the fingerprint of that one. */
  readonly archivedPredecessor?: string | undefined;
  readonly lostMajority?: LostMajority | undefined;
  /** See `findMomentBeforeRollback`. It is looked for only if a partition has stopped. */
  readonly beforeRollback?: number | undefined;
  /** Absent if the chains were not compared with their records. */
  readonly shiftedLogs?: readonly ShiftedLog[] | undefined;
  /** Present if etcd refused this machine. Its contents are then unknown, not lost. */
  readonly storeAccessFailure: AccessFailure | undefined;
  /** Describes the cluster that has taken the store, if one has. No other field is derived from its registers. */
  readonly taken?: string | undefined;
  /** The configuration file of the standby. */
  readonly standbyConfig?: string | undefined;
  /** Why the store is out of date, if it is. */
  readonly outdated: string | undefined;
  /** Whether the store lists a deployment. It is also true if the register cannot be decoded. */
  readonly hasDeployments: boolean;
  readonly hasSubscriptions: boolean;
  /** The topics of the Kafka subscriptions that a recovery has paused. */
  readonly pausedTopics: readonly string[];
  readonly ignoredRegisters: readonly IgnoredRegister[];
  /** Contradictions in the evidence. */
  readonly problems: readonly string[];
  readonly snapshotRepository: 'configured' | 'none' | 'unknown';
  readonly evidence: SetEvidence;
  /** The cluster as a rebuild would derive it from that evidence. */
  readonly rebuilt: RebuiltSet;
  /** The newest chains in that evidence. */
  readonly chains: Chains | undefined;
}

export interface NodeInfo {
  readonly logServers: readonly AssessedServer[];
  /**
   * Configured addresses that the nodes of the cluster no longer use. `movedTo` is absent if the node was
   * removed.
   */
  readonly outdatedAddresses: readonly {
    readonly name: string;
    readonly address: string;
    readonly movedTo?: string;
  }[];
  readonly moved: readonly MovedNode[];
  /**
   * Nodes that belong to another cluster, and whose `node-name` differs from the one configured for their
   * address.
   */
  readonly renamed: readonly { readonly name: string; readonly newName: string; readonly dataDir?: string }[];
  /** Addresses in the nodes' own settings at which another cluster of the same name answers. */
  readonly foreignAddresses: readonly string[];
}

export interface PartitionCopies {
  readonly partitionId: number;
  readonly wanted: number;
  readonly working: number;
  /** Replicas on nodes that are unreachable but still belong to the cluster. */
  readonly unreachable: number;
  readonly stalled: readonly (StalledReplica & { readonly name: string })[];
  /** The last LSN that was trimmed from the partition's log. */
  readonly trimmed: bigint;
}

export interface CopyInfo {
  /** Only partitions whose log accepts records, because the replicas of the others cannot advance. */
  readonly partitionCopies: readonly PartitionCopies[];
  /** The loglets that have too few copies, with the members that lack even their oldest record. */
  readonly emptiedMembers: readonly { readonly loglet: string; readonly names: readonly string[] }[];
  readonly snapshots:
    | {
        readonly state: 'checked';
        readonly url: string;
        readonly defects: readonly SnapshotDefect[];
        readonly foreign?: readonly ForeignSnapshot[];
      }
    | { readonly state: 'failed'; readonly url: string; readonly reason: string }
    | { readonly state: 'not examined' };
  readonly replication: {
    /** The lower of the cluster's settings for logs and for partitions. */
    readonly actual: number | undefined;
    /** The replication that the nodes' configuration files request, if there are enough nodes for it. */
    readonly configured: Replication | undefined;
    /** The log-servers that could hold a copy. */
    readonly nodes: number;
    /** Present while the cluster has fewer copies than before its restore. */
    readonly earlier?: EarlierSize | undefined;
    readonly refusesPoints?: boolean;
  };
}

/**
 * Compares the newest backup with the registers. `lastVersion` refers to the chains, and `behind` to all
 * registers.
 */
export interface RegistersBackupState extends Readonly<Assessment['backup']> {
  /** The registers whose newest value is not in the backup. */
  readonly without: readonly string[];
  /** A problem with the backup or the repository, if there is one. */
  readonly problem?: { readonly url: string } & (
    | { readonly kind: 'unreachable'; readonly reason: string }
    | { readonly kind: 'unsigned'; readonly objects: readonly { readonly name: string }[] }
    | { readonly kind: 'damaged' }
  );
}

/** Why a new replica of a partition could not start from the snapshot repository. */
export interface SnapshotDefect {
  readonly partitionId: number;
  /** A clause, such as "the repository has no snapshot of it". */
  readonly reason: string;
}

/** A partition whose newest snapshot was written by the cluster with the fingerprint `owner`. */
export interface ForeignSnapshot {
  readonly partitionId: number;
  readonly owner: bigint;
}

/** Whether all replicas of a partition are on running nodes, and none of them works. */
export function hasStopped({ working, unreachable, stalled }: PartitionCopies): boolean {
  return working === 0 && unreachable === 0 && stalled.length > 0;
}
