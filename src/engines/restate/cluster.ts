import type { RegisterSet } from '../../core/registerSet.ts';
import type { NodeApplicationSettings } from '../../core/restate/application/applicationSettings.ts';
import type {
  DigestRange,
  NodeEvidence,
  NodeIdent,
  NodeSettings,
  OfflineMarker,
  PartitionAnswer,
  PartitionStatus,
  ReplicaStatus,
  ScatteredCopy,
  SequencerStatus,
} from '../../core/restate/evidence.ts';
import type { NewRecord, StoredRecord } from '../../core/restate/logs/records.ts';
import type { Capabilities } from '../../core/restate/nodes/compatibility.ts';
import type { SignOfLife } from '../../core/restate/nodes/signsOfLife.ts';
import type { StoreInUse } from '../../core/restate/nodes/storeInUse.ts';
import type { ArchivedRecord } from '../../core/restate/restore/history.ts';
import type { ExtendRequest, Loglet, Replication, Value } from '../../core/restate/values.ts';
import type { RegisterStore } from '../../log/registerStore.ts';
import type { HostedServer } from '../hosts/driver.ts';

export interface HttpCall {
  readonly method: 'GET' | 'POST' | 'PATCH';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly timeoutMs: number;
}

export interface AdminStatus {
  /** The advertised address. */
  readonly address: string;
  /** Why this machine cannot use the address. Absent if Restate's admin API answers there. */
  readonly problem?: string;
}

export type LogletWrite = Pick<Loglet, 'logletId' | 'sequencer'>;

export interface RecordBatch {
  readonly records: readonly StoredRecord[];
  /** The offset at which to continue reading. */
  readonly next: bigint;
  /** The last trimmed offset, if the range begins with trimmed records. */
  readonly trimmedTo?: bigint;
  /** Whether the size limit ended the read. */
  readonly isFull?: boolean;
  /** The reply exceeded `maxReplyBytes`, so the batch is empty and says nothing about the node's records. */
  readonly isOversized?: boolean;
}

/**
 * The records of a cluster's logs, on nodes that have joined it. Throws `NotOffered` if a node speaks an
 * unsupported protocol.
 */
export interface RecordAccess {
  /** Reads the records that one log-server holds in [from, to], up to a size limit. */
  read(
    address: string,
    range: {
      readonly logletId: bigint;
      readonly from: bigint;
      readonly to: bigint;
      readonly maxBytes?: number;
      /** Leaves out the records that are addressed only to other keys. */
      readonly partitionKey?: bigint;
      /**
       * The size of the record before `from`. If it is given, the limit is strict: a first record that
       * exceeds it is not returned either, provided that the log-server holds the previous record.
       */
      readonly previousBytes?: number;
      /** A larger reply is discarded as it arrives. */
      readonly maxReplyBytes?: number;
    },
  ): Promise<RecordBatch>;
  /**
   * Asks a loglet's sequencer for the offset after its last committed record. Returns `undefined` if the node
   * is not, or no longer, the sequencer. Unlike `findTail`, this never seals or repairs the loglet.
   */
  askSequencer(
    address: string,
    logletId: bigint,
  ): Promise<{ readonly tail: bigint; readonly sealed: boolean } | undefined>;
  /**
   * Stores records on one log-server, in a loglet that no chain names yet. Records that it already holds are
   * skipped. It refuses a batch that would leave a gap, so several batches may be in flight and be retried.
   */
  store(
    address: string,
    loglet: LogletWrite,
    batch: {
      readonly firstOffset: bigint;
      readonly records: readonly NewRecord[];
      readonly createdAt: number;
    },
  ): Promise<void>;
  /** Like `store`, for the result of `encodeStoredRecords`, which keeps the creation times and keys. */
  storeEncoded(
    address: string,
    loglet: LogletWrite,
    batch: { readonly firstOffset: bigint; readonly encoded: Uint8Array },
  ): Promise<void>;
  /**
   * Stores records as a sequencer does: it declares that all earlier ones are committed, so the log-server
   * accepts a gap. It fails if the log-server's tail is beyond the first record.
   */
  feed(
    address: string,
    loglet: LogletWrite,
    batch: { readonly firstOffset: bigint; readonly records: readonly Omit<ArchivedRecord, 'lsn'>[] },
  ): Promise<void>;
  /** Stores further copies of committed records, even in a sealed loglet, as Restate's repair of a tail does. */
  repair(...args: Parameters<RecordAccess['feed']>): Promise<void>;
  seal(address: string, loglet: LogletWrite, tail: bigint): Promise<void>;
  /** Appends records to a partition's log through its leader, which must be the node at `address`. */
  append(address: string, partitionId: number, records: readonly NewRecord[]): Promise<void>;
  /** Asks a partition's leader for the highest sequence number that it has received from a producer. Releases before 1.6 named producers by text. */
  askLastReceived(
    address: string,
    partitionId: number,
    producer: bigint | string,
  ): Promise<bigint | undefined>;
}

