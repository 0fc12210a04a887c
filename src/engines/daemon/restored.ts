import type { AnyConfig } from '../../config/config.ts';
import { clusterIdSchema } from '../../core/codec/common.ts';
import { DrError } from '../../core/errors.ts';
import type { ClusterId } from '../../core/ids.ts';
import { HOUR_MS } from '../../core/quantities.ts';
import { readRestoreState } from '../../log/restoreState.ts';
import { listFormerIds } from '../../repository/native/lineage/origins.ts';
import { listLineage } from '../../repository/restate/bases/origins.ts';
import { rest } from '../../system/retry.ts';
import type { Drivers } from '../clusters/drivers.ts';
import type { Alarms } from '../common/follow/alarms.ts';
import type { Cluster } from '../native/cluster.ts';
import type { RestateContext } from '../restate/context.ts';
import { withUnlistedClusters } from '../restate/moments/unlisted.ts';

/** Whether a restore has given the cluster of `before` the id in `after`. It may still be running. */
export async function isRestored(
  drivers: Pick<Drivers, 'reconnect'>,
  before: AnyConfig,
  after: AnyConfig,
): Promise<boolean> {
  if (before.driver !== after.driver) return false;
  const { connection, disconnect } = await drivers.reconnect(after);
  try {
    if (connection.engine === 'restate')
      return before.driver === 'restate' && (await hasReplaced(connection, before.cluster.fingerprint));
    return before.driver === 'native' && (await hadId(connection.cluster, before.cluster.id));
  } finally {
    await disconnect();
  }
}

/** A copy records no origin, so a follower never switches to one. */
async function hasReplaced(context: RestateContext, former: bigint | undefined): Promise<boolean> {
  const { backups, fingerprint } = withUnlistedClusters(context);
  if (backups === undefined || fingerprint === undefined) return false;
  for await (const ancestor of listLineage(backups.repository, fingerprint))
    if (ancestor.fingerprint === former) return true;
  return false;
}

async function hadId(cluster: Cluster, formerId: ClusterId): Promise<boolean> {
  const { archive, clusterId } = cluster;
  if ((await readRestoreState(cluster))?.formerId === formerId) return true;
  return archive !== undefined && (await listFormerIds(archive.repository, clusterId)).includes(formerId);
}

/**
 * Runs the tasks of a native follower. If a restore takes over its servers under a new id, the tasks end, but the
 * process waits for the edited configuration.
 */
export async function runUntilTakenOver(
  { cluster, alarms }: { readonly cluster: Cluster; readonly alarms: Alarms },
  signal: AbortSignal,
  runTasks: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const ended = new AbortController();
  try {
    await runTasks(AbortSignal.any([signal, ended.signal]));
  } catch (error) {
    ended.abort();
    const { found, held = found } =
      error instanceof DrError && error.code === 'E_WRONG_CLUSTER' ? error.context : {};
    const id = clusterIdSchema.safeParse(held).data;
    if (id === undefined || !(await hadId({ ...cluster, clusterId: id }, cluster.clusterId))) throw error;
    alarms.update(
      'replaced',
      null,
      `A restore has given this cluster the new id ${id}. The follower continues when its configuration has that id.`,
    );
    while (!signal.aborted) await rest(cluster.clock, HOUR_MS, signal);
  }
}
