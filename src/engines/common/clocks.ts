import { Agent, type Dispatcher, request } from 'undici';
import type { Config } from '../../config/config.ts';
import { omitUndefined } from '../../core/compare.ts';
import { repositoryScheme } from '../../repository/backends/schemes.ts';
import { currentValue } from '../../system/files.ts';
import { parseSocketPath } from '../../system/network.ts';
import type { Clock, ClockReading } from '../../system/ports.ts';
import { withOutsideDispatcher } from '../../system/proxyDispatcher.ts';
import { etcdOptions } from './credentials.ts';

interface ClockSource {
  readonly of: string;
  readonly url: string;
  /** Whether the server is outside the cluster, so that a proxy may apply. */
  readonly isOutside?: boolean;
  readonly certificates?: { readonly cert?: string; readonly key?: string };
}

/** Reads the clocks of all configured servers concurrently. Servers that do not answer are left out. */
export async function readClocks(config: Config, clock: Clock): Promise<readonly ClockReading[]> {
  const timeoutMs = config.timeouts.requestMs;
  const all = [...logServers(config), ...metaStores(config), ...repositories(config)];
  // A server behind a unix socket shares this machine's clock.
  const asked = all.filter(({ url }) => parseSocketPath(url) === undefined);
  const readings = await Promise.all(
    asked.map(async (one) => ({ of: one.of, aheadMs: await measureSkew(one, { clock, timeoutMs }) })),
  );
  return readings.flatMap(({ of, aheadMs }) => (aheadMs === undefined ? [] : [{ of, aheadMs }]));
}

function logServers({ logServers }: Config): ClockSource[] {
  return logServers.map(({ id, url }) => ({ of: `LogServer ${id}`, url: `${url}/v1/health` }));
}

function metaStores({ metaStore, cluster, timeouts }: Config): ClockSource[] {
  if (metaStore.kind === 'file-http') return [{ of: 'the MetaStore', url: metaStore.url }];
  // Only an HTTP server reports its time.
  if (metaStore.kind !== 'etcd') return [];
  const context = { clusterId: cluster.id, requestTimeoutMs: timeouts.requestMs };
  const certificates = currentValue(etcdOptions(metaStore, context).tls ?? {});
  return metaStore.endpoints.map((endpoint) => ({
    of: `etcd at ${endpoint}`,
    url: `${endpoint}/version`,
    certificates,
  }));
}

function repositories({ repository }: Config): ClockSource[] {
  if (repository === undefined || repositoryScheme(repository.url) === 'file') return [];
  const { endpoint, region } = repository;
  if (repositoryScheme(repository.url) !== 's3')
    return endpoint === undefined
      ? []
      : [{ of: `the object store at ${endpoint}`, url: endpoint, isOutside: true }];
  const url = endpoint ?? (region === undefined ? undefined : `https://s3.${region}.amazonaws.com`);
  return url === undefined ? [] : [{ of: `S3 at ${url}`, url, isOutside: true }];
}

/**
 * Measures how far a server's clock is ahead of ours. It compares the response's `Date` header, which is
 * accurate to a second, with the midpoint of the request. The server's certificate is not verified, because
 * nothing secret is sent and a wrong clock could make every certificate invalid.
 */
async function measureSkew(
  { url, certificates = {}, isOutside }: ClockSource,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<number | undefined> {
  const { cert, key } = certificates;
  const own = omitUndefined({ cert, key });
  const connect = { timeout: timeoutMs, rejectUnauthorized: false, ...own };
  const measure = async (dispatcher: Dispatcher): Promise<number | undefined> => {
    const asked = clock.now();
    const { headers, body } = await request(url, { dispatcher, headersTimeout: timeoutMs });
    await body.dump();
    const reported = typeof headers.date === 'string' ? Date.parse(headers.date) : Number.NaN;
    // The header omits the milliseconds, so add their expected value of half a second.
    return Number.isNaN(reported) ? undefined : reported + 500 - (asked + clock.now()) / 2;
  };
  if (isOutside) return await withOutsideDispatcher(url, measure, connect).catch(() => undefined);
  const agent = new Agent({ connect });
  try {
    return await measure(agent);
  } catch {
    return undefined;
  } finally {
    await agent.close();
  }
}