/**
 * A running Restate cluster, reached through its own API. Reads change nothing. Every call may throw
 * `PortError`. If this version of Restate does not offer a call, the error is `notFound` and names the
 * missing feature.
 */
export interface RestateCluster {
  readonly kind: 'restate';
  /** The cluster's MetaStore: the configured one, unless `locateStore` has found another. */
  readonly registers: RegisterStore;
  readonly records: RecordAccess;

  /**
   * Asks the nodes which metadata store they use. If it is not the configured one, `registers` reaches it through
   * the nodes from now on. If they do not say, `registers` stays as it is.
   */
  locateStore(): Promise<StoreInUse>;

  /**
   * Queries every configured address and every address in the nodes' own caches. Never throws for an
   * unreachable node. The `further` addresses belong to the cluster from now on.
   */
  observe(further?: readonly string[]): Promise<readonly NodeEvidence[]>;

  /** The addresses at which members have answered earlier commands on this machine, apart from the configured ones. */
  listRemembered?(): Promise<readonly string[]>;

  /**
   * Asks one node who it is and which versions of the registers it caches. This is much cheaper than
   * `observeNode`.
   */
  identify(address: string): Promise<NodeIdent>;

  /**
   * The time by one node's clock, in milliseconds since 1970; `undefined` unless it has joined and has the
   * admin role.
   */
  readTime(address: string): Promise<number | undefined>;

  /**
   * Like `readTime`, but rounded down to a second. Every node reports it, even one that is not provisioned.
   */
  readDate(address: string): Promise<number | undefined>;

  /** Queries one address that `observe` does not know. The node is not used for anything else. */
  observeNode(address: string): Promise<NodeEvidence>;

  /**
   * Looks for evidence that nodes which are unreachable in `observed` are running. Takes a few seconds if a
   * node has only just stopped.
   */
  signsOfLife(observed: readonly NodeEvidence[]): Promise<readonly SignOfLife[]>;

  /**
   * Returns one log-server's copies of these loglets. A log-server answers this even before it has joined a
   * cluster.
   */
  copies(address: string, logletIds: readonly bigint[]): Promise<readonly ScatteredCopy[]>;

  /** Returns the offsets in [from, to] that one log-server holds. */
  digest(
    address: string,
    request: { readonly logletId: bigint; readonly from: bigint; readonly to: bigint },
  ): Promise<readonly DigestRange[]>;

  /**
   * The partitions as reported by the first node that can answer; `undefined` if none can, because none has
   * joined.
   */
  partitions(): Promise<readonly PartitionStatus[] | undefined>;
  /**
   * The replicas on the reachable nodes. A replica that has applied nothing yet cannot help a partition whose
   * log was trimmed.
   */
  replicas(): Promise<readonly ReplicaStatus[] | undefined>;
  /**
   * Tests whether a partition serves its clients, with a call that makes its leader write and apply a record.
   * The record has no effect.
   */
  answers(partitionId: number): Promise<PartitionAnswer>;
  /** The advertised addresses of the admin API, and whether this machine can use each. */
  admins(): Promise<readonly AdminStatus[]>;
  /** The settings of the nodes that have joined; empty if this version does not expose them. */
  settings(): Promise<readonly NodeSettings[]>;
  /** Like `settings`, for those on which an application depends. The values contain no secrets. */
  applicationSettings(): Promise<readonly NodeApplicationSettings[]>;
  /**
   * Whether the answering node is configured with a partition snapshot repository. Never returns its
   * location.
   */
  snapshotRepository(): Promise<'configured' | 'none' | 'unknown'>;
  /** The snapshot destinations of the nodes that answer, with `null` for none. They may contain secrets. */
  snapshotDestinations(): Promise<readonly (string | null)[]>;
  /** A node reports these even before it has joined a cluster. */
  capabilities(address: string): Promise<Capabilities>;
  /**
   * The features that the nodes would give a new cluster; `undefined` if no node reports them. Provisions
   * nothing.
   */
  defaultFeatures(): Promise<readonly string[] | undefined>;
  /** The sequencers of the loglets that nodes have in memory. */
  sequencers(): Promise<readonly SequencerStatus[] | undefined>;

  /** Runs a SQL query on the application's tables, such as `sys_invocation_status`, through the admin API. */
  queryApplication(query: string): Promise<readonly Readonly<Record<string, Value>>[]>;
  /** The source and the sink of a Kafka subscription, and the address of the admin API that reported them. */
  describeSubscription(
    id: string,
  ): Promise<{ readonly admin: string; readonly source: string; readonly sink: string }>;

