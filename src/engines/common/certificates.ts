import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { connect, type TLSSocket } from 'node:tls';
import type { AnyConfig, CredentialFiles } from '../../config/config.ts';
import { normalAddress } from '../../config/restateAddresses.ts';
import type { CertificateValidity } from '../../core/certificates.ts';
import { omitUndefined } from '../../core/compare.ts';
import { listOf } from '../../core/text.ts';
import { formatServer, isZooKeeperUrl, parseZooKeeperUrl } from '../../log/zookeeper/address.ts';
import { readSecretFile } from '../../system/input.ts';
import { credentialsIn } from './credentials.ts';

/** A group of servers, and the files with which this machine connects to them. */
interface Service {
  readonly files: CredentialFiles;
  readonly urls: readonly string[];
}

/**
 * Reads the configured certificate files, and the certificates that the configured servers present. An
 * unreadable file or an unreachable server is left out, because other checks report it.
 */
export async function readCertificates(config: AnyConfig): Promise<CertificateValidity[]> {
  const found = await Promise.allSettled(
    [...listServices(config), ...listStores(config)].flatMap(({ files, urls }) => [
      ...listOf(files.certFile).map(readOwnCertificate),
      ...listOf(files.caFile).map(readAuthority),
      ...urls.flatMap(listTlsServers).map((server) => readServer(server, files, config.timeouts.requestMs)),
    ]),
  );
  const read = found.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  return [...new Map(read.map((one) => [one.source, one])).values()];
}

function listServices(config: AnyConfig): Service[] {
  const { metaStore } = config;
  const etcd = metaStore.kind === 'etcd' && { files: metaStore, urls: metaStore.endpoints };
  if (config.driver === 'restate') {
    const routes = new Map(Object.entries(config.dial ?? {}).map(([from, to]) => [normalAddress(from), to]));
    const advertised = [...config.addresses, ...config.nodes.map(({ address }) => address)];
    const urls = [...new Set(advertised.map(normalAddress))].map((address) => routes.get(address) ?? address);
    return listOf<Service>({ files: config.tls ?? {}, urls }, etcd);
  }
  return listOf<Service>(
    { files: config.credentials, urls: config.logServers.map(({ url }) => url) },
    metaStore.kind === 'file-http' && { files: config.credentials, urls: [metaStore.url] },
    metaStore.kind === 'zookeeper' && { files: metaStore, urls: [metaStore.url] },
    etcd,
    config.zookeeper && { files: config.zookeeper, urls: [config.zookeeper.url] },
  );
}

/** A store may be behind a proxy, so only its CA file is read. */
function listStores(config: AnyConfig): Service[] {
  const stores = listOf(config.repository, config.driver === 'restate' && config.partitionSnapshots);
  return stores.map(({ caFile }) => ({ files: omitUndefined({ caFile }), urls: [] }));
}

interface Server {
  readonly host: string;
  readonly port: number;
}

function listTlsServers(url: string): readonly Server[] {
  if (isZooKeeperUrl(url)) {
    const { usesTls, servers } = parseZooKeeperUrl(url);
    return usesTls ? servers : [];
  }
  if (!/^https:/i.test(url)) return [];
  const { hostname, port } = new URL(url);
  return [{ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || 443) }];
}

/** The first certificate of the file is the client's own. */
async function readOwnCertificate(file: string): Promise<CertificateValidity> {
  return toValidity(file, new X509Certificate(readSecretFile(file)));
}

/** While a CA is being replaced, the file also holds the old one, so the last to expire counts. */
async function readAuthority(file: string): Promise<CertificateValidity> {
  const texts = readSecretFile(file).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  const all = (texts ?? []).map((text) => toValidity(file, new X509Certificate(text)));
  const [last] = all.sort((a, b) => b.until - a.until);
  if (last === undefined) throw new Error(`${file} holds no certificate`);
  return last;
}

/** The certificate is not verified, because it may have expired already, and no request is sent. */
async function readServer(
  server: Server,
  files: CredentialFiles,
  timeoutMs: number,
): Promise<CertificateValidity> {
  const { cert, key } = credentialsIn(files);
  const servername = isIP(server.host) === 0 ? server.host : undefined;
  const options = { ...server, ...omitUndefined({ cert, key, servername }), rejectUnauthorized: false };
  const socket: TLSSocket = connect(options).on('error', () => {});
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(timeoutMs) });
    return toValidity(formatServer(server), new X509Certificate(socket.getPeerCertificate().raw));
  } finally {
    socket.destroy();
  }
}

function toValidity(source: string, { validFrom, validTo }: X509Certificate): CertificateValidity {
  return { source, from: Date.parse(validFrom), until: Date.parse(validTo) };
}
