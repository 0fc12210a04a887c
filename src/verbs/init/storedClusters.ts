import type { Cli, Files } from '../../cli/app.ts';
import { type Options } from '../../cli/options.ts';
import type { RepositoryConfig } from '../../config/config.ts';
import { extractCluster } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { omitUndefined } from '../../core/compare.ts';
import { ignoreDrError, usageError } from '../../core/errors.ts';
import type { NodesConfiguration } from '../../core/restate/values.ts';
import { momentText } from '../../core/text.ts';
import { loadRestateConfig } from '../../engines/restate/backup/savedConfig.ts';
import { listCurrentClusters, readNewestRegisters } from '../../engines/restate/observe/backedUp.ts';
import { readPrivateKey } from '../../engines/signing.ts';
import { clustersIn, loadConfig, type SavedConfig } from '../../repository/identity.ts';
import type { Repository } from '../../repository/repository.ts';
import { SetBackups } from '../../repository/restate/registerSets.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import type { InitApp } from './write.ts';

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

export interface Found {
  readonly repository: Repository;
  /** The settings with which the repository was opened. */
  readonly access: RepositoryConfig;
  readonly cluster: StoredCluster;
}

/** Opens the repository of `--from-repository`, and selects the cluster to recover. */
export async function findStoredCluster(
  app: InitApp,
  options: Options<'init'>,
  driver: Driver | undefined,
): Promise<Found> {
  const access = await resolveRepository(app, options);
  const id = options.text('clusterId')?.toLowerCase();
  // The lost configuration may have had `retention`. If the repository looks empty, this therefore also reads
  // the object versions that delete markers hide.
  const versioned: RepositoryConfig = { ...access, retention: { mode: 'governance', days: 36_500 } };
  for (const config of [access, versioned]) {
    const repository = keyless(await app.openRepository(config));
    const all = await listClusters(app, repository, id);
    if (all.length === 0) continue;
    // Earlier releases ignored `--name`, so a name that matches no cluster is not an error.
    const wanted = options.text('name');
    const name = all.find((cluster) => cluster.name === wanted)?.name;
    if (name !== wanted)
      app.reporter.warn(`--name has no effect, because the repository holds no cluster named ${wanted}.`);
    return { repository, access, cluster: choose(repository, all, { driver, id, name }) };
  }
  throw usageError(`${access.url} holds no backup of any cluster. Check the URL, including its prefix.`);
}

async function resolveRepository(app: Files, options: Options<'init'>): Promise<RepositoryConfig> {
  const endpoint = options.text('repoEndpoint');
  const key = options.text('repoKey');
  const trusted =
    key?.startsWith('ed25519:') === false ? (await readPrivateKey(app.absolute(key))).text : key;
  const identity = options.text('repoIdentity');
  if (identity !== undefined && trusted === undefined)
    throw usageError('An encrypted repository is also signed: pass its key with --repo-key.');
  return {
    ...(trusted && { keys: { trusted: [trusted], ...(identity && { identity: app.absolute(identity) }) } }),
    url: options.required('fromRepository'),
    mode: 'best-effort',
    ...(endpoint !== undefined && { endpoint, pathStyle: true }),
    ...omitUndefined({ region: options.text('repoRegion') }),
  };
}

/** A Restate cluster that a restore has replaced is listed only if it is `wanted`. */
async function listClusters(app: Cli, repository: Repository, wanted?: string): Promise<StoredCluster[]> {
  const native = (await clustersIn(repository)).map(async (id): Promise<StoredCluster> => {
    const whole = await loadConfig({ repository, clusterId: id });
    const saved = whole && { ...whole, text: extractCluster(whole.text, { id }) };
    // An invalid configuration of one cluster must not prevent the recovery of another.
    const config =
      saved && (await ignoreDrError(() => parseConfigText(saved.text, 'the saved configuration')));
    return { driver: 'native', id, ...omitUndefined({ saved, name: config?.cluster.name }) };
  });
  const backups = new SetBackups({ repository, clock: app.clock, writtenBy: `vlog-dr ${app.version}` });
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

function choose(
  { url }: Repository,
  all: readonly StoredCluster[],
  wanted: Readonly<Record<'driver' | 'id' | 'name', string | undefined>>,
): StoredCluster {
  const matching = all.filter((cluster) =>
    (['driver', 'id', 'name'] as const).every((key) => (wanted[key] ?? cluster[key]) === cluster[key]),
  );
  const [only, ...others] = matching;
  if (only !== undefined && others.length === 0) return only;
  throw usageError(
    only === undefined
      ? `No cluster in ${url} matches --driver, --new, --name and --cluster-id. ` +
          `It holds ${all.map(describe).join('; ')}.`
      : `${url} holds several clusters: ${matching.map(describe).join('; ')}. Select one with --cluster-id.`,
  );
}

function describe({ driver, id, name = 'unknown name', saved }: StoredCluster): string {
  return `${id} (${name}, ${driver}${saved ? `, configuration of ${momentText(saved.savedAt)}` : ''})`;
}
