import type { z } from 'zod';
import type { Command } from '../../cli/app.ts';
import { loadConfig } from '../../cli/configFile.ts';
import type { ValueName } from '../../cli/declarations.ts';
import type { Options } from '../../cli/options.ts';
import { clusterIdSchema, locationSchema, serverIdSchema } from '../../core/codec/common.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT, type ExitCode } from '../../core/errorCatalogue.ts';
import { refusal, usageError } from '../../core/errors.ts';
import { listed } from '../../core/text.ts';
import type { RunningServer, ServingLaunch } from '../../engines/clusters/drivers.ts';
import type { App } from '../shared/app.ts';

export const serveLogServerCommand: Command<App, 'serve logserver'> = async (app, _, options) => {
  // A store that was formatted with an invalid value could never be opened.
  const check = (name: ValueName<'serve logserver'>, takes: string, schema: z.ZodType) =>
    options.parsed(name, takes, (text) => schema.safeParse(text).data);
  check('serverId', 'letters, digits, dots, dashes and underscores', serverIdSchema);
  check('clusterId', 'a UUID', clusterIdSchema);
  check('location', 'region/zone/rack, without spaces', locationSchema);
  const store = { dataDir: options.required('dataDir'), ...(await identifyServer(app, options)) };
  if (options.flag('formatOnly')) {
    const { storeId, isNew } = await app.formatStore(store);
    const { dataDir, serverId } = store;
    app.out.result({ kind: 'LogServer', serverId, storeId, formatted: isNew }, () =>
      isNew
        ? `Formatted store ${storeId} of ${serverId} in ${dataDir}. Start the server, and then admit it.`
        : `${dataDir} already has store ${storeId} of ${serverId}. Its data was kept.`,
    );
    return EXIT.done;
  }
  const server = await app.serveLogServer({
    ...store,
    format: options.flag('format'),
    ...omitUndefined({ peersFile: options.text('peers') }),
    ...toServing(options),
  });
  return await untilStopped(app, 'LogServer', server);
};

/** Without `--cluster-id`, the server looks itself up in the configuration of its peers. */
async function identifyServer(app: App, options: Options<'serve logserver'>) {
  const serverId = options.required('serverId');
  const [location, peers] = [options.text('location'), options.text('peers')];
  if (peers === undefined || options.has('clusterId'))
    return { serverId, clusterId: options.required('clusterId'), location: location ?? 'local/z1/r1' };
  const { cluster, logServers } = await loadConfig({ config: app.absolute(peers) }, {}, app.absolute('.'));
  const own = logServers.find(({ id }) => id === serverId);
  if (own !== undefined) return { serverId, clusterId: cluster.id, location: location ?? own.location };
  throw refusal('E_UNKNOWN_SERVER', {
    message: `${serverId} is not in ${peers}, which lists ${listed(logServers.map(({ id }) => id))}.`,
    hint: 'Add the server to that file, or correct --server-id (SERVER_ID in /etc/vlog-dr/server.env).',
  });
}

export const serveMetaStoreCommand: Command<App, 'serve metastore'> = async (app, _, options) => {
  const server = await app.serveMetaStore({
    dir: options.required('dir'),
    ...omitUndefined({ clusterId: options.text('clusterId') }),
    ...toServing(options),
  });
  return await untilStopped(app, 'MetaStore', server);
};

function toServing(options: Options<'serve logserver' | 'serve metastore'>): ServingLaunch {
  const socket = options.text('socket');
  const tokensFile = options.text('tokens');
  if (socket !== undefined && (options.text('host') ?? options.text('port')) !== undefined)
    throw usageError('--socket cannot be combined with --host or --port.');
  return {
    host: options.text('host') ?? '127.0.0.1',
    port: options.count('port') ?? 0,
    ...omitUndefined({ socket, tokensFile }),
    ...readTls(options),
  };
}

/** `--tls-cert` and `--tls-key`: both or neither. */
function readTls(options: Options<'serve logserver' | 'serve metastore'>): Pick<ServingLaunch, 'tls'> {
  const certFile = options.text('tlsCert');
  const keyFile = options.text('tlsKey');
  const clientCaFile = options.text('clientCa');
  if (certFile === undefined && keyFile === undefined && clientCaFile === undefined) return {};
  if (certFile === undefined || keyFile === undefined)
    throw usageError('--tls-cert and --tls-key must be used together, and --client-ca needs both.');
  return { tls: { certFile, keyFile, ...(clientCaFile === undefined ? {} : { clientCaFile }) } };
}

/** Prints the server's address, waits for the first interrupt, and shuts the server down cleanly. */
async function untilStopped(app: App, kind: string, server: RunningServer): Promise<ExitCode> {
  const info = Object.entries(server.info).map(([name, value]) => `${name} ${value}`);
  app.out.line(
    { kind, url: server.url, ...server.info },
    [`${kind} listens on ${server.url}`, ...info].join(', '),
  );
  if (!app.signal.aborted)
    await new Promise((resolve) => app.signal.addEventListener('abort', resolve, { once: true }));
  await server.stop();
  return EXIT.done;
}
