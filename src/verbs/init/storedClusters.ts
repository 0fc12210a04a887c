import type { Files } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { RepositoryConfig } from '../../config/config.ts';
import { omitUndefined } from '../../core/compare.ts';
import { usageError } from '../../core/errors.ts';
import { momentText } from '../../core/text.ts';
import { readPrivateKey } from '../../engines/signing.ts';
import { type Driver, listClusters, type StoredCluster } from '../../engines/storedClusters.ts';
import type { Repository } from '../../repository/repository.ts';
import { SetBackups } from '../../repository/restate/registerSets.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import type { App } from '../app.ts';

export interface Found {
  readonly repository: Repository;
  /** The settings with which the repository was opened. */
  readonly access: RepositoryConfig;
  readonly cluster: StoredCluster;
}

/** Opens the repository of `--from-repository`, and selects the cluster to recover. */
export async function findStoredCluster(
  app: App,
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
    const backups = new SetBackups({ repository, clock: app.clock, writtenBy: `vlog-dr ${app.version}` });
    const all = await listClusters(backups, id);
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