  /** Sends one request to the admin API at an advertised address. Throws if no response arrives in time. */
  requestAdmin(address: string, call: HttpCall): Promise<{ readonly status: number; readonly text: string }>;

  /** The tail as the cluster's own client finds it. */
  findTail(logId: number): Promise<{ readonly state: 'open' | 'sealed'; readonly lsn: bigint }>;

  /**
   * Seals the last segment and records the seal in the chain, at LSN `tail` if given. Needs an f-majority and
   * a writable store.
   */
  seal(request: { readonly logId: number; readonly tail?: bigint; readonly reason: string }): Promise<{
    readonly lsn: bigint;
  }>;

  /** Seals the last segment and appends a new one to the chain. Needs an f-majority and a writable store. */
  sealAndExtend(request: ExtendRequest): Promise<void>;

  /**
   * Sets the replication of new segments and partitions. The change is durable when this resolves; nodes
   * learn of it from each other.
   */
  setReplication(replication: { readonly log: Replication; readonly partition?: Replication }): Promise<void>;

  /**
   * Asks the controller to read the partitions' epochs from the store now. The controller also does so every
   * 30 seconds.
   */
  rereadEpochs(): Promise<void>;

  /**
   * Makes a node flush the applied state of its partitions to disk. After a restart, the partitions resume
   * from that state.
   */
  flushPartitions(address: string): Promise<void>;

  /**
   * Writes a partition's current state to the snapshot repository, from which new replicas start. With
   * `minLsn`, the call fails unless the snapshot covers that record.
   */
  snapshotPartition(partitionId: number, minLsn?: bigint): Promise<void>;

  /**
   * Like `snapshotPartition`, for the replica on one node, which need not be the leader. Returns the last LSN
   * that the snapshot is known to cover.
   */
  snapshotReplica(address: string, partitionId: number): Promise<bigint>;

  /**
   * Provisions a cluster without partitions through the waiting node at `address`. Does nothing if it is
   * provisioned.
   */
  provision(address: string, replication: Replication): Promise<void>;

  /**
   * Deletes the records up to and including `upTo`. A replica that would need them starts from a snapshot
   * instead.
   */
  trim(logId: number, upTo: bigint): Promise<void>;

  /**
   * Removes a lost node from the built-in store, where it would otherwise count towards the majority forever.
   * Does nothing if the node is not a member.
   */
  removeFromStore(nodeId: number): Promise<void>;

  close(): Promise<void>;
}

/** A node as a process with a data directory. */
export type NodeLocation = Omit<HostedServer, 'lastingDirs'>;

/**
 * Stops and starts nodes. If the operator controls them, each call prints instructions and waits until it
 * observes their effect. Every call is idempotent.
 */
export interface NodeControl {
  readonly controlledBy: 'tool' | 'operator';
  /** Set if the tool controls nodes on other machines, for example to `systemd over ssh`. */
  readonly through?: string;
  readonly locations: readonly NodeLocation[];
  /**
   * `in order` is a graceful shutdown: it may take a while, and the node's state is on disk afterwards. A
   * log-server persists the acknowledged tail only every ten seconds. If it is killed before that, it serves
   * no records beyond the persisted tail.
   */
  stop(node: NodeLocation, how: 'in order' | 'at once'): Promise<void>;
  /** Moves the stopped node's part of the built-in store aside. Returns its new location. */
  setMetadataAside(node: NodeLocation, runId: string): Promise<string>;
  /**
   * Moves the state of the stopped node's partitions aside, so that it is rebuilt from their logs. Deletes
   * nothing.
   */
  setPartitionsAside(node: NodeLocation, runId: string): Promise<void>;
  /**
   * Moves everything in the stopped node's directory into a subdirectory, so that it starts as a new node.
   * It also renames the files of a separate write-ahead log. Deletes nothing. `walDir` is the directory that the node has
   * reported for that log, or `null` if it has reported none.
   */
  setDataAside(node: NodeLocation, runId: string, walDir?: string | null): Promise<void>;
  start(node: NodeLocation): Promise<void>;
  /** Reads from a stopped node's directory which node and cluster it belongs to. Never opens a database. */
  marker(dataDir: string, nodeName?: string): Promise<OfflineMarker>;
  /** Explains why a recovery could not stop this node or change its directory; `undefined` if it could. */
  findObstacle?(node: NodeLocation): Promise<string | undefined>;
}

/**
 * Local storage for the registers that a run works on. They may contain secrets of services, so plans never
 * include them.
 */
export interface RegisterKeep {
  /**
   * Saves the registers durably, in a file that only its owner can read, and returns the location. Earlier
   * saves of the run are kept.
   */
  save(runId: string, set: RegisterSet): Promise<string>;
  /** Loads registers from the location that `save` returned. Throws `PortError` `corrupt` or `notFound`. */
  load(location: string): Promise<RegisterSet>;
}
