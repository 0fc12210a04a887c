import type { RegisterSet } from '../../core/registerSet.ts';
import type {
  DigestRange,
  NodeEvidence,
  NodeSettings,
  OfflineMarker,
  PartitionAnswer,
  PartitionStatus,
  ReplicaStatus,
  ScatteredCopy,
  SequencerStatus,
} from '../../core/restate/evidence.ts';
import type { NewRecord, StoredRecord } from '../../core/restate/records.ts';
import type { SignOfLife } from '../../core/restate/signsOfLife.ts';
import type { Loglet, Replication, Value } from '../../core/restate/values.ts';
import type { RegisterStore } from '../../log/RegisterStore.ts';

/** What a new segment is made like. */
export interface ExtendRequest {
  readonly logId: number;
  readonly replication: Replication;
  readonly nodeset: readonly number[];
  readonly sequencer: number;
}

export type LogletWrite = Pick<Loglet, 'logletId' | 'sequencer'>;

export interface RecordBatch {
  readonly records: readonly StoredRecord[];
  /** The offset at which to continue reading. */
  readonly next: bigint;
}

/** The records of a cluster's logs, on nodes that have joined it. Throws `NotOffered` if a node speaks an unsupported protocol. */
export interface RecordAccess {
  /** Reads the records that one log-server holds in [from, to], up to a size limit. */
  read(
    address: string,
    range: { readonly logletId: bigint; readonly from: bigint; readonly to: bigint },
  ): Promise<RecordBatch>;
  /** Stores records on one log-server, in a loglet that no chain names yet. Storing the same records again is harmless. */
  store(
    address: string,
    loglet: LogletWrite,
    batch: {
      readonly firstOffset: bigint;
      readonly records: readonly NewRecord[];
      readonly createdAt: number;
    },
  ): Promise<void>;
  seal(address: string, loglet: LogletWrite, tail: bigint): Promise<void>;
  /** Appends records to a partition's log through its leader, which must be the node at `address`. */
  append(address: string, partitionId: number, records: readonly NewRecord[]): Promise<void>;
}

/**
 * A running Restate cluster, reached through its own API. Reads change nothing. Every call may throw
 * `PortError`; `notFound` where this version of the engine does not offer what is asked, with what it lacks.
 */
export interface RestateCluster {
  readonly kind: 'restate';
  /** Its MetaStore, by whatever way the configuration gives. */
  readonly registers: RegisterStore;
  readonly records: RecordAccess;

  /** Asks every address of the configuration, and those that the nodes' own caches name. Never throws for a silent one. */
  observe(): Promise<readonly NodeEvidence[]>;

  /** Asks one address that `look` does not know. The node is not used for anything else. */
  observeNode(address: string): Promise<NodeEvidence>;

  /** Evidence that nodes which are silent in `looks` are running. Takes a few seconds if a node has only just stopped. */
  signsOfLife(observed: readonly NodeEvidence[]): Promise<readonly SignOfLife[]>;

  /** What one log-server stored of these loglets. Answered also before it has joined a cluster. */
  copies(address: string, logletIds: readonly bigint[]): Promise<readonly ScatteredCopy[]>;

  /** Which offsets of [from, to] it holds. */
  digest(
    address: string,
    request: { readonly logletId: bigint; readonly from: bigint; readonly to: bigint },
  ): Promise<readonly DigestRange[]>;

  /** As the first node that can answer shows them; `undefined` when none can: none has joined. */
  partitions(): Promise<readonly PartitionStatus[] | undefined>;
  /** Of the nodes that answer; one that applied nothing yet is no help to a partition whose log was trimmed. */
  replicas(): Promise<readonly ReplicaStatus[] | undefined>;
  /**
   * Whether a partition serves its clients, found out by a call that makes its leader write a record and apply it. The record has
   * no effect.
   */
  answers(partitionId: number): Promise<PartitionAnswer>;
  /** Of the nodes that have joined; empty where this version shows none. */
  settings(): Promise<readonly NodeSettings[]>;
  /** Whether partitions are kept in a snapshot repository, as the node that answers is configured. Never where. */
  snapshotRepository(): Promise<'configured' | 'none' | 'unknown'>;
  /** The features that the nodes would give a new cluster; `undefined` if no node reports them. Provisions nothing. */
  defaultFeatures(): Promise<readonly string[] | undefined>;
  /** Of the loglets that nodes have in memory. */
  sequencers(): Promise<readonly SequencerStatus[] | undefined>;

