import type { Span } from '../archive.ts';
import type { Interval } from '../evidence.ts';
import type { RegisterValue } from '../registerSet.ts';
import type {
  PartitionAnswer,
  PartitionStatus,
  ReplicaStatus,
  ScatteredCopy,
  SequencerStatus,
} from './evidence.ts';
import { HOLD_REASON } from './inspection.ts';
import type { MeasuredLoss } from './lossScan.ts';
import type { IdentityEvidence, ObservedNode } from './nodeTable.ts';
import { type FoundRegister, type FoundSet, guessedVersion, newestCopy, versionAbove } from './sets.ts';
import type { SignOfLife } from './signsOfLife.ts';
import {
  type Chains,
  type ClusterNode,
  EPOCH_PREFIX,
  type Loglet,
  type NodesConfiguration,
  type PartitionEpoch,
  type PartitionTable,
  type Replication,
} from './values.ts';

/** Everything that was found of a cluster. Values only. */
export interface SetEvidence extends IdentityEvidence {
  readonly observed: readonly ObservedNode[];
  /** What each log-server that answered stored, by its address. */
  readonly stored: ReadonlyMap<string, readonly StoredLoglet[]>;
  /** Of the nodes that do not answer this machine. */
  readonly signsOfLife?: readonly SignOfLife[];
  readonly partitions?: readonly PartitionStatus[];
  /** What partition stores have applied, the epoch of the last leader included. */
  readonly replicas?: readonly ReplicaStatus[];
  readonly sequencers?: readonly SequencerStatus[];
  /** How partitions answer their clients, where a store serves them. */
  readonly answers?: ReadonlyMap<number, PartitionAnswer>;
  /** Partitions that a recovery has just waited for in vain. */
  readonly unverified?: readonly number[];
  /** The loss of each log that is shortened, as the surviving records show it. */
  readonly losses?: ReadonlyMap<number, MeasuredLoss>;
  /** The features that the nodes' version gives a new cluster. Requested only if no nodes configuration survives. */
  readonly defaultFeatures?: readonly string[];
  /** The operator's word, and the second at which they gave it. */
  readonly stated: {
    readonly replication?: Replication;
    readonly features?: readonly string[];
    readonly partitions?: number;
    readonly plannedAt?: number;
    /** The cluster goes on without its silent nodes; these were declared lost by name or id. */
    readonly lost?: readonly string[];
  };
}

export interface StoredLoglet extends ScatteredCopy {
  /** Above the known global tail, where a seal may have ended it. */
  readonly records?: readonly Interval[];
  /** All that it holds, where nodes are given up. */
  readonly held?: readonly Interval[];
}

/** The LSNs of a loglet's records that these copies hold. */
export function heldSpans({ base, logletId }: Loglet, copies: readonly StoredLoglet[]): Span[] {
  return copies
    .filter((copy) => copy.logletId === logletId)
    .flatMap((copy): readonly Interval[] => copy.held ?? [])
    .map(({ from, to }) => ({ from: base + from - 1n, to: base + (to ?? from) - 1n }));
}

/** What a register shall hold. `copy`: byte for byte. The others are made, on top of `base` where there is one. */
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
      /** What new segments are made like from now on. */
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
      /** The reason with which the operator had frozen the election. `epoch` lifts the freeze, so that a leader can be elected. */
      readonly liftedFreeze?: string;
    };

export interface RebuiltRegister {
  readonly key: string;
  readonly version: number;
  readonly content: Content;
  /** Where it comes from, for people. */
  readonly from: string;
}

/** A register as it was found, byte for byte. */
export function asCopy(key: string, { set, value }: FoundRegister): RebuiltRegister {
  return { key, version: value.version, content: { kind: 'copy', value }, from: set.name };
}

/** A register that is made: above every version that was seen of it. */
export function asMade(
  evidence: SetEvidence,
  { key, content, from }: { key: string; content: Content; from: string },
): RebuiltRegister {
  const { live, any } = versionsSeen(evidence, key);
  const version = versionAbove(Math.max(live, any), guessedVersion(evidence.stated.plannedAt));
  return { key, version, content, from };
}

/** A partition's register with this leadership, on top of the newest copy, which holds the operator's policies. */
export function asEpoch(
  { sets }: SetEvidence,
  { freeze: _, ...epoch }: PartitionEpoch,
  from: string,
): RebuiltRegister {
  const key = `${EPOCH_PREFIX}${epoch.partitionId}`;
  // Live nodes write epochs into an emptied store, without any policy. Their versions say nothing about their age.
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

/** The elections that these registers unfreeze. A recovery freezes them again once each partition has a leader. */
export function findLiftedFreezes(
  registers: readonly RebuiltRegister[],
): { partitionId: number; reason: string }[] {
  return registers.flatMap(({ content }) =>
    content.kind === 'epoch' && content.liftedFreeze !== undefined
      ? [{ partitionId: content.epoch.partitionId, reason: content.liftedFreeze }]
      : [],
  );
}

/** `live`: the highest that a live node caches, or the store holds. `any`: the highest anywhere, backups included. */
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

/** Held by a live node or the store at exactly this version: what is written back is what they have. */
export function isLive(evidence: SetEvidence, key: string, { value }: FoundRegister): boolean {
  return versionsSeen(evidence, key).live === value.version;
}

/**
 * A node by the id that it says itself, or that its directory says; else by its name, and by its address last: a node may come back at
 * another one, and another node at this one.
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

export function sameAddress(a: string, b: string): boolean {
  return a.replace(/\/+$/, '') === b.replace(/\/+$/, '');
}
