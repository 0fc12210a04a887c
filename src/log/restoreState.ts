import { decodeJson } from '../core/codec/chain.ts';
import { toJson } from '../core/codec/common.ts';
import { attempt, PortError } from '../core/errors.ts';
import type { ClusterId } from '../core/ids.ts';
import type { RestoreState } from '../core/native/restoreState.ts';
import { restoreStateSchema } from '../core/native/restoreState.ts';
import type { RestoreStatus } from '../core/native/restoreStatus.ts';
import { judgeRestore } from '../core/native/restoreStatus.ts';
import type { MetaStore } from './metaStore.ts';

export interface ClusterMetaStore {
  readonly metaStore: MetaStore;
  readonly clusterId: ClusterId;
}

/**
 * Returns the state of the restore that has filled this cluster, or is filling it. The record of another cluster
 * is left over from a restore that never changed this configuration.
 */
export async function readRestoreState({
  metaStore,
  clusterId,
}: ClusterMetaStore): Promise<RestoreState | undefined> {
  return decode(await metaStore.getRestore(), clusterId);
}

/** Returns the restore that has replaced this cluster's id with a new one. */
export async function readRestoreOfFormerId({
  metaStore,
  clusterId,
}: ClusterMetaStore): Promise<RestoreState | undefined> {
  const text = await metaStore.getRestore();
  const decoded = text === undefined ? undefined : decodeJson(restoreStateSchema, text);
  return decoded?.ok && decoded.value.formerId === clusterId ? decoded.value : undefined;
}

/** A damaged record counts as absent. It would otherwise stop the creation of logs for ever. */
function decode(text: string | undefined, clusterId: ClusterId): RestoreState | undefined {
  const decoded = text === undefined ? undefined : decodeJson(restoreStateSchema, text);
  return decoded?.ok && decoded.value.clusterId === clusterId ? decoded.value : undefined;
}

const TRIES = 8;

/** Replaces the state atomically. `change` may throw, and is called again if another run wrote first. */
export async function updateRestoreState(
  { metaStore, clusterId }: ClusterMetaStore,
  change: (current: RestoreState | undefined) => RestoreState,
): Promise<void> {
  for (let tries = 0; tries < TRIES; tries += 1) {
    const current = await metaStore.getRestore();
    const next = toJson(change(decode(current, clusterId)));
    if (next === current) return;
    if ((await attempt(() => metaStore.compareAndSetRestore(current, next), 'outcomeUnknown')) === true)
      return;
  }
  throw new PortError('unavailable', {
    subject: 'MetaStore',
    message: 'it does not store the state of the restore',
  });
}

/** Clients have only the MetaStore's record. It costs one request. */
export async function readRestoreStatus(cluster: ClusterMetaStore): Promise<RestoreStatus> {
  const record = (await readRestoreState(cluster)) ?? 'none';
  return judgeRestore({ record, origin: 'unknown', logs: 'unknown' });
}
