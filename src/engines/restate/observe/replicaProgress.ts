import type { ReplicaStatus } from '../../../core/restate/evidence.ts';
import {
  findLastTrimmed,
  findStalledReplicas,
  type StalledReplica,
} from '../../../core/restate/logs/workingCopies.ts';
import { liveNodes } from '../../../core/restate/rebuild/rebuildPlan.ts';
import { type Chains, listLogletIds } from '../../../core/restate/values.ts';
import { pollUntil } from '../../../system/retry.ts';
import type { RestateContext } from '../context.ts';
import { loadSaved, type SavedSet } from '../registers/fill.ts';
import { rereadEpochs } from '../registers/patch.ts';
import { observeLoglets } from './observeLogs.ts';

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
}

/** Watches replicas until each has shown that it works, and returns those that have not by the end. */
export async function watchReplicas(
  { cluster, clock }: RestateContext,
  { partitionIds, running }: ReplicaWatch,
): Promise<StalledReplica[]> {
  if (partitionIds.length === 0) return [];
  const samples: (readonly ReplicaStatus[])[] = [];
  let stalled: StalledReplica[] = [];
  await pollUntil(clock, { forMs: PATIENCE_MS, everyMs: SAMPLE_EVERY_MS }, async () => {
    const [partitions, replicas] = await Promise.all([cluster.partitions(), cluster.replicas()]);
    if (partitions === undefined || replicas === undefined) return samples.length === 0;
    samples.push(replicas);
    const watched = partitions.filter(({ partitionId }) => partitionIds.includes(partitionId));
    stalled = findStalledReplicas(watched, samples, running);
    return stalled.every(({ last }) => last?.broken !== undefined);
  });
  return stalled;
}

/** A worker may have to download a snapshot first. A partition that keeps failing never reports a state. */
const STATE_MS = 5 * 60_000;
export async function awaitState(input: SavedSet): Promise<void> {
  const { cluster, clock } = input;
  const { epochs, chains } = await loadSaved(input);
  // A worker whose state is below the trim point reports that state briefly, and then replaces it with a
  // snapshot.
  const trimmed =
    (await cluster.snapshotRepository()) === 'none'
      ? undefined
      : chains && (await findTrimPoints(input, chains));
  const isFinal = ({ partitionId, replay, appliedLsn, broken }: ReplicaStatus): boolean =>
    broken !== undefined || (replay !== 'starting' && appliedLsn >= (trimmed?.get(partitionId) ?? 0n));
  await pollUntil(clock, { forMs: STATE_MS, everyMs: SAMPLE_EVERY_MS }, async () => {
    const shown = ((await cluster.replicas()) ?? []).filter(isFinal);
    const isShown = epochs.every(({ partitionId, replicaSet }) =>
      replicaSet.every((id) => shown.some((one) => one.partitionId === partitionId && one.node.id === id)),
    );
    if (!isShown) await rereadEpochs(cluster);
    return isShown;
  });
}

async function findTrimPoints({ cluster, plan }: SavedSet, chains: Chains): Promise<Map<number, bigint>> {
  const addresses = liveNodes(plan).map(({ address }) => address);
  const copies = await observeLoglets(cluster, addresses, {
    known: listLogletIds(chains),
    isWhole: false,
  });
  return findLastTrimmed(chains, [...copies.values()].flat());
}
