import { type Cli, optionOrAnswer } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { AnyConfig } from '../../config/config.ts';
import { listNativeAddresses, listRestateAddresses } from '../../config/describe.ts';
import { draftRestateConfig } from '../../config/draft.ts';
import { type ConfigEdit, editConfig } from '../../config/edits.ts';
import { parseConfigText } from '../../config/parse.ts';
import { nextCommand } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { DrError } from '../../core/errors.ts';
import { listOf, momentText } from '../../core/text.ts';
import type { Driver } from '../../engines/storedClusters.ts';
import type { Repository } from '../../repository/repository.ts';
import type { App } from '../app.ts';
import { reportUnusedFlags } from './flags.ts';
import { listOverrides } from './overrides.ts';
import { listNodes } from './restate.ts';
import { type Found, findStoredCluster } from './storedClusters.ts';
import { completeConfig, outputFile } from './write.ts';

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
  reportUnusedFlags(app, options, `recover ${stored.driver}`);
  const saved = stored.saved?.text ?? (await draftFromBackup(app, options, found));
  const edits = listOf<ConfigEdit>(
    // A restore saves the configuration before it has written the new fingerprint into it.
    stored.driver === 'restate' && [['cluster', 'fingerprint'], stored.id],
    ...(await listOverrides(app, options, parseConfigText(saved, file), found.access)),
  );
  const { text, config } = completeConfig(app, options, editConfig(saved, edits));
  await confirmContents(app, config, found.repository);
  await app.writeNewText(file, text);
  const result =
    config.driver === 'native'
      ? { cluster: config.cluster, logServers: config.logServers }
      : { cluster: { id: stored.id, name: config.cluster.name }, logServers: listNodes(stored.nodes) };
  const next = nextCommand('guide', ...(options.text('config') === undefined ? ['--config', file] : []));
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
        'identity (`--repo-identity`). Otherwise describe the servers with `--address` or `--new`, ' +
        'and pass `--repository` instead of `--from-repository`.',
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

/**
 * Asks the operator to confirm the addresses and commands, because later commands send credentials to those
 * addresses and run those commands. Anyone with write access to an unsigned repository could have chosen
 * them.
 */
async function confirmContents(app: Cli, config: AnyConfig, { url, signed }: Repository): Promise<void> {
  const lines = listOf(
    ...(config.driver === 'native' ? listNativeAddresses(config) : listRestateAddresses(config)),
    config.repository?.endpoint && `repository endpoint ${config.repository.endpoint}`,
  );
  const unsigned = signed
    ? ''
    : ' The repository is unsigned, so anyone with write access could have written them.';
  const message = `These addresses come from ${url}.${unsigned}\n  ${lines.join('\n  ')}`;
  if (app.flags.yes) return app.reporter.text(message);
  const question = `${message}\nDo these addresses belong to the cluster?`;
  if (await app.prompter.confirm({ message: question, flag: '--yes' })) return;
  throw new DrError('E_CONSENT_MISSING', {
    message: 'The addresses were not confirmed. No file was written, and nothing was sent to them.',
    hint: 'Use `vlog-dr init --address URL` to query a server that you know.',
  });
}
