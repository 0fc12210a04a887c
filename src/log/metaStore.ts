import type { MetaStoreHealth } from '../core/codec/chain.ts';
import type { LogId } from '../core/ids.ts';
import type { Chain, ChainIdentity } from '../core/native/chain.ts';
import type { RegisterLimit } from '../core/native/registerSize.ts';

export type { MetaStoreHealth };

export interface HealthOptions {
  /** etcd only: also compares the members' data, which lists all our keys on every member. */
  readonly comparesMembers?: boolean;
}

export type CompareAndSetOutcome =
  | { readonly outcome: 'installed' }
  /** The register held something else; nothing was written. */
  | { readonly outcome: 'conflict'; readonly current: Chain | undefined };

/**
 * Stores one versioned register for each log (Delos §3.2). Every call may throw `PortError`: `unavailable`
 * means that the call had no effect, `denied` that it will never succeed, and `corrupt` that stored bytes
 * failed a check.
 */
export interface MetaStore {
  /** The kind of store (`file`, `etcd`, …) and its endpoints, for display. It never contains secrets. */
  readonly description: {
    readonly kind: string;
    readonly endpoints: readonly string[];
    /** Absent if a register can have any size. */
    readonly registerLimit?: RegisterLimit;
  };

  /** Linearizable. `undefined` when the register was never written. */
  get(logId: LogId): Promise<Chain | undefined>;

  /** The logs that have a register. Linearizable. */
  list(): Promise<LogId[]>;

  /**
   * Like `list`, but with a mark for each register that changes on every write. This single cheap request
   * lets a follower of many registers read only those that changed. A mark is only a hint, because a rebuilt
   * MetaStore may repeat an earlier one.
   */
  marks(): Promise<ReadonlyMap<LogId, string>>;

  /**
   * Atomically writes `chain` if and only if the register holds exactly `expected`, compared by generation,
   * version and digest. `undefined` matches a register that is empty or whose value is damaged.
   *
   * Throws `outcomeUnknown` if the write may have happened. The caller must then read the register before it
   * concludes anything. A driver never retries this call.
   */
  compareAndSet(
    logId: LogId,
    expected: ChainIdentity | undefined,
    chain: Chain,
  ): Promise<CompareAndSetOutcome>;

  /**
   * Proves that a compare-and-set on this register could succeed now, without changing its value. Clients
   * call it before they seal a loglet, because sealing while the MetaStore is down makes a healthy log
   * unavailable. `corrupt` is checked last, and means that only a compare-and-set that expects no value could
   * succeed.
   *
   * A store with a size limit also proves that the chain can get another segment, and otherwise throws
   * `E_CHAIN_TOO_LARGE`. `planned` is the chain that will replace the current value, if the caller has one.
   */
  proveWritable(logId: LogId, planned?: Chain): Promise<void>;

  /**
   * Yields the values that the store still retains, from the oldest to the current one. With `after`, it
   * yields only the values that were written after that one. If the store does not retain `after`, it yields
   * every value that is not older, so that no newer value is missed. A damaged past value is skipped, and a
   * damaged current value throws `corrupt`.
   */
  history(logId: LogId, after?: ChainIdentity): AsyncIterable<Chain>;

  /**
   * Reads the one record beside the registers, which holds the state of a restore (`restoreState.ts`).
   * Linearizable.
   */
  getRestore(): Promise<string | undefined>;

  /** Writes that record if and only if it holds `expected`, and returns whether it did. */
  compareAndSetRestore(expected: string | undefined, text: string): Promise<boolean>;

  health(options?: HealthOptions): Promise<MetaStoreHealth>;

  close(): Promise<void>;
}

/**
 * Holds the last chain that a client on this machine read from the register. It lets appends continue while
 * the MetaStore is down, and lets clients detect that an old register was restored. A cached chain is as
 * trustworthy as a snapshot, because it was read from the register.
 */
export interface ChainCache {
  list(): Promise<LogId[]>;
  /** Returns `undefined` if no chain was saved. Throws `corrupt` if the saved chain is unusable. */
  load(logId: LogId): Promise<Chain | undefined>;
  /**
   * The chain is durable when the call resolves. A crash leaves either the old chain or the new one, never a
   * mixture.
   */
  save(chain: Chain): Promise<void>;
}
