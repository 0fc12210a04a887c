import { type Origin, readOrigin } from '../../../../repository/restate/bases/origins.ts';
import type { RestateConnection } from '../../connection.ts';

/** The part of a cluster's past that one fingerprint recorded. A restore has discarded its later records. */
export interface Stretch {
  readonly fingerprint: bigint;
  /** The moment that was restored into the next cluster, or `Infinity` for the last cluster. */
  readonly until: number;
}

/**
 * Lists the clusters whose records have led to the state of this one, oldest first. Unlike the lineage, it
 * omits a cluster if a later restore went back to a moment before that cluster.
 */
export async function listStretches({ backups }: RestateConnection, newest: bigint): Promise<Stretch[]> {
  const stretches: Stretch[] = [];
  let next: Stretch | undefined = { fingerprint: newest, until: Infinity };
  while (next !== undefined && !stretches.some(({ fingerprint }) => fingerprint === next?.fingerprint)) {
    stretches.unshift(next);
    const origin: Origin | undefined = backups && (await readOrigin(backups.repository, next.fingerprint));
    next = origin && { fingerprint: BigInt(origin.source.fingerprint), until: origin.source.at };
  }
  return stretches;
}

/** Returns the stretches from a moment on, or `undefined` if a restore has discarded that moment. */
export function findStretchesFrom(
  stretches: readonly Stretch[],
  { fingerprint, at }: { readonly fingerprint: bigint; readonly at: number },
): Stretch[] | undefined {
  const index = stretches.findIndex((one) => one.fingerprint === fingerprint && at <= one.until);
  return index < 0 ? undefined : stretches.slice(index);
}
