import { attempt, isPortError } from '../../../core/errors.ts';
import { listVersions, type RegisterSet } from '../../../core/registerSet.ts';
import { listAnswered } from '../../../core/restate/evidence.ts';
import type { StoreInUse } from '../../../core/restate/nodes/storeInUse.ts';
import { NODES } from '../../../core/restate/values.ts';
import type { RestateCluster } from '../cluster.ts';
import type { BackedUpRestate, ExpectedOwner } from '../context.ts';
import { mergeNewest, outdatedStore } from '../registers/cached.ts';
import { readNewestRegisters } from './backedUp.ts';
import { assertOwnStore, withoutForeignRegisters } from './otherOwner.ts';

export interface ReadSet {
  readonly source: 'store' | 'caches';
  readonly set: RegisterSet;
  readonly inUse: StoreInUse;
  /** The reason why the registers were not read from the store. */
  readonly because?: string;
}

/**
 * Reads a consistent set of registers from the store. If the store is down, takes the newest copy of each
 * register from the nodes' caches instead. Registers that no node caches (leader epochs, rules) are then
 * missing, which `source` indicates.
 *
 * Throws if another cluster has taken the store. The caches are no substitute then, because the nodes may have
 * read that cluster's registers into them.
 */
export async function readRegisters(cluster: RestateCluster, expected: ExpectedOwner): Promise<ReadSet> {
  const [observed, inUse] = await Promise.all([cluster.observe(), cluster.locateStore()]);
  const set = await attempt(() => cluster.registers.readAll());
  if (!isPortError(set)) assertOwnStore(set.get(NODES), observed, expected);
  const problem = isPortError(set)
    ? set.message
    : outdatedStore(new Map(Object.entries(listVersions(set))), observed);
  if (!isPortError(set) && set.has(NODES) && problem === undefined) return { set, inUse, source: 'store' };
  const caches = listAnswered(observed).map((node) => node.caches);
  return { set: mergeNewest(caches), inUse, source: 'caches', because: problem ?? 'it is empty' };
}

/** Throws if the nodes may be using the chains of another cluster. */
export async function assertOwnChains(
  { cluster, expected, backups }: BackedUpRestate,
  fingerprint: bigint,
): Promise<void> {
  const { set, source } = await readRegisters(cluster, expected);
  if (source === 'caches')
    await withoutForeignRegisters(cluster, set, await readNewestRegisters(backups, fingerprint));
}
