import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { unlink } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { request } from 'undici';
import type { App } from './commands/shared/app.ts';
import type { CredentialFiles } from './config/config.ts';
import { causeOf, DrError } from './core/errors.ts';
import { clusterId, serverId } from './core/ids.ts';
import type { Room } from './core/native/logletState.ts';
import type {
  LogServerLaunch,
  MetaStoreLaunch,
  RunningServer,
  ServingLaunch,
  StoreIdentity,
} from './engines/clusters/drivers.ts';
import { credentialsNow } from './engines/common/credentials.ts';
import type { LogServer } from './log/logServer.ts';
import { parseAccess } from './log/serving/access.ts';
import type { ServerTls, Serving } from './log/serving/httpServer.ts';
import { Peers } from './peers.ts';
import { makeDirectory } from './system/durableFile.ts';
import { createFile, filesNow, orDiskError, roomAt } from './system/files.ts';
import { readSecretFile } from './system/input.ts';
import { systemClock, systemRandom } from './system/machine.ts';
import type { Metric, Reporter } from './system/ports.ts';
import { withOutsideDispatcher } from './system/proxyDispatcher.ts';

interface ServerOutput {
  readonly reporter: Reporter;
  /** Writes machine-readable lines without formatting them. */
  readonly log: (line: string) => void;
}

/**
 * `serve logserver`: serves a store over the network, with a sequencer for the loglets that are assigned to
 * it.
 */
export async function serveLogServer(
  launch: LogServerLaunch,
  context: ServerOutput & { readonly version: string },
): ReturnType<App['serveLogServer']> {
  const [{ startLogServer }, { ownership }] = await Promise.all([
    import('./log/server/server.ts'),
    import('./log/server/lmdb/open.ts'),
  ]);
  const serving = toServing(launch, context);
  const { peersFile } = launch;
  const peers = peersFile === undefined ? undefined : await Peers.from(peersFile, context.reporter.warn);
  const { dataDir, location, format } = launch;
  const server = await startLogServer({
    ...serving,
    dataDir,
    location,
    format,
    serverId: serverId(launch.serverId),
    clusterId: clusterId(launch.clusterId),
    connect: (id) => peers?.connect(id),
    reloadPeers: async () => await peers?.reload(),
    random: systemRandom(),
    owner: await ownership(),
    warn: context.reporter.warn,
    software: `vlog-dr ${context.version}`,
  });
  notifyReady(context.reporter);
  const { url, serverId: id, storeId } = server;
  return outlivingHangUps({ url, info: { serverId: id, storeId } }, async () => {
    await server.stop();
    await peers?.disconnect();
  });
}

/** Tells systemd that a unit of `Type=notify` has started. Node cannot write to its datagram socket. */
function notifyReady(reporter: Reporter): void {
  if (!process.env.NOTIFY_SOCKET) return;
  execFile('systemd-notify', ['--ready'], { timeout: 30_000 }, (error) => {
    if (error) reporter.warn(`Cannot tell systemd that the server has started: ${causeOf(error)}`);
  });
}

export async function formatStore(
  identity: StoreIdentity,
  { warn }: Reporter,
): ReturnType<App['formatStore']> {
  const { dataFile, openStore, ownership } = await import('./log/server/lmdb/open.ts');
  const isNew = !existsSync(dataFile(identity.dataDir));
  const store = await openStore({
    ...identity,
    serverId: serverId(identity.serverId),
    clusterId: clusterId(identity.clusterId),
    format: true,
    random: systemRandom(),
    owner: await ownership(),
    warn,
  });
  const { storeId } = store.server();
  await store.close();
  return { storeId, isNew };
}

/** `serve metastore`: serves a directory of registers over the network. */
export async function serveMetaStore(
  launch: MetaStoreLaunch,
  context: ServerOutput,
): ReturnType<App['serveMetaStore']> {
  const [{ openFileMetaStore }, { startMetaStoreServer }] = await Promise.all([
    import('./log/metastore/file.ts'),
    import('./log/metastore/server.ts'),
  ]);
  const id = launch.clusterId === undefined ? {} : { clusterId: clusterId(launch.clusterId) };
  const store = await openFileMetaStore({ dir: launch.dir, ...id });
  const server = await startMetaStoreServer({ ...toServing(launch, context), store });
  return outlivingHangUps({ url: server.url, info: { dir: launch.dir } }, async () => {
    await server.stop();
    await store.close();
  });
}

/**
 * Ignores SIGHUP. It conventionally asks a server to reload its files; ours reload them automatically and
 * must not exit.
 */
function outlivingHangUps(server: Omit<RunningServer, 'stop'>, stop: () => Promise<void>): RunningServer {
  const onHangUp = () => {};
  process.on('SIGHUP', onHangUp);
  return {
    ...server,
    stop: async () => {
      await stop();
      process.off('SIGHUP', onHangUp);
    },
  };
}

/** Certificates and tokens are reloaded whenever their files change. */
function toServing(
  { host, port, socket, tokensFile, tls }: ServingLaunch,
  { reporter, log }: ServerOutput,
): Serving {
  const report = (failure: unknown) =>
    reporter.warn(failure instanceof Error ? (failure.stack ?? failure.message) : String(failure));
  const access = tokensFile && filesNow([tokensFile], () => parseAccess(readSecret(tokensFile)), report);
  return {
    host,
    port,
    clock: systemClock,
    report,
    audit: log,
    ...(socket !== undefined && { socket }),
    ...(tls !== undefined && { tls: readTls(tls, report) }),
    ...(access && { access: { check: (...asked) => access().check(...asked) } }),
  };
}

