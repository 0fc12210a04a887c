import type { ReplicaStatus } from '../../../core/restate/evidence.ts';
import { findStalledReplicas, type StalledReplica } from '../../../core/restate/workingCopies.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';

/**
 * A replica that has just been placed needs a few seconds to open its store, and nodes report their state
 * about once a second.
 */
const PATIENCE_MS = 10_000;
const SAMPLE_EVERY_MS = 250;

interface ReplicaWatch {
  readonly partitionIds: readonly number[];
  /** The nodes whose replicas are judged. */
  readonly running: ReadonlySet<number>;
  readonly forMs?: number;
}

/** Watches replicas until each has shown that it works, and returns those that have not by the end. */
export async function watchReplicas(
  { cluster, clock }: RestateContext,
  { partitionIds, running, forMs = PATIENCE_MS }: ReplicaWatch,
): Promise<StalledReplica[]> {
  if (partitionIds.length === 0) return [];
  const samples: (readonly ReplicaStatus[])[] = [];
  let stalled: StalledReplica[] = [];
  await pollUntil(clock, { forMs, everyMs: SAMPLE_EVERY_MS }, async () => {
    const [partitions, replicas] = await Promise.all([cluster.partitions(), cluster.replicas()]);
    if (partitions === undefined || replicas === undefined) return samples.length === 0;
    samples.push(replicas);
    const watched = partitions.filter(({ partitionId }) => partitionIds.includes(partitionId));
    stalled = findStalledReplicas(watched, samples, running);
    return stalled.every(({ last }) => last?.broken !== undefined);
  });
  return stalled;
}
