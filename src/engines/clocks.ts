import { Agent, request } from 'undici';
import { omitUndefined } from '../core/compare.ts';
import { parseSocketPath } from '../system/network.ts';
import type { Clock, ClockReading } from '../system/ports.ts';
import type { Config } from './config/config.ts';
import { etcdOptions } from './credentials.ts';

interface Asked {
  readonly of: string;
  readonly url: string;
  readonly certificates?: { readonly cert?: string; readonly key?: string };
}

/** The clocks of all that the configuration names, all asked at once; who does not answer is left out. */
export async function readClocks(config: Config, clock: Clock): Promise<readonly ClockReading[]> {
  const timeoutMs = config.timeouts.requestMs;
  const all = [...logServers(config), ...metaStores(config), ...repositories(config)];
  // Behind a unix socket is this machine's own clock.
  const asked = all.filter(({ url }) => parseSocketPath(url) === undefined);
  const readings = await Promise.all(
    asked.map(async (one) => ({ of: one.of, aheadMs: await measureSkew(one, { clock, timeoutMs }) })),
  );
  return readings.flatMap(({ of, aheadMs }) => (aheadMs === undefined ? [] : [{ of, aheadMs }]));
}

function logServers({ logServers }: Config): Asked[] {
  return logServers.map(({ id, url }) => ({ of: `LogServer ${id}`, url: `${url}/v1/health` }));
}

function metaStores({ metaStore, cluster, timeouts }: Config): Asked[] {
  if (metaStore.kind === 'file') return [];
  if (metaStore.kind === 'file-http') return [{ of: 'the MetaStore', url: metaStore.url }];
  const context = { clusterId: cluster.id, requestTimeoutMs: timeouts.requestMs };
  const { tls: certificates = {} } = etcdOptions(metaStore, context);
  return metaStore.endpoints.map((endpoint) => ({
    of: `etcd at ${endpoint}`,
    url: `${endpoint}/version`,
    certificates,
  }));
}

function repositories({ repository }: Config): Asked[] {
  if (repository === undefined || !repository.url.startsWith('s3:')) return [];
  const { endpoint, region } = repository;
  const url = endpoint ?? (region === undefined ? undefined : `https://s3.${region}.amazonaws.com`);
  return url === undefined ? [] : [{ of: `S3 at ${url}`, url }];
}

/**
 * How far a server's clock is ahead of ours, from the `Date` of an answer: to the second, less half of the time that
 * the answer took. Its certificate is not held against it: nothing secret is sent, and with a clock that is wrong
 * none would be valid.
 */
async function measureSkew(
  { url, certificates = {} }: Asked,
  { clock, timeoutMs }: { readonly clock: Clock; readonly timeoutMs: number },
): Promise<number | undefined> {
  const { cert, key } = certificates;
  const own = omitUndefined({ cert, key });
  const agent = new Agent({ connect: { timeout: timeoutMs, rejectUnauthorized: false, ...own } });
  const asked = clock.now();
  try {
    const { headers, body } = await request(url, { dispatcher: agent, headersTimeout: timeoutMs });
    await body.dump();
    const reported = typeof headers.date === 'string' ? Date.parse(headers.date) : Number.NaN;
    // The header leaves out the milliseconds: half a second is its expected value.
    return Number.isNaN(reported) ? undefined : reported + 500 - (asked + clock.now()) / 2;
  } catch {
    return undefined;
  } finally {
    await agent.close();
  }
}
