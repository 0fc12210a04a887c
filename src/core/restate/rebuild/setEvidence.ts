import type { Span } from '../../archive.ts';
import type { Interval } from '../../ids.ts';
import type { RegisterValue } from '../../registerSet.ts';
import type { MeasuredLoss } from '../application/lossScan.ts';
import type {
  PartitionAnswer,
  PartitionStatus,
  ReplicaStatus,
  ScatteredCopy,
  SequencerStatus,
} from '../evidence.ts';
import { showsExistence } from '../logs/loglets.ts';
import type { RecordEvidence } from '../logs/records.ts';
import type { ShiftedLog } from '../logs/statedLsns.ts';
import { HOLD_REASON } from '../nodes/inspection.ts';
import type { IdentityEvidence, ObservedNode } from '../nodes/nodeTable.ts';
import type { SignOfLife } from '../nodes/signsOfLife.ts';
import { type FoundRegister, type FoundSet, guessedVersion, newestCopy, versionAbove } from '../sets.ts';
import {
  type Chains,
  type ClusterNode,
  EPOCH_PREFIX,
  type Loglet,
  type NodesConfiguration,
  type PartitionEpoch,
  type PartitionTable,
  type Replication,
} from '../values.ts';

/** All the evidence that was found about a cluster, as plain data. */
export interface SetEvidence extends IdentityEvidence {
  readonly observed: readonly ObservedNode[];
  /** The loglets on each log-server that answered, by address. */
  readonly stored: ReadonlyMap<string, readonly StoredLoglet[]>;
  /** Signs of life from nodes that are unreachable from this machine. */
  readonly signsOfLife?: readonly SignOfLife[];
  readonly partitions?: readonly PartitionStatus[];
  /** What partition stores have applied, the epoch of the last leader included. */
  readonly replicas?: readonly ReplicaStatus[];
  readonly sequencers?: readonly SequencerStatus[];
  /** The records that were read to decide the ends that no register states, by loglet. */
  readonly records?: ReadonlyMap<bigint, readonly RecordEvidence[]>;
  /** The logs whose records contradict the chain in a register. Absent if they were not compared. */
  readonly shiftedLogs?: readonly ShiftedLog[];
  /** The addresses of the cached deployments, if `listUnrelated` doubts that they are this cluster's. */
  readonly unrelatedDeployments?: readonly string[];
  /** The tails that an unfinished rebuild has seen on too few nodes. */
  readonly seenTails?: readonly { readonly logletId: string; readonly tail: bigint }[];
  readonly backedUpEnds?: readonly BackedUpEnd[];
  /** Whether each partition answers its clients. Present if a metadata store is serving. */
  readonly answers?: ReadonlyMap<number, PartitionAnswer>;
  /** Partitions for which a recovery's verification has just timed out. */
  readonly unverified?: readonly number[];
  /** The loss of each log that is shortened, as the surviving records show it. */
  readonly losses?: ReadonlyMap<number, MeasuredLoss>;
  /** The archived records that continue each shortened log after its surviving ones. */
  readonly archived?: ReadonlyMap<number, ArchivedTail>;
  /**
   * The features that the nodes' version gives a new cluster. Requested only if no nodes configuration
   * survives.
   */
  readonly defaultFeatures?: readonly string[];
  /** The operator's statements, and the time in seconds at which they were made. */
  readonly stated: {
    readonly replication?: Replication;
    readonly features?: readonly string[];
    readonly partitions?: number;
    readonly plannedAt?: number;
    /**
     * Present if the cluster continues without its unreachable nodes. It lists those declared lost, by name
     * or id.
     */
    readonly lost?: readonly string[];
  };
}

/**
 * The repository's evidence that a log once reached `end` (exclusive), while this segment was its last one.
 */
export interface BackedUpEnd {
  readonly logId: number;
  readonly end: bigint;
  readonly segmentIndex: number;
  /** Present if the evidence comes from the archive, which can be ahead of every backup of the chains. */
  readonly segmentBase?: bigint;
}

/** Committed records of one log that were verified in the record archive. */
export interface ArchivedTail extends Span {
  readonly history: number;
}

export interface StoredLoglet extends ScatteredCopy {
  /** The records held above the known global tail, where a seal may have ended the loglet. */
  readonly records?: readonly Interval[];
  /** All records that the log-server holds of the loglet. Present if nodes are given up. */
  readonly held?: readonly Interval[];
}

/** The LSNs of a loglet's records that these copies hold. */
export function heldSpans({ base, logletId }: Loglet, copies: readonly StoredLoglet[]): Span[] {
  return copies
    .filter((copy) => copy.logletId === logletId)
    .flatMap((copy): readonly Interval[] => copy.held ?? [])
    .map(({ from, to }) => ({ from: base + from - 1n, to: base + (to ?? from) - 1n }));
}

/**
 * The value to write to a register. A `copy` is written byte for byte. The other kinds are built, on top of
 * `base` if present.
 */
export type Content =
  | { readonly kind: 'copy'; readonly value: RegisterValue }
  /** The same value under a later version. */
  | { readonly kind: 'lifted'; readonly value: RegisterValue }
  | { readonly kind: 'nodes'; readonly base?: RegisterValue; readonly nodes: NodesConfiguration }
  | {
      readonly kind: 'chains';
      readonly base?: RegisterValue;
      readonly chains: Chains;
      readonly made: ReadonlySet<number>;
      /** The replication of new segments from now on. */
      readonly replication?: Replication;
    }
  | {
      readonly kind: 'table';
      readonly base?: RegisterValue;
      readonly table: PartitionTable;
      /** Copies of each partition from now on. */
      readonly replication?: Replication;
    }
  | {
      readonly kind: 'epoch';
      readonly base?: RegisterValue;
      readonly epoch: PartitionEpoch;
      /**
       * The operator's reason for freezing the election, if it was frozen. `epoch` lifts the freeze, so that
       * a leader can be elected.
       */
      readonly liftedFreeze?: string;
    };

