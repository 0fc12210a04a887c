import { extractCluster } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { omitUndefined } from '../../core/compare.ts';
import { ignoreDrError } from '../../core/errors.ts';
import type { NodesConfiguration } from '../../core/restate/values.ts';
import { clustersIn, loadConfig, type SavedConfig } from '../../repository/identity.ts';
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
  /** Restate only: the nodes in the newest backup. */
  readonly nodes?: NodesConfiguration;
}

/** A Restate cluster that a restore has replaced is listed only if it is `wanted`. */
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
  return (await Promise.all([Promise.all(native), listRestate()])).flat();
}

async function describeRestate(backups: SetBackups, fingerprint: bigint): Promise<StoredCluster> {
  const nodes = (await readNewestRegisters(backups, fingerprint))?.nodes;
  const identity = { id: String(fingerprint), ...omitUndefined({ name: nodes?.clusterName }) };
  const whole = await loadRestateConfig(backups.repository, fingerprint);
  const saved = whole && { ...whole, text: extractCluster(whole.text, identity) };
  return { driver: 'restate', ...identity, ...omitUndefined({ saved, nodes }) };
}
