import { ascending, smallest } from '../../../core/compare.ts';
import { attempt, isPortError, PortError } from '../../../core/errors.ts';
import type { StandbyState } from '../../../core/restate/standby/standby.ts';
import type { Repository } from '../../../repository/repository.ts';
import { readNewest } from '../observe/partitionSnapshots.ts';
import type { Standby } from './context.ts';
import { watchStandby } from './replicator.ts';

/**
 * Takes a snapshot of every partition that has changed, and trims its log. Restate does both only on a
 * leader. A replica that later needs a trimmed record loads the snapshot instead. Returns the number of new
 * snapshots.
 */
export async function trimStandby(
  context: Standby,
  state: StandbyState,
  destination: Repository,
  signal: AbortSignal,
): Promise<number> {
  const { cluster } = context;
  const { reachable } = await watchStandby(context, state).poll();
  let snapshots = 0;
  const trim = async (logId: number): Promise<void> => {
    const replicas = ((await cluster.replicas()) ?? [])
      .filter(
        ({ partitionId, replay, node }) =>
          partitionId === logId && replay === 'active' && reachable.has(node.id),
      )
      .sort((a, b) => ascending(b.appliedLsn, a.appliedLsn));
    const [best] = replicas;
    if (best === undefined)
      throw new PortError('unavailable', {
        subject: `trim log ${logId}`,
        message: 'no replica has caught up',
      });
    // Only a snapshot that is really in the destination allows a trim.
    const readCovered = async () => (await readNewest(destination, logId))?.lsn ?? 0n;
    if ((await readCovered()) < best.appliedLsn) {
      await cluster.snapshotReplica(reachable.get(best.node.id) ?? '', logId);
      snapshots += 1;
    }
    // A running replica that is slightly behind must not be forced to download the snapshot.
    const upTo = replicas.map(({ appliedLsn }) => appliedLsn).reduce(smallest, await readCovered());
    if (upTo > 0n) await cluster.trim(logId, upTo);
  };
  const outcomes = [];
  for (const { logId } of state.cut.logs)
    if (!signal.aborted) outcomes.push(await attempt(() => trim(logId)));
  const failure = outcomes.find((outcome) => isPortError(outcome));
  if (failure !== undefined) throw failure;
  return snapshots;
}
