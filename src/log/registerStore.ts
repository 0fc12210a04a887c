import { PortError } from '../core/errors.ts';
import { type RegisterSet, type RegisterValue, sameSet } from '../core/registerSet.ts';
import type { HealthOptions, MetaStoreHealth } from './metaStore.ts';

export type PutOutcome =
  | { readonly outcome: 'installed' }
  /** The register has another version; nothing was written. */
  | { readonly outcome: 'conflict'; readonly current: RegisterValue | undefined };

/**
 * The MetaStore of an engine whose registers are meaningful only as a set. Values pass through byte for byte.
 * Every call may throw `PortError`: `unavailable` means that the call had no effect, and `outcomeUnknown`
 * that it may have had one, so the caller must read the register back.
 */
export interface RegisterStore {
  /** For display. It never contains secrets. */
  readonly description: { readonly kind: string; readonly endpoints: readonly string[] };

  /** Whether the store still has every earlier version of its registers. Only etcd retains them. */
  isUncompacted?(): Promise<boolean>;

  /** Linearizable. `undefined` when the register was never written. */
  get(key: string): Promise<RegisterValue | undefined>;

  /**
   * Returns a consistent view of all registers, by rereading them until no version changes between two reads.
   * If the engine cannot list its registers, their names are derived from the registers' contents. Throws
   * `conflict` if they keep changing.
   */
  readAll(): Promise<RegisterSet>;

  /**
   * Returns the versions of all registers as cheaply as the engine allows, to detect changes. The result is
   * not a consistent view.
   */
  versions(): Promise<ReadonlyMap<string, number>>;

  /**
   * Atomically writes one register if and only if it has the version `expected`. `undefined` expects that the
   * register does not exist. A driver never retries this call.
   */
  compareAndSet(key: string, expected: number | undefined, value: RegisterValue): Promise<PutOutcome>;

  /** Deletes a register, whatever its version. It succeeds if the register does not exist. */
  remove(key: string): Promise<void>;

  /**
   * Fills an empty store with a whole set of registers. It uses one transaction if the engine supports that,
   * and otherwise writes in an order that prevents nodes from acting on a partial set.
   *
   * The call is idempotent, even after a crash partway through: a register that already holds the same value
   * is left unchanged. If a register holds a different value, the call throws `conflict` and writes nothing.
   */
  fill(set: RegisterSet): Promise<void>;

  /**
   * Proves that a compare-and-set would succeed now, without changing a value. It is called before anything
   * is sealed.
   */
  proveWritable(): Promise<void>;

  health(options?: HealthOptions): Promise<MetaStoreHealth>;

  close(): Promise<void>;
}

/**
 * Registers change only with reconfigurations and elections, which are seconds rather than milliseconds
 * apart.
 */
const TRIES = 50;

/**
 * Reads a consistent view of several registers from an engine that cannot read them atomically. It rereads
 * them until two consecutive reads agree.
 */
export async function readUntilStable(
  store: { get(key: string): Promise<RegisterValue | undefined> },
  names: () => Promise<readonly string[]>,
): Promise<RegisterSet> {
  const readOnce = async (): Promise<RegisterSet> => {
    const read = await Promise.all(
      (await names()).map(async (name) => [name, await store.get(name)] as const),
    );
    return new Map(read.flatMap(([name, value]) => (value === undefined ? [] : [[name, value] as const])));
  };
  let before = await readOnce();
  for (let tries = 0; tries < TRIES; tries += 1) {
    const again = await readOnce();
    if (sameSet(before, again)) return again;
    before = again;
  }
  throw new PortError('conflict', {
    subject: 'read all registers',
    message: `they kept changing during ${TRIES} attempts to read them`,
    isTransient: true,
  });
}