function readTls(
  { certFile, keyFile, clientCaFile }: NonNullable<ServingLaunch['tls']>,
  report: (failure: unknown) => void,
): () => ServerTls {
  const read = () => {
    const ca = clientCaFile === undefined ? {} : { ca: readSecret(clientCaFile) };
    const tls = { cert: readSecret(certFile), key: readSecret(keyFile), ...ca };
    // Throws if only one of the certificate and the key has been replaced so far.
    createSecureContext(tls);
    return tls;
  };
  return filesNow([certFile, keyFile, ...(clientCaFile === undefined ? [] : [clientCaFile])], read, report);
}

function readSecret(file: string): string {
  try {
    return readSecretFile(file);
  } catch (cause) {
    throw new DrError('E_CONFIG', {
      message: `Cannot read ${file}: ${causeOf(cause)}`,
      hint: 'Check the path and its permissions.',
      context: { file },
      cause,
    });
  }
}

/**
 * Serves `GET /metrics` for Prometheus, and `GET /health` (200 if healthy, otherwise 503). Neither exposes
 * secrets.
 */
export const serveMetrics: App['serveMetrics'] = async ({ host, port, metrics, isHealthy }) => {
  const { Counter, Gauge, Registry } = await import('prom-client');
  const page = async (all: readonly Metric[]) => {
    // Each scrape gets a new registry, so that series that no longer exist disappear from the page.
    const registry = new Registry();
    for (const { name, help, type, samples } of all) {
      // A metric without samples would be printed as 0, and an unmeasured margin must not look like a margin
      // of zero.
      if (samples.length === 0) continue;
      const labelNames = [...new Set(samples.flatMap(({ labels }) => Object.keys(labels)))];
      const settings = { name, help, labelNames, registers: [registry] };
      const metric = type === 'gauge' ? new Gauge(settings) : new Counter(settings);
      for (const { labels, value } of samples)
        if (metric instanceof Gauge) metric.set(labels, value);
        else metric.inc(labels, value);
    }
    return { type: registry.contentType, text: await registry.metrics() };
  };
  const server = createServer(async (request, response) => {
    const path = request.url?.split('?')[0];
    if (path === '/metrics') {
      const { type, text } = await page(metrics());
      response.writeHead(200, { 'content-type': type }).end(text);
    } else if (path === '/health') {
      const ok = isHealthy();
      response.writeHead(ok ? 200 : 503, { 'content-type': 'application/json' }).end(JSON.stringify({ ok }));
    } else response.writeHead(404).end();
  });
  server.listen(port, host);
  await once(server, 'listening');
  const address = server.address() as AddressInfo;
  const stop = async () => {
    server.close();
    server.closeAllConnections();
  };
  const name = address.family === 'IPv6' ? `[${address.address}]` : address.address;
  return { url: `http://${name}:${address.port}/metrics`, info: {}, stop };
};

const TIMEOUT_MS = 10_000;

/**
 * Sends a heartbeat to a dead man's switch, or a message to a webhook. Throws if the request is not accepted.
 * Errors never include the URL, because it may hold a secret.
 */
export const ping: App['ping'] = async (url, told) => {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const signal = told === undefined ? timeout : AbortSignal.any([timeout, told.signal]);
  const headers = { 'content-type': 'application/json' };
  const asked = told && { method: 'POST' as const, headers, body: JSON.stringify(told.message) };
  try {
    await withOutsideDispatcher(url, async (dispatcher) => {
      const { statusCode, body } = await request(url, { ...asked, signal, dispatcher });
      await body.dump();
      if (statusCode >= 300) throw new Error(`it answered ${statusCode}`);
    });
  } catch (error) {
    if (timeout.aborted) throw new Error(`no answer within ${TIMEOUT_MS / 1_000} s`);
    // If a host name has several addresses, the error has one inner error for each, and an empty message.
    const { message, code } = error as NodeJS.ErrnoException;
    throw new Error(message || code);
  }
};

const REQUEST_TIMEOUT_MS = 5_000;

/** Connects to a LogServer by its address alone. The server reports its own id. */
export async function openLogServerAt(
  url: string,
  files: CredentialFiles,
  id = '(asked by address)',
): Promise<LogServer> {
  const { HttpLogServer } = await import('./log/http/httpLogServer.ts');
  const credentials = credentialsNow(files);
  const requestTimeoutMs = REQUEST_TIMEOUT_MS;
  return new HttpLogServer({ serverId: serverId(id), url, requestTimeoutMs, credentials });
}

const PROBE_BYTES = 4_096;

/** Checks that a directory is writable by creating and removing a file in it, and returns its free space. */
export async function proveWritable(directory: string): Promise<Room | undefined> {
  await orDiskError(directory, () => makeDirectory(directory));
  const probe = join(directory, `.probe-${process.pid}`);
  // An empty file can be created even on a full disk.
  await createFile(probe, Buffer.alloc(PROBE_BYTES));
  await orDiskError(probe, () => unlink(probe));
  return await orDiskError(directory, () => roomAt(directory));
}
