import { largest } from '../compare.ts';
import type { RegisterSet, RegisterValue } from '../registerSet.ts';
import type { Chains, NodesConfiguration, PartitionEpoch, PartitionTable } from './values.ts';

/** Registers that were found together, with what they say. */
export interface FoundSet {
  /** `store`: the MetaStore that is to be right again. `cache`: a live node's own copies. `backup`: kept by this tool. */
  readonly source: 'store' | 'cache' | 'backup';
  /** Where, for people: `the cache of n1`. */
  readonly name: string;
  readonly registers: RegisterSet;
  readonly nodes?: NodesConfiguration;
  readonly chains?: Chains;
  readonly table?: PartitionTable;
  readonly epochs: readonly PartitionEpoch[];
}

/** One register's copy, and where it was found. */
export interface FoundRegister {
  readonly set: FoundSet;
  readonly value: RegisterValue;
}

/** The newest copy of a register; of equal ones the one that needs the least trust: the store's, then a live node's. */
export function newestCopy(key: string, sets: readonly FoundSet[]): FoundRegister | undefined {
  const order = ['store', 'cache', 'backup'];
  const copies = sets.flatMap((set) => {
    const value = set.registers.get(key);
    return value === undefined ? [] : [{ set, value }];
  });
  return copies.sort(
    (a, b) => b.value.version - a.value.version || order.indexOf(a.set.source) - order.indexOf(b.set.source),
  )[0];
}

/** Above every version that a cluster reaches by itself, where no recovery has lifted it. */
export const FIRST_GUESS = 1_000_000;
/** A version is a u32. */
const HIGHEST_VERSION = 0xffff_ffff - FIRST_GUESS;
/** How far a value may have come since it was seen last, where the clock does not tell. */
const LIFT = 1_000;

/**
 * Where versions and epochs begin that nobody remembers. No constant will do: the recovery before began there too, and the cluster has
 * gone on since. The second at which a recovery is planned lies above all that one before it can have led to.
 */
export function guessedVersion(plannedAt: number | undefined): number {
  return Math.min(HIGHEST_VERSION, Math.max(FIRST_GUESS, plannedAt ?? 0));
}

/**
 * Above what was seen, and above what it has become since. Never further than the clock where that is ahead: partitions keep the latest
 * they heard of for good, and the next recovery has nothing but the clock to rise above it (seen: calls to a leader of before).
 */
export function versionAbove(seen: number, guessed: number): number {
  return seen < guessed ? guessed : seen + LIFT;
}

/** As `versionAbove`, for the epochs of leaders. */
export function epochAbove(seen: readonly bigint[], guessed: number): bigint {
  const latest = seen.reduce(largest, 0n);
  return latest < BigInt(guessed) ? BigInt(guessed) : latest + BigInt(LIFT);
}
