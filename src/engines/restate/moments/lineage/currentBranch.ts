import { type Origin, readOrigin } from '../../../../repository/restate/bases/origins.ts';
import type { RestateConnection } from '../../connection.ts';

/** A branch whose records have led to the current state. A restore has discarded those after `until`. */
export interface CurrentBranch {
  readonly fingerprint: bigint;
  /** The moment that was restored into the next cluster, or `Infinity` for the last cluster. */
  readonly until: number;
}

/**
 * Lists the clusters whose records have led to the state of this one, oldest first. Unlike the lineage, it
 * omits a cluster if a later restore went back to a moment before that cluster.
 */
export async function listCurrentBranches(
  { backups }: RestateConnection,
  newest: bigint,
): Promise<CurrentBranch[]> {
  const branches: CurrentBranch[] = [];
  let next: CurrentBranch | undefined = { fingerprint: newest, until: Infinity };
  while (next !== undefined && !branches.some(({ fingerprint }) => fingerprint === next?.fingerprint)) {
    branches.unshift(next);
    const origin: Origin | undefined = backups && (await readOrigin(backups.repository, next.fingerprint));
    next = origin && { fingerprint: BigInt(origin.source.fingerprint), until: origin.source.at };
  }
  return branches;
}

/** Returns the branches from a moment on, or `undefined` if a restore has discarded that moment. */
export function findBranchesFrom(
  branches: readonly CurrentBranch[],
  { fingerprint, at }: { readonly fingerprint: bigint; readonly at: number },
): CurrentBranch[] | undefined {
  const index = branches.findIndex((one) => one.fingerprint === fingerprint && at <= one.until);
  return index < 0 ? undefined : branches.slice(index);
}