  /** Runs a SQL query on the application's tables, such as `sys_invocation_status`, through the admin API. */
  queryApplication(query: string): Promise<readonly Readonly<Record<string, Value>>[]>;

  /** The tail as the cluster's own client finds it. */
  findTail(logId: number): Promise<{ readonly state: 'open' | 'sealed'; readonly lsn: bigint }>;

  /** Seals the end of a chain and records it there; with `tail`, at that LSN. Needs an f-majority and a writable store. */
  seal(request: { readonly logId: number; readonly tail?: bigint; readonly reason: string }): Promise<{
    readonly lsn: bigint;
  }>;

  /** Seals the end of a chain and puts a new segment behind it. Needs an f-majority and a writable store. */
  sealAndExtend(request: ExtendRequest): Promise<void>;

  /** What new segments and partitions are made like. Durable when it resolves; nodes hear of it from each other. */
  setReplication(replication: { readonly log: Replication; readonly partition?: Replication }): Promise<void>;

  /** Asks the controller to read the partitions' epochs from the store now. It does so by itself every 30 seconds. */
  rereadEpochs(): Promise<void>;

  /** Has a node write to its disk what its partitions have applied: they begin there when it is restarted. */
  flushPartitions(address: string): Promise<void>;

  /**
   * Puts a partition's state as it is now into the snapshot repository: a node that is new to it begins there.
   * With `minLsn`, it fails unless the snapshot covers that record.
   */
  snapshotPartition(partitionId: number, minLsn?: bigint): Promise<void>;

  /** Nobody needs the records up to this one any more: whoever would read them begins with a snapshot. */
  trim(logId: number, upTo: bigint): Promise<void>;

  /**
   * Takes a lost node out of the store that is in the nodes: it would count for the majority for ever. Nothing where it is no member.
   */
  removeFromStore(nodeId: number): Promise<void>;

  close(): Promise<void>;
}

/** A node as a process with a data directory. */
export interface NodeLocation {
  readonly name: string;
  readonly address: string;
  /** Where it is known. A path of this machine only where the tool has hands. */
  readonly dataDir?: string;
  /** Where Docker runs it under another name. */
  readonly container?: string;
}

/**
 * Who stops and starts nodes. With `operator`, each call says what is to be done and waits until its effect is seen.
 * Every call is idempotent.
 */
export interface NodeControl {
  readonly controlledBy: 'tool' | 'operator';
  readonly locations: readonly NodeLocation[];
  /**
   * `in order`: it may take a while, and what the node knows is on its disk afterwards. Its log-server writes down every ten
   * seconds only up to where records were acknowledged; killed before, it serves none of those behind that.
   */
  stop(node: NodeLocation, how: 'in order' | 'at once'): Promise<void>;
  /** Copies the stopped node's part of the built-in store, then takes it out of its place. Answers where it lies now. */
  setMetadataAside(node: NodeLocation, runId: string): Promise<string>;
  /** Takes the state of the stopped node's partitions out of its place: it is made again from their logs. Deletes nothing. */
  setPartitionsAside(node: NodeLocation, runId: string): Promise<void>;
  /** Moves everything in the stopped node's directory into a subdirectory, so that it starts as a new node. Deletes nothing. */
  setDataAside(node: NodeLocation, runId: string): Promise<void>;
  start(node: NodeLocation): Promise<void>;
  /** Reads what a stopped node's directory says of whose it is. Never opens a database. */
  marker(dataDir: string, nodeName?: string): Promise<OfflineMarker>;
}

/** Registers that a run is about, on this machine: they may hold what services keep secret, so no plan has them. */
export interface RegisterKeep {
  /** Durable when it resolves, readable by its owner only; an earlier one of the run stays beside it. Answers where. */
  save(runId: string, set: RegisterSet): Promise<string>;
  /** By where `save` put them. Throws `PortError` `corrupt` or `notFound`. */
  load(node: string): Promise<RegisterSet>;
}
