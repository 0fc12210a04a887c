import { largest } from '../compare.ts';
import type { RegisterSet, RegisterValue } from '../registerSet.ts';
import {
  type Chains,
  type NodesConfiguration,
  PARTITIONS,
  type PartitionEpoch,
  type PartitionTable,
} from './values.ts';

/** Registers that were found together, with their decoded values. */
export interface FoundSet {
  /**
   * `store` is the MetaStore being repaired, `cache` is a live node's cache, and `backup` is a vlog-dr
   * backup.
   */
  readonly source: 'store' | 'cache' | 'backup';
  /** The source, for display, such as `the cache of n1`. */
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

/**
 * Returns the newest copy of a register. Among equal versions it prefers the store, then a live node's cache.
 */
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

/** The chains of a temporary metadata store, and of an unfinished rebuild, have no logs. */
export function hasLogs({ chains }: FoundSet): boolean {
  return (chains?.logs.size ?? 0) > 0;
}

/** A cluster has no partitions only while a recovery keeps them from starting. */
export function withholdsPartitions(table: PartitionTable | undefined): boolean {
  return table?.partitions.length === 0;
}

/** Skips the placeholder of an unfinished recovery, which may have the version of the real table. */
export function newestTable(sets: readonly FoundSet[]): FoundRegister | undefined {
  return newestCopy(
    PARTITIONS,
    sets.filter(({ table }) => !withholdsPartitions(table)),
  );
}

/** Higher than any version that a cluster reaches unless a recovery has raised it. */
export const FIRST_GUESS = 1_000_000;
/** A version is a u32. */
const HIGHEST_VERSION = 0xffff_ffff - FIRST_GUESS;
/** How far a value may have advanced since it was last seen. It is used if the clock gives no bound. */
const LIFT = 1_000;

/**
 * The starting value for versions and epochs whose last value is unknown. A constant would not work, because
 * the previous recovery would have started from the same constant, and the cluster has advanced since. The
 * planning time in seconds is above any value that the cluster can have reached after an earlier recovery.
 */
export function guessedVersion(plannedAt: number | undefined): number {
  return Math.min(HIGHEST_VERSION, Math.max(FIRST_GUESS, plannedAt ?? 0));
}

/**
 * Returns a version above `seen` and above any value that the version may have reached since.
 *
 * If the clock is ahead of `seen`, the result does not exceed the clock, because the next recovery has only
 * the clock from which to derive a higher version. Partitions permanently keep the highest version that they
 * have seen. If that recovery wrote a lower one, calls would go to a former leader.
 */
export function versionAbove(seen: number, guessed: number): number {
  return seen < guessed ? guessed : seen + LIFT;
}

/** As `versionAbove`, for the epochs of leaders. */
export function epochAbove(seen: readonly bigint[], guessed: number): bigint {
  const latest = seen.reduce(largest, 0n);
  return latest < BigInt(guessed) ? BigInt(guessed) : latest + BigInt(LIFT);
}
