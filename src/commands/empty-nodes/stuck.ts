import { omitUndefined } from '../../core/compare.ts';
import { DrError } from '../../core/errors.ts';
import { formatTime } from '../../core/moment.ts';
import { judgeAppends, listRunning } from '../../core/restate/logs/workingCopies.ts';
import type { LostMajority } from '../../core/restate/nodes/lostMajority.ts';
import { rebuildSet } from '../../core/restate/rebuild/rebuildSet.ts';
import type { SetEvidence } from '../../core/restate/rebuild/setEvidence.ts';
import { lacksDestination, NO_DESTINATION } from '../../core/restate/restore/target.ts';
import { compareWithArchive, observeLostMajority } from '../../engines/restate/archive/lostMajority.ts';
import type { RestateConnection } from '../../engines/restate/connection.ts';
import type { RestateContext } from '../../engines/restate/context.ts';
import { selectMoment } from '../../engines/restate/moments/select.ts';
import { observeRestate, type RestateObservation } from '../../engines/restate/observe/observe.ts';
import { watchReplicas } from '../../engines/restate/observe/replicaProgress.ts';
import { findMomentBeforeRollback } from '../../engines/restate/observe/rollback.ts';

/** A cluster that still has its data, but cannot continue with it. A restore may replace such a cluster. */
export interface StuckCluster {
  /** It lists no missing node if a rebuild has stopped before it started the partitions. */
  readonly lostMajority?: LostMajority;
  /** The partitions none of whose replicas works, although their nodes run. */
  readonly stoppedPartitions: readonly number[];
  /** The moment to restore, if later ones would stop a partition again. */
  readonly restoreTo?: number;
  /** Why that restore would fail. */
  readonly obstacle?: string;
}

/** Returns `undefined` if nothing keeps the cluster from continuing with its data. Changes nothing. */
export async function observeStuck(
  connection: RestateConnection,
  fingerprint: bigint,
): Promise<StuckCluster | undefined> {
  const { evidence, handover } = await observeEvidence(connection, fingerprint);
  const lostMajority =
    (await observeLostMajority(connection, evidence)) ??
    (handover && (await compareWithArchive(connection, evidence, rebuildSet(evidence), [])));
  if (lostMajority !== undefined)
    return { lostMajority, stoppedPartitions: [], ...(await checkRestore(connection, 'latest')) };
  const stoppedPartitions = await listStoppedPartitions(connection, evidence);
  if (stoppedPartitions.length === 0) return undefined;
  const restoreTo = await findMomentBeforeRollback(connection.cluster, evidence, rebuildSet(evidence));
  const wanted = restoreTo === undefined ? 'latest' : formatTime(restoreTo);
  return { stoppedPartitions, ...omitUndefined({ restoreTo }), ...(await checkRestore(connection, wanted)) };
}

export function observeEvidence(context: RestateContext, fingerprint: bigint): Promise<RestateObservation> {
  return observeRestate(
    { ...context, fingerprint },
    { useRepository: true, backups: [], dataDirs: [], stated: { nodes: [] }, skipsRemoteDirectories: true },
  );
}

async function listStoppedPartitions(context: RestateContext, evidence: SetEvidence): Promise<number[]> {
  const { nodes, logs } = rebuildSet(evidence);
  // No replica advances in a log that accepts no records.
  const partitionIds = logs.flatMap((log) => (judgeAppends(log, nodes, evidence) === 'yes' ? log.logId : []));
  const stalled = await watchReplicas(context, { partitionIds, running: listRunning(evidence) });
  return (evidence.partitions ?? []).flatMap(({ partitionId, currentReplicaSet }) => {
    const own = stalled.filter((one) => one.partitionId === partitionId).map(({ nodeId }) => nodeId);
    return own.length > 0 && currentReplicaSet.every((id) => own.includes(id)) ? partitionId : [];
  });
}

/** Reads the records of the restore, and checks that its snapshots exist. The restore verifies their content. */
async function checkRestore(
  connection: RestateConnection,
  wanted: string,
): Promise<Pick<StuckCluster, 'obstacle'>> {
  try {
    const { selection } = await selectMoment(connection, wanted, {
      nearestProven: true,
      skipsSnapshots: true,
    });
    return lacksDestination(selection, connection.partitionSnapshots?.url)
      ? { obstacle: NO_DESTINATION }
      : {};
  } catch (error) {
    if (error instanceof DrError && error.code === 'E_NOT_RESTORABLE') return { obstacle: error.message };
    throw error;
  }
}
