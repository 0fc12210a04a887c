import { type Replayed, StateReplay } from '../../../../core/restate/objectHistory.ts';
import { labelObject, type ObjectDifference } from '../../../../core/restate/objectState.ts';
import type { RestateConnection } from '../../../../engines/connection.ts';
import type { ClusterView } from '../../../../engines/restate/archive/clusterWatch.ts';
import { replayRecords } from '../../../../engines/restate/history/laterRecords.ts';
import { listOpenCalls } from '../../../../engines/restate/history/serviceState.ts';
import type { OpenMoment } from './moment.ts';

interface ChangeRequest {
  readonly service: string;
  /** `from` is the state at the moment. */
  readonly differences: readonly ObjectDifference[];
  /** The running cluster, which supplies the records that are not archived. */
  readonly view?: ClusterView | undefined;
  readonly until?: number | undefined;
}

/** Finds the calls and edits that have changed these objects since a moment, by label. */
export async function findChanges(
  connection: RestateConnection,
  { selection, node, admin }: OpenMoment,
  { service, differences, view, until }: ChangeRequest,
): Promise<{ readonly replayed: ReadonlyMap<string, Replayed>; readonly incompleteLogs: readonly number[] }> {
  if (differences.length === 0) return { replayed: new Map(), incompleteLogs: [] };
  const states = new Map(differences.map(({ id, from }) => [labelObject(id), from]));
  const replay = new StateReplay(service, states, await listOpenCalls(admin, service));
  const incompleteLogs = await replayRecords(connection, replay, {
    from: selection.logs.map(({ logId, end }) => ({ logId: Number(logId), next: end })),
    archive: node.source.archive,
    // A restored cluster reuses the LSNs of the cluster that it replaced.
    view: String(view?.nodes.fingerprint) === selection.source.fingerprint ? view : undefined,
    until,
  });
  return { replayed: replay.finish(), incompleteLogs };
}
