import { BlockList, isIP } from 'node:net';
import { PortError } from '../core/errors.ts';
import { isLoopback } from './network.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** As in curl, the lower-case variable takes precedence. */
function readVariable(env: Environment, name: string): string | undefined {
  return env[name.toLowerCase()]?.trim() || env[name]?.trim() || undefined;
}

export function hasProxyVariable(env: Environment = process.env): boolean {
  return ['HTTPS_PROXY', 'HTTP_PROXY', 'ALL_PROXY'].some((name) => readVariable(env, name) !== undefined);
}

/**
 * Returns the proxy for a request to an object store, a webhook or a heartbeat URL. Requests to the cluster
 * never use it. Throws `PortError` if the variable does not name an HTTP proxy.
 */
export function findProxy(url: string, env: Environment = process.env): URL | undefined {
  const name = /^https:/i.test(url) ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const text = readVariable(env, name);
  if (text === undefined || findExemption(url, env) !== undefined) return undefined;
  const address = text.includes('://') ? text : `http://${text}`;
  if (/^https?:/i.test(address) && URL.canParse(address)) return new URL(address);
  // The value is not repeated, because it may contain a password.
  throw new PortError('denied', {
    subject: `connect to ${new URL(url).host}`,
    message: `${name} is not the address of an HTTP proxy`,
    hint: 'Write it as http://host:port, or list this host in NO_PROXY.',
  });
}

/**
 * Returns the reason why the URL is contacted directly even if a proxy is set. Loopback is always exempt: a
 * proxy would reach its own machine, and secrets are sent to loopback without TLS.
 */
export function findExemption(
  url: string,
  env: Environment = process.env,
): 'loopback' | 'listed' | undefined {
  const { hostname, port, protocol } = new URL(url);
  const host = withoutBrackets(hostname);
  if (isLoopback(host) || host.endsWith('.localhost')) return 'loopback';
  const entries = (readVariable(env, 'NO_PROXY') ?? '').toLowerCase().split(/[\s,]+/);
  const target = { host, port: port || (protocol === 'https:' ? '443' : '80') };
  return entries.some((entry) => matchesEntry(entry, target)) ? 'listed' : undefined;
}

/** An entry is `*`, an address range, or a host with an optional port. A domain includes its subdomains. */
function matchesEntry(entry: string, { host, port }: { host: string; port: string }): boolean {
  if (entry === '*') return true;
  const [, network, bits] = /^(.+)\/(\d+)$/.exec(entry) ?? [];
  if (network !== undefined) return isInRange(host, network, Number(bits));
  const [, name = entry, onlyPort = port] = /^([^:]+|\[.+\]):(\d+)$/.exec(entry) ?? [];
  const domain = withoutBrackets(name).replace(/^\*?\./, '');
  if (domain === '' || onlyPort !== port) return false;
  return host === domain || (isIP(host) === 0 && host.endsWith(`.${domain}`));
}

function isInRange(host: string, network: string, bits: number): boolean {
  const version = isIP(network);
  if (version === 0 || isIP(host) !== version || bits > (version === 4 ? 32 : 128)) return false;
  const family = version === 4 ? 'ipv4' : 'ipv6';
  const range = new BlockList();
  range.addSubnet(network, bits, family);
  return range.check(host, family);
}

function withoutBrackets(host: string): string {
  return host.replace(/^\[|\]$/g, '');
}
