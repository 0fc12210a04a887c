import type { Files } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import type { AnyConfig, Config, RepositoryConfig, RestateConfig } from '../../config/config.ts';
import { draftMetaStore } from '../../config/draft.ts';
import type { ConfigEdit } from '../../config/edits.ts';
import { sameAddress } from '../../core/restate/rebuild/setEvidence.ts';
import { listOf } from '../../core/text.ts';
import type { App } from '../shared/app.ts';
import { parseByServer } from './flags.ts';
import { listCredentials, readMetaStore } from './native.ts';
import { parseAddress, parseRoutes, readTlsFiles } from './restate.ts';
import { outputFile, pathInConfig } from './write.ts';

/**
 * Lists the changes that make a saved configuration work on this machine. `access` is how it reached the
 * repository.
 */
export async function listOverrides(
  app: App,
  options: Options<'init'>,
  saved: AnyConfig,
  access: RepositoryConfig,
): Promise<ConfigEdit[]> {
  return [
    ...overrideLocation(saved, access),
    ...(await overrideKeys(app, options, saved, access)),
    ...(saved.driver === 'native'
      ? overrideNative(app, options, saved)
      : overrideRestate(app, options, saved)),
  ];
}

function overrideLocation(saved: AnyConfig, { url, endpoint }: RepositoryConfig): ConfigEdit[] {
  const { repository: before } = saved;
  const snapshots = saved.driver === 'restate' ? saved.partitionSnapshots : undefined;
  // The saved store and its encryption key belong to the saved URL, not to a copy of the repository.
  const isCopy = before !== undefined && before.url.replace(/\/+$/, '') !== url.replace(/\/+$/, '');
  const outdated = isCopy ? ['endpoint', 'region', 'pathStyle', 'caFile', 'encryption', 'retention'] : [];
  const sharesStore = !isCopy && snapshots?.endpoint !== undefined && snapshots.endpoint === before?.endpoint;
  return listOf<ConfigEdit>(
    (before === undefined || isCopy) && [['repository', 'url'], url],
    ...outdated.map((key): ConfigEdit => [['repository', key], undefined]),
    sharesStore && endpoint !== undefined && [['partitionSnapshots', 'endpoint'], endpoint],
  );
}

async function overrideKeys(
  app: App,
  options: Options<'init'>,
  { repository }: AnyConfig,
  { keys }: RepositoryConfig,
): Promise<ConfigEdit[]> {
  if (keys === undefined) return [];
  const before = repository?.keys;
  const directory = outputFile(app, options).replace(/[^/]*$/, '');
  const resolve = (path: string): string => app.absolute(/^[/~$]/.test(path) ? path : `${directory}${path}`);
  const replace = (name: 'file' | 'identity', given: string | undefined): ConfigEdit | false =>
    given !== undefined &&
    app.absolute(given) !== resolve(before?.[name] ?? '') && [
      ['repository', 'keys', name],
      pathInConfig(app, options, given),
    ];
  const keyFile = options.texts('repoKey').find((key) => !key.startsWith('ed25519:'));
  const isKeyLost =
    keyFile === undefined &&
    before?.file !== undefined &&
    !/^~|\$\{/.test(before.file) &&
    !(await app.exists(resolve(before.file)));
  if (isKeyLost)
    app.reporter.warn(
      `The private key ${before?.file} is not on this machine, so the configuration can only read ` +
        'the repository. A restore also writes to it: set `repository.keys.file` first.',
    );
  return listOf<ConfigEdit>(
    [['repository', 'keys', 'trusted'], [...new Set([...(before?.trusted ?? []), ...keys.trusted])]],
    replace('file', keyFile),
    isKeyLost && [['repository', 'keys', 'file'], undefined],
    replace('identity', options.text('repoIdentity')),
  );
}

function overrideNative(app: App, options: Options<'init'>, { logServers }: Config): ConfigEdit[] {
  const ofServers = (name: 'server' | 'location', form: string, key: string): ConfigEdit[] =>
    [...parseByServer(options, name, form)].flatMap(([id, value]) => {
      const index = logServers.findIndex((server) => server.id === id);
      if (index >= 0) return [[['logServers', index, key], value] as const];
      app.reporter.warn(`--${name} ${id} has no effect, because the saved configuration has no such server.`);
      return [];
    });
  return [
    ...(options.flag('new') ? [[['cluster', 'id'], app.random.uuid()] as const] : []),
    ...ofServers('server', 'URL', 'url'),
    ...ofServers('location', 'REGION/ZONE/RACK', 'location'),
    ...options
      .texts('metastore')
      .map((text): ConfigEdit => [['metaStore'], draftMetaStore(readMetaStore(text))]),
    ...Object.entries(listCredentials(app, options)).map(([name, path]): ConfigEdit => [[name], path]),
  ];
}

function overrideRestate(
  app: Files,
  options: Options<'init'>,
  { nodes, metaStore }: RestateConfig,
): ConfigEdit[] {
  const addresses = options.has('address')
    ? options.list('address').map((text) => parseAddress(text, '--address'))
    : undefined;
  const remaining = nodes.filter((node) => addresses?.some((address) => sameAddress(address, node.address)));
  const etcd = options.list('etcd');
  // A recovery of the new etcd must not stop the members of the old one.
  const isOtherEtcd =
    etcd.length > 0 &&
    metaStore.kind === 'etcd' &&
    !etcd.some((url) => metaStore.endpoints.some((endpoint) => sameAddress(url, endpoint)));
  return listOf<ConfigEdit>(
    isOtherEtcd && [['metaStore', 'members'], undefined],
    addresses && [['addresses'], addresses],
    addresses && remaining.length < nodes.length && [['nodes'], remaining.length > 0 ? remaining : undefined],
    etcd.length > 0 &&
      (metaStore.kind === 'etcd'
        ? [['metaStore', 'endpoints'], etcd]
        : [['metaStore'], { kind: 'etcd', endpoints: etcd }]),
    ...Object.entries(parseRoutes(options)).map(([from, to]): ConfigEdit => [['dial', from], to]),
    ...Object.entries(readTlsFiles(app, options)).map(([name, path]): ConfigEdit => [[name], path]),
  );
}
