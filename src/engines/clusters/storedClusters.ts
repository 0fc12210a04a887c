import { extractCluster } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { omitUndefined } from '../../core/compare.ts';
import { ignoreDrError } from '../../core/errors.ts';
import type { ClusterId } from '../../core/ids.ts';
import { clusterId } from '../../core/ids.ts';
import { listUndecided, withDoubted } from '../../core/native/lineage/history.ts';
import type { NodesConfiguration } from '../../core/restate/values.ts';
import { clustersIn, loadConfig, type SavedConfig } from '../../repository/identity.ts';
import type { Repository } from '../../repository/repository.ts';
import { describeCluster, listRecentlyReplaced } from '../../repository/restate/lineage.ts';
import type { SetBackups } from '../../repository/restate/registerSets.ts';
import { TaskPool } from '../../system/concurrency.ts';
import { observeHistories } from '../native/restore/lineage/chooseHistory.ts';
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
  readonly replacement?: string;
  /** Only if the repository has several clusters: its origin and its last moment. */
  readonly description?: string;
  /** Restate only: the nodes in the newest backup. */
  readonly nodes?: NodesConfiguration;
}

/** A replaced cluster is listed only if its id is `wanted`, and a native copy also if only it has `wantedName`. */
export async function listClusters(
  backups: SetBackups,
  wanted?: string,
  wantedName?: string,
): Promise<StoredCluster[]> {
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
    const fingerprints = named.length > 0 ? named : await listRestateCandidates(backups);
    return await TaskPool.each(fingerprints, 1, async (fingerprint) => {
      const description =
        fingerprints.length > 1
          ? `Restate cluster ${await describeCluster(backups, fingerprint)}.`
          : undefined;
      return { ...(await describeRestate(backups, fingerprint)), ...omitUndefined({ description }) };
    });
  };
  const listNative = async () =>
    await followReplacements(repository, await Promise.all(native), { id: wanted, name: wantedName });
  return (await Promise.all([listNative(), listRestate()])).flat();
}

async function listRestateCandidates(backups: SetBackups): Promise<bigint[]> {
  const current = (await listCurrentClusters(backups)).map(({ fingerprint }) => fingerprint);
  const replaced = await TaskPool.each(current, 1, (one) => listRecentlyReplaced(backups, one));
  return [...new Set([...replaced.flat(), ...current])];
}

/** A restored cluster takes the place of those that it replaces, once a backup has saved its configuration. */
async function followReplacements(
  repository: Repository,
  clusters: readonly StoredCluster[],
  wanted: Readonly<Record<'id' | 'name', string | undefined>>,
): Promise<StoredCluster[]> {
  if (clusters.length < 2) return [...clusters];
  const byId = new Map(clusters.map((cluster) => [clusterId(cluster.id), cluster]));
  const observed = await observeHistories(repository, {}, [...byId.keys()]);
  const { lineage, reader } = observed;
  const isConfigured = (id: ClusterId): boolean => byId.get(id)?.saved !== undefined;
  const findConfigured = (id: ClusterId): ClusterId =>
    [id, ...lineage.listAllReplaced(id)].find(isConfigured) ?? id;
  const candidates = lineage.filterCandidates(lineage.withReplacements([...byId.keys()]), observed.clusters);
  const current = [...new Set(candidates.map(findConfigured))];
  const originals = current.filter((id) => !lineage.isCopy(id));
  const isNamed = (id: ClusterId): boolean => wanted.name !== undefined && byId.get(id)?.name === wanted.name;
  const copies = current.filter((id) => !originals.includes(id) && isConfigured(id));
  const offered =
    originals.length === 0
      ? copies
      : [
          ...originals,
          ...withDoubted(observed, originals).filter(isConfigured),
          ...listUndecided(observed, originals).map(findConfigured),
          ...(originals.some(isNamed) ? [] : copies.filter(isNamed)),
        ];

  const shown = [...byId].filter(([id]) => id === wanted.id || offered.includes(id));
  return await TaskPool.each(shown, 1, async ([id, cluster]) => {
    const replacement = current.includes(id)
      ? undefined
      : lineage.listAllReplacements(id).findLast((one) => current.includes(one));
    const description = shown.length > 1 ? (await reader.describe(id)).description : undefined;
    return { ...cluster, ...omitUndefined({ replacement, description }) };
  });
}

async function describeRestate(backups: SetBackups, fingerprint: bigint): Promise<StoredCluster> {
  const nodes = (await readNewestRegisters(backups, fingerprint))?.nodes;
  const identity = { id: String(fingerprint), ...omitUndefined({ name: nodes?.clusterName }) };
  const whole = await loadRestateConfig(backups.repository, fingerprint);
  const saved = whole && { ...whole, text: extractCluster(whole.text, identity) };
  return { driver: 'restate', ...identity, ...omitUndefined({ saved, nodes }) };
}
