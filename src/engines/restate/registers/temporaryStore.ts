import type { RegisterSet } from '../../../core/registerSet.ts';
import { type FoundSet, newestCopy } from '../../../core/restate/sets.ts';
import { CHAINS, inFillOrder, NODES, PARTITIONS } from '../../../core/restate/values.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { withPlaceholders } from '../format/placeholders.ts';
import { withCurrentAddresses } from './fill.ts';
import { mayPassWhileFilling, RETRYING } from './patch.ts';

/**
 * A temporary metadata store lets waiting nodes join, so that their log-servers serve records. It has the cluster's
 * nodes, but no log, no partition and no deployment, so the nodes write no record and call no service.
 */
export function makeTemporaryRegisters(sets: readonly FoundSet[]): RegisterSet {
  const copies = [NODES, CHAINS, PARTITIONS].flatMap((key) => {
    const copy = newestCopy(key, sets);
    return copy === undefined ? [] : [[key, copy.value] as const];
  });
  return withPlaceholders(new Map(copies));
}

/** Provisions the built-in store, or fills an empty etcd. It never replaces a register, so it is idempotent. */
export async function fillTemporaryStore(
  { cluster, clock }: RestateContext,
  saved: RegisterSet,
  nodes: readonly { readonly name: string; readonly address: string }[],
): Promise<void> {
  const { registers } = cluster;
  const values = await withCurrentAddresses(cluster, nodes, saved);
  const fill = async (): Promise<void> => {
    if (registers.description.kind !== 'etcd')
      await registers.fill(new Map([...values].filter(([key]) => key === NODES)));
    for (const [key, value] of inFillOrder(values)) await registers.compareAndSet(key, undefined, value);
  };
  await retry(clock, RETRYING, fill, mayPassWhileFilling);
}
