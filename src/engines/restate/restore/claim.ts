import { DrError, ignorePortError } from '../../../core/errors.ts';
import { NODES, PARTITIONS } from '../../../core/restate/values.ts';
import { retry } from '../../../system/retry.ts';
import type { RestateCluster } from '../cluster.ts';
import type { RestateContext } from '../context.ts';
import { decodedOrUndefined, decodeNodes, decodePartitionTable } from '../format/decode.ts';

/**
 * An interrupted restore leaves records, deployments and rules that no later restore can replace. A restore
 * therefore claims the new cluster with the digest of its content, in a register that Restate never reads.
 * Only a restore of the same content may continue there.
 */
const CLAIM = 'vlog_dr_restore';
const RETRYING = { forMs: 60_000, everyMs: 100 };

export const CLAIMED_BY_ANOTHER: string =
  'The nodes hold a part of another restore, which has not finished. Resume that run ' +
  '(`vlog-dr runs list`), or abandon it with `vlog-dr empty-nodes`.';

export async function readClaim({ registers }: RestateCluster): Promise<string | undefined> {
  const value = await registers.get(CLAIM);
  return value && new TextDecoder().decode(value.bytes);
}

/**
 * Returns the cluster's fingerprint if a restore has claimed it, and has not started its partitions. Such a
 * cluster has served no call. An unreadable store shows no such restore.
 */
export async function findHalfRestored(cluster: RestateCluster): Promise<bigint | undefined> {
  return await ignorePortError(async () => {
    if ((await readClaim(cluster)) === undefined) return undefined;
    const table = decodedOrUndefined(await cluster.registers.get(PARTITIONS), decodePartitionTable);
    if (table?.partitions.length !== 0) return undefined;
    return decodedOrUndefined(await cluster.registers.get(NODES), decodeNodes)?.fingerprint;
  });
}

/** Idempotent. Throws if another restore has claimed the cluster. */
export async function claimCluster({ cluster, clock }: RestateContext, digest: string): Promise<void> {
  const claim = await retry(clock, RETRYING, async () => {
    const value = { version: 1, bytes: Buffer.from(digest) };
    const { outcome } = await cluster.registers.compareAndSet(CLAIM, undefined, value);
    return outcome === 'installed' ? digest : await readClaim(cluster);
  });
  if (claim !== digest) throw new DrError('E_PLAN_OUT_OF_DATE', { message: CLAIMED_BY_ANOTHER });
}
