import { type Files, optionOrAnswer } from '../../cli/app.ts';
import type { Options } from '../../cli/options.ts';
import { type DraftCredentials, type DraftServer, draftConfig } from '../../config/draft.ts';
import { METASTORE_FORMS, parseMetaStore } from '../../config/normalize.ts';
import { describeValue } from '../../config/problems.ts';
import { nextCommand, shellText } from '../../core/commandLine.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { usageError } from '../../core/errors.ts';
import { plural } from '../../core/text.ts';
import { findServersInDescriptors, UNKNOWN_LOCATION } from '../../engines/native/observe/inventories.ts';
import type { App } from '../shared/app.ts';
import { parseByServer } from './flags.ts';
import { pathInConfig, writeConfig } from './write.ts';

/** The default of `serve logserver --location`. */
const DEFAULT_LOCATION = 'local/z1/r1';

/** `init --new`: describes a cluster whose servers have not been started yet, under a new cluster id. */
export async function initNew(app: App, options: Options<'init'>): Promise<ExitCode> {
  const urls = parseByServer(options, 'server', 'URL');
  const locations = parseByServer(options, 'location', 'REGION/ZONE/RACK');
  if (urls.size === 0) throw usageError('--new needs --server ID=URL for each LogServer.');
  for (const id of locations.keys())
    if (!urls.has(id)) throw usageError(`--location names ${id}, but no --server does.`);
  const logServers = [...urls].map(([id, url]) => ({
    id,
    url,
    location: locations.get(id) ?? DEFAULT_LOCATION,
  }));
  const written = await describeCluster(app, options, app.random.uuid(), logServers);
  const { file, cluster } = written;
  const next =
    'start the MetaStore and the LogServers with this id, and admit each LogServer. ' +
    'See docs/native/setup.md.';
  app.out.result(
    written,
    () => `${file} describes the new cluster ${cluster.name}. Its id is ${cluster.id}.`,
    next,
  );
  return EXIT.done;
}

/** `init --address`: asks one LogServer for the cluster's id and members. */
export async function initFromServer(app: App, options: Options<'init'>): Promise<ExitCode> {
  const urls = parseByServer(options, 'server', 'URL');
  const message = 'Address of any LogServer (http://HOST:PORT):';
  const address = await optionOrAnswer(app, options, { name: 'address', message });
  const server = await app.openLogServer(address);
  const status = await server.status();
  const locations = await findServersInDescriptors(server);
  // A server that has never held a loglet is in no descriptor, but the proofs need it in the configuration.
  for (const id of urls.keys()) if (!locations.has(id)) locations.set(id, UNKNOWN_LOCATION);
  locations.delete(status.serverId);

  const logServers: DraftServer[] = [
    { id: status.serverId, url: urls.get(status.serverId) ?? address, location: status.location },
  ];
  for (const [id, location] of locations) {
    const url =
      urls.get(id) ??
      (await app.prompter.text({
        message: `Address of LogServer ${id}:`,
        flag: `--server ${shellText([id])}=URL`,
      }));
    logServers.push({ id, url, location });
  }
  logServers.sort((a, b) => (a.id < b.id ? -1 : 1));
  const written = await describeCluster(app, options, status.clusterId, logServers);
  const { file, cluster } = written;
  const text = `${file} describes cluster ${cluster.name} with ${plural(logServers.length, 'LogServer')}.`;
  app.out.result(written, () => text, nextCommand('doctor', '--config', file));
  return EXIT.done;
}

/**
 * Asks for the MetaStore and the name if no flag gives them, and writes the file only if it is a valid
 * configuration.
 */
async function describeCluster(
  app: App,
  options: Options<'init'>,
  id: string,
  logServers: readonly DraftServer[],
) {
  const message = `MetaStore (${METASTORE_FORMS}):`;
  const metaStore = readMetaStore(await optionOrAnswer(app, options, { name: 'metastore', message }));
  const name =
    options.text('name') ?? (await app.prompter.text({ message: 'Name of the cluster:', flag: '--name' }));
  const cluster = { name, id };
  const text = draftConfig({
    cluster,
    metaStore,
    logServers,
    repository: options.text('repository'),
    credentials: listCredentials(app, options),
  });
  return { ...(await writeConfig(app, options, text)), cluster, logServers };
}

export function readMetaStore(address: string): NonNullable<ReturnType<typeof parseMetaStore>> {
  const metaStore = parseMetaStore(address);
  if (metaStore !== undefined) return metaStore;
  throw usageError(
    `${describeValue(address)} is not a valid MetaStore address. Use ${METASTORE_FORMS}. ` +
      'No file was written.',
  );
}

export function listCredentials(app: Files, options: Options<'init'>): DraftCredentials {
  return Object.fromEntries(
    (['tokenFile', 'caFile'] as const).flatMap((name) =>
      options.texts(name).map((given) => [name, pathInConfig(app, options, given)]),
    ),
  );
}
