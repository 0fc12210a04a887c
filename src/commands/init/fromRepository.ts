import { type Cli, type Files, optionOrAnswer } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { AnyConfig, RepositoryConfig } from '../../config/config.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { type ConfigEdit, editConfig } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { nextCommand, shellText } from '../../core/commandLine.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError, usageError } from '../../core/errors.ts';
import { clusterId } from '../../core/ids.ts';
import { listOf, momentText } from '../../core/text.ts';
import { type Driver, listClusters, type StoredCluster } from '../../engines/clusters/storedClusters.ts';
import { readPrivateKey } from '../../engines/common/signing.ts';
import { warnOfStaleKey } from '../../engines/native/restore/doubts.ts';
import type { Repository } from '../../repository/repository.ts';
import { findLineage } from '../../repository/restate/lineage.ts';
import { SetBackups } from '../../repository/restate/registerSets.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import type { App } from '../shared/app.ts';
import { selectHistory } from '../shared/selectHistory.ts';
import { refuseUnusedFlags } from './flags.ts';
import { listOverrides } from './overrides.ts';
import { listNodes } from './restate.ts';
import { reviewRecovered } from './review.ts';
import { completeConfig, outputFile, refuseExistingFile } from './write.ts';

/**
 * `init --from-repository`: recovers the configuration that was saved with the backups, and applies the flags
 * to it.
 */
export async function initFromRepository(
  app: App,
  options: Options<'init'>,
  driver: Driver | undefined,
): Promise<ExitCode> {
  const file = outputFile(app, options);
  const found = await findStoredCluster(app, options, driver);
  const { cluster: stored } = found;
  refuseUnusedFlags(options, `recover ${stored.driver}`);
  const saved = stored.saved?.text ?? (await draftFromBackup(app, options, found));
  const edits = listOf<ConfigEdit>(
    // A restore saves the configuration before it has written the new fingerprint into it.
    stored.driver === 'restate' && [['cluster', 'fingerprint'], stored.id],
    ...(await listOverrides(app, options, parseConfigText(saved, file), found.access)),
  );
  const { text, config } = completeConfig(app, options, editConfig(saved, edits));
  await refuseExistingFile(app, file);
  await reviewRecovered(app, options, { text, config }, found.repository);
  await app.writeNewText(file, text);
  const result =
    config.driver === 'native'
      ? { cluster: config.cluster, logServers: config.logServers }
      : { cluster: { id: stored.id, name: config.cluster.name }, logServers: listNodes(stored.nodes) };
  const isTypedConfig = options.text('config') !== undefined && options.text('out') === undefined;
  const next = nextCommand('guide', ...(isTypedConfig ? [] : ['--config', file]));
  app.out.result({ file, ...result }, () => describeResult(config, found, options.flag('new')), next);
  return EXIT.done;
}

function describeResult(config: AnyConfig, { cluster: { saved } }: Found, isNew: boolean): string {
  const { file, cluster } = config;
  return listOf(
    saved === undefined
      ? `${file} describes cluster ${cluster.name}. ` +
          'The repository has no saved configuration, so the nodes were taken from the newest backup.'
      : `${file} is the configuration of cluster ${cluster.name} as of ${momentText(saved.savedAt)}.`,
    isNew &&
      config.driver === 'native' &&
      `It has the new cluster id ${config.cluster.id}. ` +
        'Start the MetaStore and the LogServers on empty directories with this id.',
    config.driver === 'restate' &&
      config.partitionSnapshots === undefined &&
      'It has no `partitionSnapshots`. ' +
        'If the nodes have a snapshot destination, a restore needs that setting.',
  ).join('\n');
}

