import type { Cli, Command, RunningServer, Servers, ServingLaunch } from '../../cli/app.ts';
import { type Options, usageError } from '../../cli/options.ts';
import { clusterIdSchema, locationSchema, serverIdSchema } from '../../core/codec/common.ts';
import { omitUndefined } from '../../core/compare.ts';
import { EXIT } from '../../core/errorCatalogue.ts';

export const serveLogServerCommand: Command<Cli & Servers, 'serve logserver'> = async (app, _, options) => {
  const peersFile = options.text('peers');
  // A store that was formatted with an invalid value could never be opened.
  options.parsed(
    'serverId',
    'letters, digits, dots, dashes and underscores',
    (text) => serverIdSchema.safeParse(text).data,
  );
  options.parsed('clusterId', 'a UUID', (text) => clusterIdSchema.safeParse(text).data);
  options.parsed(
    'location',
    'region/zone/rack, without spaces',
    (text) => locationSchema.safeParse(text).data,
  );
  const server = await app.serveLogServer({
    dataDir: options.required('dataDir'),
    serverId: options.required('serverId'),
    clusterId: options.required('clusterId'),
    location: options.text('location') ?? 'local/z1/r1',
    format: options.flag('format'),
    ...(peersFile === undefined ? {} : { peersFile }),
    ...toServing(options),
  });
  await untilStopped(app, 'LogServer', server);
  return EXIT.done;
};

export const serveMetaStoreCommand: Command<Cli & Servers, 'serve metastore'> = async (app, _, options) => {
  const clusterId = options.text('clusterId');
  const server = await app.serveMetaStore({
    dir: options.required('dir'),
    ...(clusterId === undefined ? {} : { clusterId }),
    ...toServing(options),
  });
  await untilStopped(app, 'MetaStore', server);
  return EXIT.done;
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
async function untilStopped(app: Cli & Servers, kind: string, server: RunningServer): Promise<void> {
  const info = Object.entries(server.info).map(([name, value]) => `${name} ${value}`);
  app.out.line(
    { kind, url: server.url, ...server.info },
    [`${kind} listens on ${server.url}`, ...info].join(', '),
  );
  await new Promise<void>((resolve) => {
    if (app.signal.aborted) resolve();
    app.signal.addEventListener('abort', () => resolve(), { once: true });
  });
  await server.stop();
}
