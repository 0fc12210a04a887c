import { DrError } from '../../core/errors.ts';

export interface ZooKeeperServer {
  readonly host: string;
  readonly port: number;
}

/** An ensemble, and the znode under which vlog-dr stores its data. */
export interface ZooKeeperAddress {
  readonly servers: readonly ZooKeeperServer[];
  /** An absolute path without a trailing slash. It is empty if the URL has no path. */
  readonly root: string;
  readonly usesTls: boolean;
}

const DEFAULT_PORT = 2181;
const SCHEME = /^(zk|zookeeper)(s?):\/\//i;
const SERVER = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::(\d{1,5}))?$/i;
const NODE_NAME = /^(?!\.\.?$)[\w.-]+$/;

export function isZooKeeperUrl(url: string): boolean {
  return SCHEME.test(url);
}

/**
 * Parses `zk://host:port,host:port/path`. The scheme `zookeeper` means the same, and `zks` connects with TLS.
 */
export function parseZooKeeperUrl(url: string): ZooKeeperAddress {
  const parsed = parse(url);
  if (typeof parsed !== 'string') return parsed;
  // The URL is not repeated, because an invalid one may contain a password.
  throw new DrError('E_USAGE', {
    message: `The ZooKeeper URL ${parsed}. Nothing was done.`,
    hint: 'Write it as zk://host1:2181,host2:2181,host3:2181/path.',
  });
}

/** Explains why the URL is invalid, or returns `undefined` if it is valid. */
export function findZooKeeperUrlProblem(url: string): string | undefined {
  const parsed = parse(url);
  return typeof parsed === 'string' ? parsed : undefined;
}

function parse(url: string): ZooKeeperAddress | string {
  const scheme = SCHEME.exec(url);
  if (scheme === null) return 'must start with zk://, or with zks:// for TLS';
  if (url.includes('@')) return 'must not contain credentials';
  const [hosts = '', ...names] = url.slice(scheme[0].length).replace(/\/$/, '').split('/');
  const servers: ZooKeeperServer[] = [];
  for (const text of hosts.split(',')) {
    const match = SERVER.exec(text.trim());
    const host = match?.[1] ?? match?.[2];
    const port = Number(match?.[3] ?? DEFAULT_PORT);
    if (host === undefined || port < 1 || port > 65_535)
      return 'must list its servers as host:port, separated by commas';
    servers.push({ host, port });
  }
  if (new Set(servers.map(formatServer)).size < servers.length) return 'lists a server twice';
  if (!names.every((name) => NODE_NAME.test(name)))
    return 'must have a path whose parts consist of letters, digits, "_", "." and "-"';
  if (names[0] === 'zookeeper') return 'must not use the path /zookeeper, which ZooKeeper reserves';
  return { servers, root: names.map((name) => `/${name}`).join(''), usesTls: scheme[2] !== '' };
}

export function formatServer({ host, port }: ZooKeeperServer): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

export function formatZooKeeperUrl({ servers, root, usesTls }: ZooKeeperAddress): string {
  return `${usesTls ? 'zks' : 'zk'}://${servers.map(formatServer).join(',')}${root}`;
}
