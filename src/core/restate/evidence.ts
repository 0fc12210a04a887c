import type { ScopedCopies } from '../durability.ts';
import type { AccessFailure } from '../evidence.ts';
import type { RegisterSet } from '../registerSet.ts';

/** Where a cluster keeps its registers: in its own nodes, or in an external store that they share. */
export const STORE_KINDS = ['builtin', 'etcd', 'object-store'] as const;
export type StoreKind = (typeof STORE_KINDS)[number];

/**
 * A node and its generation, which counts its starts. Each generation of the same id is a different
 * sequencer.
 */
export interface NodeIncarnation {
  readonly id: number;
  readonly generation: number;
}

/** What a node reports about itself, even before it has joined a cluster. */
export interface NodeIdent {
  /** Restate's own status value, such as `ALIVE` or `STARTING_UP`. */
  readonly status: string;
  readonly clusterName: string;
  /**
   * Absent until the node has joined. Until then it serves no log, but still reports what its log-server has
   * stored.
   */
  readonly node?: NodeIncarnation;
  readonly roles: readonly string[];
  /** The addresses that the node advertises for its ports, if its version reports them. */
  readonly advertised?: { readonly fabric?: string; readonly admin?: string };
  /**
   * The path of the node's unix socket on its own host, if it has one. The socket is in the node's directory.
   */
  readonly fabricSocket?: string;
  /**
   * The node's status in the built-in metadata store, as Restate names it, such as `MEMBER` or
   * `AWAITING_PROVISIONING`.
   */
  readonly metadataServer: string;
  /**
   * Present if its log-server has stopped storing records after a write error. It still answers for the
   * records that it has.
   */
  readonly isStorageFailed?: true;
  /**
   * The versions of the node's cached registers, by name. Both 0 and a missing entry mean that none is
   * cached.
   */
  readonly versions: ReadonlyMap<string, number>;
}

/**
 * A loglet on one log-server. Copies are scattered: each record is stored on a write quorum, not on every
 * server. `localTail` is a high-water mark and may be beyond the acknowledged records. `knownGlobalTail` is a
 * lower bound of the true tail. Offsets begin at 1, and tails are exclusive. A loglet that never existed
 * looks like an empty, open one.
 */
export interface ScatteredCopy {
  /** `log id << 32 | segment index`: derived, so loglets can be enumerated. */
  readonly logletId: bigint;
  readonly localTail: bigint;
  readonly knownGlobalTail: bigint;
  readonly sealed: boolean;
  /** The last trimmed offset; 0 when nothing was. */
  readonly trimPoint: bigint;
}

/** A range of offsets on one log-server. `to` is inclusive, as in Restate. */
export interface DigestRange {
  readonly from: bigint;
  readonly to: bigint;
  readonly state: 'exists' | 'trimmed' | 'archived' | 'missing';
}

/**
 * A partition processor as the cluster's own tables show it. This is the source of the epochs, which no node
 * caches.
 */
export interface PartitionStatus {
  readonly partitionId: number;
  readonly leader?: NodeIncarnation;
  readonly leaderEpoch: bigint;
  readonly currentVersion: number;
  readonly currentReplicaSet: readonly number[];
}

/** One copy of a partition's state, as the node that holds it shows it. */
export interface ReplicaStatus {
  readonly partitionId: number;
  readonly node: NodeIncarnation;
  readonly leads: boolean;
  /** Restate's own replay status, such as `active` or `starting`. */
  readonly replay: string;
  /**
   * The LSNs up to which the replica has applied its log, flushed its state, and written it to a snapshot
   * repository.
   */
  readonly appliedLsn: bigint;
  readonly durableLsn?: bigint;
  readonly archivedLsn?: bigint;
  /**
   * The epoch of the last leader whose records the replica applied. It skips the records of earlier leaders.
   */
  readonly leaderEpoch?: bigint;
  /** The version of the registered services that it works with. */
  readonly schemaVersion?: number;
  readonly rulesVersion?: number;
  /** Why the replica stopped. Absent if it has not. */
  readonly broken?: string;
}

/** Whether a partition answers calls. `unknown`: it could not be asked. */
export interface PartitionAnswer {
  readonly state: 'yes' | 'no' | 'unknown';
  /** Present if the partition was called and failed every attempt. */
  readonly wasCalled?: true;
  /** Why the partition was not called, for the cases that callers treat differently. */
  readonly reason?: 'noLeader' | 'replicasUnknown';
  readonly detail?: string;
}

/** The configuration that a node reports. */
export interface NodeSettings {
  readonly nodeId: number;
  /** Contains the node's data directory, which is named after the node. */
  readonly baseDir?: string;
  /** Where the node's registers are stored, or `undefined` if it does not report that. */
  readonly store?: StoreKind;
  readonly isInDynamoDb?: true;
  /** The addresses of the etcd that holds the registers. Empty if there is none. */
  readonly etcd: readonly string[];
  /** The addresses at which it looks for the built-in metadata store. */
  readonly metadataAddresses?: readonly string[];
  /**
   * The copies that its configuration file asks for. Restate reads this only when a cluster is provisioned.
   */
  readonly defaultReplication?: ScopedCopies;
  /** When logs are trimmed, such as `replica-set-only`. Absent if the node uses the default. */
  readonly durabilityMode?: string;
  /** Present if the log-server writes its newest records outside the node's directory. */
  readonly logWalDir?: string;
  readonly isLogInMemory?: true;
  /** Present if the node has `auto-provision = true`. */
  readonly provisionsItself?: true;
}

/** The sequencer of a loglet, as reported by a node that has the loglet in memory. */
export interface SequencerStatus {
  readonly logletId: bigint;
  /** The node whose log-server reported this. */
  readonly nodeId: number;
  /**
   * Absent if the log-server has not been sent a record. It then accepts records from the first sequencer
   * that writes.
   */
  readonly sequencer?: NodeIncarnation;
  /**
   * The log-server's copy of the loglet, and the generation of its node. Absent if this version does not
   * report them.
   */
  readonly state?: { readonly generation: number; readonly copy: ScatteredCopy };
}

/** The contents of a dead node's data directory, read offline. */
export interface OfflineMarker {
  /** The node id in the log-store. Absent if the node never had one. */
  readonly nodeId?: number;
  readonly clusterName?: string;
  readonly fingerprint?: bigint;
  readonly nodeName?: string;
  /** The partitions whose state is in the directory. Absent if they could not be read. */
  readonly partitions?: readonly number[];
}

/** Everything that the node at one address reported. An unreachable node provides no evidence. */
export interface NodeEvidence {
  readonly address: string;
  readonly answer:
    | {
        readonly kind: 'answered';
        readonly ident: NodeIdent;
        /**
         * The node's cached registers. They are lost on restart, and never include the partitions' epochs.
         */
        readonly caches: RegisterSet;
      }
    | { readonly kind: 'silent'; readonly reason: string; readonly accessFailure?: AccessFailure };
}

/** The answers of the reachable nodes, with their addresses. */
export function listAnswered(observed: readonly NodeEvidence[]) {
  return observed.flatMap(({ address, answer }) =>
    answer.kind === 'answered' ? { address, ...answer } : [],
  );
}

/** The reachable nodes that have joined a cluster, with their ids. */
export function listJoined(observed: readonly NodeEvidence[]) {
  return listAnswered(observed).flatMap((one) => (one.ident.node ? { ...one, id: one.ident.node.id } : []));
}