/** Earlier releases saved no configuration for Restate, but the backed-up registers name the nodes. */
async function draftFromBackup(
  app: Cli,
  options: Options<'init'>,
  { cluster, access }: Found,
): Promise<string> {
  if (cluster.nodes === undefined)
    throw new DrError('E_CONFIG', {
      message: `${access.url} holds no readable configuration for cluster ${cluster.id}. No file was written.`,
      hint:
        'For a signed repository, pass its key (`--repo-key`); for an encrypted one, also pass the ' +
        'identity (`--repo-identity`). If the configuration is damaged or was never saved, describe the ' +
        'servers with `--address` or `--new`, and pass `--repository` instead of `--from-repository`.',
    });
  const { clusterName, fingerprint, nodes: all } = cluster.nodes;
  const nodes = all.map(({ name, address }) => ({ name, address: address.replace(/\/+$/, '') }));
  const message = 'No node stored the metadata. Address of the etcd of the new nodes (http://HOST:2379):';
  const isBuiltIn = all.some(({ roles }) => roles.includes('metadata-server'));
  return draftRestateConfig({
    name: clusterName,
    fingerprint,
    addresses: nodes.map(({ address }) => address),
    nodes,
    metaStore:
      isBuiltIn || options.texts('etcd').length > 0
        ? { kind: 'builtin' }
        : { kind: 'etcd', endpoints: [await optionOrAnswer(app, options, { name: 'etcd', message })] },
    repository: access.url,
  });
}

interface Found {
  readonly repository: Repository;
  /** The settings with which the repository was opened. */
  readonly access: RepositoryConfig;
  readonly cluster: StoredCluster;
}

/** Opens the repository of `--from-repository`, and selects the cluster to recover. */
async function findStoredCluster(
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
    const repository = keyless(await app.openRepository({ ...config, isReadOnly: true }));
    const backups = new SetBackups({ repository, clock: app.clock, writtenBy: `vlog-dr ${app.version}` });
    const name = options.text('name');
    const all = await listClusters(backups, id, name);
    if (all.length === 0) continue;
    const cluster = await choose(app, repository, all, { driver, id, name });
    const current =
      cluster.driver === 'restate'
        ? (await findLineage(backups, BigInt(cluster.id))).current
        : cluster.replacement;
    if (current !== undefined && String(current) !== cluster.id)
      app.reporter.warn(
        `Cluster ${current} has replaced cluster ${cluster.id}, so a restore uses or offers its backups. ` +
          `To recover its configuration instead, pass --cluster-id ${shellText([String(current)])}.`,
      );
    if (cluster.driver === 'native')
      await warnOfStaleKey(
        { repository, clusterId: clusterId(current === undefined ? cluster.id : String(current)) },
        app.reporter,
      );
    return { repository, access, cluster };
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

async function choose(
  { prompter }: Cli,
  { url }: Repository,
  all: readonly StoredCluster[],
  wanted: Readonly<Record<'driver' | 'id' | 'name', string | undefined>>,
): Promise<StoredCluster> {
  const matching = all.filter((cluster) =>
    (['driver', 'id', 'name'] as const).every((key) => (wanted[key] ?? cluster[key]) === cluster[key]),
  );
  const [only, ...others] = matching;
  if (only !== undefined && others.length === 0) return only;
  const list = (clusters: readonly StoredCluster[]): string =>
    clusters.map((cluster) => `\n  --cluster-id ${shellText([cluster.id])}: ${describe(cluster)}`).join('');
  if (only === undefined)
    throw new DrError('E_USAGE', {
      message: `No cluster in ${url} matches --driver, --new, --name and --cluster-id. Nothing was done. It holds:${list(all)}`,
    });
  if (!prompter.interactive)
    throw new DrError('E_USAGE', {
      message: `${url} holds several clusters. Nothing was done.${list(matching)}`,
      hint: 'Repeat the command with the --cluster-id option of the cluster that your applications were using.',
    });
  const choices = matching.map((cluster) => ({
    clusterId: cluster.id,
    name: cluster.name ?? cluster.id,
    description: describe(cluster),
  }));
  const chosen = await selectHistory(prompter, choices, '--cluster-id');
  return matching.find(({ id }) => id === chosen) ?? only;
}

function describe({ driver, name = 'unknown name', saved, description }: StoredCluster): string {
  return description ?? `${name}, ${driver}${saved ? `, configuration of ${momentText(saved.savedAt)}` : ''}`;
}