export interface RebuiltRegister {
  readonly key: string;
  readonly version: number;
  readonly content: Content;
  /** The source of the value, for display. */
  readonly from: string;
}

/** A register as it was found, byte for byte. */
export function asCopy(key: string, { set, value }: FoundRegister): RebuiltRegister {
  return { key, version: value.version, content: { kind: 'copy', value }, from: set.name };
}

/** A newly built register. Its version is above every version that was seen for its key. */
export function asMade(
  evidence: SetEvidence,
  { key, content, from }: { key: string; content: Content; from: string },
): RebuiltRegister {
  const { live, any } = versionsSeen(evidence, key);
  const version = versionAbove(Math.max(live, any), guessedVersion(evidence.stated.plannedAt));
  return { key, version, content, from };
}

/**
 * Builds a partition's register from this epoch and the register's newest copy, which supplies the operator's
 * policies.
 */
export function asEpoch(
  { sets }: SetEvidence,
  { freeze: _, ...epoch }: PartitionEpoch,
  from: string,
): RebuiltRegister {
  const key = `${EPOCH_PREFIX}${epoch.partitionId}`;
  // Live nodes write epochs into an emptied store without any policy. The versions of those epochs do not
  // show how recent they are.
  const isBegunAnew = ({ source, registers }: FoundSet): boolean =>
    source === 'store' && [...registers.keys()].every((name) => name.startsWith(EPOCH_PREFIX));
  const copy =
    newestCopy(
      key,
      sets.filter((set) => !isBegunAnew(set)),
    ) ?? newestCopy(key, sets);
  const freeze = copy?.set.epochs.find(({ partitionId }) => partitionId === epoch.partitionId)?.freeze;
  const content = {
    kind: 'epoch' as const,
    epoch,
    ...(copy !== undefined && { base: copy.value }),
    ...(freeze !== undefined && freeze !== HOLD_REASON && { liftedFreeze: freeze }),
  };
  return { key, version: epoch.version, content, from };
}

/**
 * The elections that these registers unfreeze. A recovery freezes them again once each partition has a
 * leader.
 */
export function findLiftedFreezes(
  registers: readonly RebuiltRegister[],
): { partitionId: number; reason: string }[] {
  return registers.flatMap(({ content }) =>
    content.kind === 'epoch' && content.liftedFreeze !== undefined
      ? [{ partitionId: content.epoch.partitionId, reason: content.liftedFreeze }]
      : [],
  );
}

/**
 * `live` is the highest version in a live node's cache or in the store. `any` is the highest in any copy,
 * including backups.
 */
export function versionsSeen(
  { sets, observed }: SetEvidence,
  key: string,
): { readonly live: number; readonly any: number } {
  const of = (sources: readonly FoundSet[]) =>
    sources.map(({ registers }) => registers.get(key)?.version ?? 0);
  const cached = observed.map(({ ident }) => ident?.versions.get(key) ?? 0);
  return {
    live: Math.max(0, ...cached, ...of(sets.filter(({ source }) => source !== 'backup'))),
    any: Math.max(0, ...of(sets)),
  };
}

/**
 * Whether a live node or the store holds exactly this version, so that writing the copy back changes nothing
 * for them.
 */
export function isLive(evidence: SetEvidence, key: string, { value }: FoundRegister): boolean {
  return versionsSeen(evidence, key).live === value.version;
}

/**
 * Identifies the node at an address. It prefers the id that the node or its directory reports, then the name,
 * and then the address. The address comes last because a node may return at another address, and another node
 * may take this one.
 */
export function nodeIdAt(
  { observed }: SetEvidence,
  nodes: readonly ClusterNode[],
  address: string,
): number | undefined {
  const seen = observed.find((one) => sameAddress(one.address, address));
  const reported = seen?.ident?.node?.id ?? seen?.marker?.nodeId ?? seen?.givenId;
  const known =
    nodes.find(({ name }) => name === seen?.name) ?? nodes.find((node) => sameAddress(node.address, address));
  return reported ?? known?.id;
}

/** The log-servers that answered, and hold no trace of any loglet. */
export function listBlankNodes(nodes: readonly ClusterNode[], evidence: SetEvidence): ClusterNode[] {
  const ids = [...evidence.stored].flatMap(([address, copies]) =>
    copies.some(showsExistence) ? [] : (nodeIdAt(evidence, nodes, address) ?? []),
  );
  return nodes.filter(({ id, storageState }) => ids.includes(id) && storageState === 'read-write');
}

/**
 * The waiting log-servers that have lost their records, while others have some. Restate stops such a node as soon as it
 * joins, so it is of no more use than an unreachable one.
 */
export function listEmptiedNodes(nodes: readonly ClusterNode[], evidence: SetEvidence): ClusterNode[] {
  const blank = listBlankNodes(nodes, evidence);
  if (blank.length === evidence.stored.size) return [];
  return blank.filter(({ id }) => evidence.observed.every(({ ident }) => ident?.node?.id !== id));
}

export function sameAddress(a: string, b: string): boolean {
  return a.replace(/\/+$/, '') === b.replace(/\/+$/, '');
}
