import { ignorePortError } from '../../../core/errors.ts';
import { listAnswered, type NodeIdent, type ReplicaStatus } from '../../../core/restate/evidence.ts';
import type { RestateContext } from '../../../engines/restate/context.ts';
import type { RestateObservation } from '../../../engines/restate/observe/observe.ts';

const POLL_MS = 250;

/**
 * Waits until the cluster differs from an observation, or until the time `until`. A poll costs a few small
 * requests, whereas an observation asks about every log and calls every partition.
 *
 * The polls notice a new segment, a node that joins, and a replica that starts or catches up. They may miss
 * other changes, so the caller must observe the cluster again in either case.
 */
export async function awaitChange(
  { cluster, clock }: RestateContext,
  { nodes, evidence }: RestateObservation,
  until: number,
): Promise<void> {
  // An unreachable node would delay every poll. If it restarts, the others cache a new nodes configuration.
  const reachable = listAnswered(nodes);
  const before = summarize(
    reachable.map(({ ident }) => ident),
    evidence.replicas,
  );
  for (;;) {
    await clock.sleep(POLL_MS);
    if (clock.now() > until) return;
    const [idents, replicas] = await Promise.all([
      Promise.all(reachable.map(({ address }) => ignorePortError(() => cluster.identify(address)))),
      cluster.replicas(),
    ]);
    if (summarize(idents, replicas) !== before) return;
  }
}

/** Leaves out the positions of the replicas, which change with every call. */
function summarize(
  idents: readonly (NodeIdent | undefined)[],
  replicas: readonly ReplicaStatus[] = [],
): string {
  return JSON.stringify([
    idents.map((ident) => ident && [ident.status, ident.node, ident.metadataServer, [...ident.versions]]),
    replicas
      .map(({ partitionId, node, leads, replay }) => `${partitionId} ${node.id} ${leads} ${replay}`)
      .sort(),
  ]);
}
