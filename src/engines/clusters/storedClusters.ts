import { extractCluster } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { omitUndefined } from '../../core/compare.ts';
import { ignoreDrError } from '../../core/errors.ts';
import type { NodesConfiguration } from '../../core/restate/values.ts';
import { clustersIn, loadConfig, type SavedConfig } from '../../repository/identity.ts';
import { filterReplacements, listSuccessors, readOrigins } from '../../repository/native/succession.ts';
import type { Repository } from '../../repository/repository.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import { loadRestateConfig } from '../restate/backup/savedConfig.ts';
import { listCurrentClusters, readNewestRegisters } from '../restate/observe/backedUp.ts';

export type Driver = 'native' | 'restate';

/** A cluster that has backups in a repository. */
export interface StoredCluster {
  readonly driver: Driver;
  /** The id of a native cluster, or the fingerprint of a Restate cluster. */
  readonly id: string;
  readonly name?: string;
  /** The configuration that was saved last, reduced to this cluster. */
  readonly saved?: SavedConfig;
  /** Native only: the last of the clusters that have replaced this one, and that have a saved configuration. */
  readonly successor?: string;
  /** Restate only: the nodes in the newest backup. */
  readonly nodes?: NodesConfiguration;
}

/** A cluster that a restore has replaced is listed only if it is `wanted`. */
export async function listClusters(backups: SetBackups, wanted?: string): Promise<StoredCluster[]> {
  const { repository } = backups;
  const native = (await clustersIn(repository)).map(async (id): Promise<StoredCluster> => {
    const whole = await loadConfig({ repository, clusterId: id });
    const saved = whole && { ...whole, text: extractCluster(whole.text, { id }) };
    // An invalid configuration of one cluster must not prevent the recovery of another.
    const config =
      saved && (await ignoreDrError(() => parseConfigText(saved.text, 'the saved configuration')));
    return { driver: 'native', id, ...omitUndefined({ saved, name: config?.cluster.name }) };
  });
  const listRestate = async (): Promise<StoredCluster[]> => {
    const named = (await backups.clusters()).filter((one) => String(one) === wanted);
    const fingerprints =
      named.length > 0 ? named : (await listCurrentClusters(backups)).map(({ fingerprint }) => fingerprint);
    return await Promise.all(fingerprints.map((fingerprint) => describeRestate(backups, fingerprint)));
  };
  const listNative = async () => await followSuccession(repository, await Promise.all(native), wanted);
  return (await Promise.all([listNative(), listRestate()])).flat();
}

/** A restored cluster takes the place of its source once a backup has saved its configuration. */
async function followSuccession(
  repository: Repository,
  clusters: readonly StoredCluster[],
  wanted: string | undefined,
): Promise<StoredCluster[]> {
  const origins = clusters.length > 1 ? await readOrigins(repository) : [];
  const replacements = await filterReplacements(repository, origins);
  const configured = new Set(clusters.flatMap(({ id, saved }) => (saved === undefined ? [] : id)));
  return clusters.flatMap((cluster) => {
    const { id } = cluster;
    const successor = listSuccessors(replacements, id).findLast(({ clusterId }) =>
      configured.has(clusterId),
    )?.clusterId;
    if (id === wanted) return { ...cluster, ...omitUndefined({ successor }) };
    const isOnlyRestored = !configured.has(id) && origins.some(({ clusterId }) => clusterId === id);
    return successor !== undefined || isOnlyRestored ? [] : cluster;
  });
}

async function describeRestate(backups: SetBackups, fingerprint: bigint): Promise<StoredCluster> {
  const nodes = (await readNewestRegisters(backups, fingerprint))?.nodes;
  const identity = { id: String(fingerprint), ...omitUndefined({ name: nodes?.clusterName }) };
  const whole = await loadRestateConfig(backups.repository, fingerprint);
  const saved = whole && { ...whole, text: extractCluster(whole.text, identity) };
  return { driver: 'restate', ...identity, ...omitUndefined({ saved, nodes }) };
}
