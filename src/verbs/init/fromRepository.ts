import type { Cli, Endpoints, Files } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { momentText } from '../../cli/text.ts';
import { shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { type ClusterId, clusterId } from '../../core/ids.ts';
import type { Config, RepositoryConfig } from '../../engines/config/config.ts';
import { nativeOnly, parseConfigText } from '../../engines/config/parse.ts';
import { readPrivateKey } from '../../engines/signing.ts';
import type { Repository } from '../../repository/Repository.ts';
import { keyless } from '../../repository/signed/keyless.ts';
import { clustersIn, loadConfig } from '../../repository/snapshots/identity.ts';

/** `init --from-repository`: recovers the configuration that `backup` saved with the snapshots. */
export async function initFromRepository(app: Cli & Files & Endpoints, options: Options): Promise<ExitCode> {
  const file = app.absolute(options.text('out') ?? 'vlog-dr.yaml');
  const repository = await openForRecovery(app, await resolveRepository(app, options));
  const id = await chooseCluster(repository, options.text('clusterId'));
  const saved = await loadConfig({ repository, clusterId: id });
  if (saved === undefined)
    throw new DrError('E_CONFIG', {
      message: `${repository.url} holds no configuration for cluster ${id}. No file was written.`,
      hint: 'Use `vlog-dr init --address URL` to query a LogServer instead. For a signed repository, pass its key (`--repo-key`); for an encrypted one, also pass the identity (`--repo-identity`).',
    });
  const config = nativeOnly(parseConfigText(saved.text, file));
  const { cluster, logServers } = config;
  await confirmAddresses(app, config, repository);
  await app.writeNewText(file, saved.text);
  app.out.result({ file, cluster, logServers }, () => {
    return `${file} is the configuration of cluster ${cluster.name} as of ${momentText(saved.savedAt)}.\nNext: \`vlog-dr doctor --config ${shellText([file])}\``;
  });
  return EXIT.done;
}

/**
 * Asks the operator to confirm the addresses, because the next command sends its token to them. Anyone with write
 * access to an unsigned repository could have chosen them.
 */
async function confirmAddresses(
  app: Cli & Files & Endpoints,
  { logServers, metaStore, zookeeper }: Config,
  { url, signed }: Repository,
): Promise<void> {
  const addresses = [
    ...[...logServers, ...(zookeeper ? [zookeeper] : [])].map((server) => `${server.id} ${server.url}`),
    `MetaStore ${describeLocation(metaStore)}`,
  ];
  const unsigned = signed
    ? ''
    : ' The repository is unsigned, so anyone with write access could have written them.';
  const message = `These addresses come from ${url}.${unsigned}\n  ${addresses.join('\n  ')}`;
  if (app.flags.yes) return app.reporter.text(message);
  if (
    await app.prompter.confirm({
      message: `${message}\nDo these addresses belong to the cluster?`,
      flag: '--yes',
    })
  )
    return;
  throw new DrError('E_CONSENT_MISSING', {
    message: 'The addresses were not confirmed. No file was written, and nothing was sent to them.',
    hint: 'Use `vlog-dr init --address URL` to query a LogServer that you know.',
  });
}

function describeLocation(metaStore: Config['metaStore']): string {
  if (metaStore.kind === 'etcd') return metaStore.endpoints.join(', ');
  return metaStore.kind === 'file' ? metaStore.dir : metaStore.url;
}

async function resolveRepository(app: Cli & Files & Endpoints, options: Options): Promise<RepositoryConfig> {
  const endpoint = options.text('repoEndpoint');
  const region = options.text('repoRegion');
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
    ...(endpoint === undefined ? {} : { endpoint, pathStyle: true }),
    ...(region === undefined ? {} : { region }),
  };
}

/**
 * The lost configuration may have had `retention`. If the repository looks empty, this therefore also reads the object
 * versions that delete markers hide.
 */
async function openForRecovery(app: Endpoints, config: RepositoryConfig): Promise<Repository> {
  const repository = keyless(await app.openRepository(config));
  if ((await clustersIn(repository)).length > 0) return repository;
  return keyless(await app.openRepository({ ...config, retention: { mode: 'governance', days: 36_500 } }));
}

async function chooseCluster(repository: Repository, named: string | undefined): Promise<ClusterId> {
  if (named !== undefined) return clusterId(named);
  const [only, ...others] = await clustersIn(repository);
  if (only !== undefined && others.length === 0) return only;
  throw usageError(
    only === undefined
      ? `${repository.url} holds no backup of any cluster.`
      : `${repository.url} holds several clusters (${[only, ...others].join(', ')}): select one with --cluster-id.`,
  );
}
