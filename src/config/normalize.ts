import { parseDurability } from '../core/durability.ts';
import { clusterId, serverId } from '../core/ids.ts';
import { parseDuration } from '../core/quantities.ts';
import { findZooKeeperUrlProblem, isZooKeeperUrl } from '../log/zookeeper/address.ts';
import type {
  Config,
  ConfigProblem,
  CredentialFiles,
  EtcdConfig,
  EtcdMemberConfig,
  MetaStoreConfig,
  RepositoryConfig,
  RestateConfig,
} from './config.ts';
import { hasScheme, pathsIn } from './paths.ts';
import { describeValue } from './problems.ts';
import { resolveMemberControl, resolveNodeControl } from './processControl.ts';
import { ADDRESS_FORMS, isDialable } from './restateAddresses.ts';
import type { EtcdConfigInput } from './schema/metaStore.ts';
import type { ClusterConfigInput } from './schema/native.ts';
import type { RepositoryConfigInput } from './schema/repository.ts';
import type { RestateConfigInput } from './schema/restate.ts';
import { resolveZooKeeper, zooKeeperAt } from './zookeeperMetaStore.ts';

/** Values that override the file. Flags take precedence over `VLOG_DR_*` variables. */
export interface ConfigOverrides extends CredentialFiles {
  readonly stateDir?: string;
  readonly chainCacheDir?: string;
  readonly repository?: string;
  readonly metaStore?: string;
  readonly durability?: string;
  readonly requestTimeoutMs?: string;
}

/**
 * Information from outside the file. Paths in the file are relative to the file's directory, and paths in
 * flags to the working directory.
 */
export interface ConfigPaths {
  readonly file: string;
  resolveFromFile(path: string): string;
  resolveFromHere(path: string): string;
  defaultStateDir(clusterName: string): string;
}

const DEFAULTS = { requestMs: 5_000, appendMs: 15_000, suspectMs: 3_000, nodesetSize: 5 } as const;

/**
 * The second stage of parsing: applies defaults and overrides, and makes paths absolute. It reports invalid
 * values in `problems`.
 */
export function normalize(
  input: ClusterConfigInput,
  overrides: ConfigOverrides,
  context: ConfigPaths,
  problems: ConfigProblem[],
): Config {
  const { cluster, logServers, tolerate, minZones = 0 } = input;
  const nodesetSize = input.nodesetSize ?? Math.min(DEFAULTS.nodesetSize, logServers.length);
  return {
    file: context.file,
    driver: 'native',
    cluster: { name: cluster.name, id: clusterId(cluster.id) },
    metaStore: resolveMetaStore(input, overrides.metaStore, context, problems),
    logServers: logServers.map(({ id, url, location }) => ({ id: serverId(id), url: bare(url), location })),
    ...resolveEnsemble(input, context),
    ...resolveRepository(input.repository, overrides.repository, context),
    durability: resolveDurability(overrides.durability ?? input.durability ?? 'all', problems),
    nodesetSize,
    // The default is a majority of all servers, so that an unreachable minority cannot host an unseen
    // successor.
    minNodesetSize: input.minNodesetSize ?? Math.min(nodesetSize, Math.floor(logServers.length / 2) + 1),
    minZones,
    ...(tolerate && { tolerate: { region: 0, zone: 0, server: 0, ...tolerate } }),
    timeouts: {
      appendMs: DEFAULTS.appendMs,
      suspectMs: DEFAULTS.suspectMs,
      ...input.timeouts,
      requestMs: resolveRequestMs(input.timeouts?.requestMs, overrides.requestTimeoutMs, problems),
    },
    ...localPaths(input, overrides, context),
    ...pathsIn(input, ['chainCacheDir'], context.resolveFromFile),
    ...pathsIn(overrides, ['chainCacheDir'], context.resolveFromHere),
    credentials: {
      ...pathsIn(input, CREDENTIALS, context.resolveFromFile),
      ...pathsIn(overrides, CREDENTIALS, context.resolveFromHere),
    },
  };
}

const CREDENTIALS = ['tokenFile', 'caFile', 'certFile', 'keyFile'] as const;

/** The local directories that every kind of cluster has. */
function localPaths(
  { cluster, stateDir, playbooks }: ClusterConfigInput | RestateConfigInput,
  overrides: ConfigOverrides,
  { resolveFromFile, resolveFromHere, defaultStateDir }: ConfigPaths,
): { readonly stateDir: string; readonly playbooksDir?: string } {
  return {
    stateDir: defaultStateDir(cluster.name),
    ...(stateDir !== undefined && { stateDir: resolveFromFile(stateDir) }),
    ...pathsIn(overrides, ['stateDir'], resolveFromHere),
    ...(playbooks !== undefined && { playbooksDir: resolveFromFile(playbooks) }),
  };
}

function resolveEnsemble(
  { zookeeper, cluster }: ClusterConfigInput,
  context: ConfigPaths,
): Pick<Config, 'zookeeper'> {
  if (zookeeper === undefined) return {};
  const url = bare(zookeeper.url).replace(/^\w+:\/\/[^/]+$/, `$&/vlog-dr/${cluster.id}`);
  const files = pathsIn(
    zookeeper,
    ['caFile', 'certFile', 'keyFile', 'passwordFile'],
    context.resolveFromFile,
  );
  return { zookeeper: { ...zookeeper, id: serverId(zookeeper.id ?? 'zk'), url, ...files } };
}

/** Removes trailing slashes, and converts the scheme to lower case, because schemes are case-insensitive. */
function bare(url: string): string {
  return url.replace(/^[a-z]+:/i, (scheme) => scheme.toLowerCase()).replace(/\/+$/, '');
}

function resolveMetaStore(
  input: ClusterConfigInput,
  override: string | undefined,
  context: ConfigPaths,
  problems: ConfigProblem[],
): MetaStoreConfig {
  if (override === undefined) return ownMetaStore(input, context, problems);
  const metaStore = ownMetaStore(input, context, []);
  const found = metaStoreAt(override, { metaStore, cluster: input.cluster }, context.resolveFromHere);
  if (found !== undefined) return found;
  problems.push({ path: '--metastore', expected: METASTORE_FORMS, received: describeValue(override) });
  return metaStore;
}

function ownMetaStore(
  { metaStore, cluster }: ClusterConfigInput,
  context: ConfigPaths,
  problems: ConfigProblem[],
): MetaStoreConfig {
  if (metaStore.kind === 'etcd') return resolveEtcd(metaStore, cluster.id, context);
  if (metaStore.kind === 'zookeeper') return resolveZooKeeper(metaStore, cluster.id, context.resolveFromFile);
  const { dir, endpoints } = metaStore;
  if ((dir === undefined) === (endpoints === undefined)) {
    const received = dir === undefined ? 'neither' : 'both';
    problems.push({ path: 'metaStore', expected: 'either dir or endpoints', received });
  }
  const [url] = endpoints ?? [];
  if (url !== undefined) return { kind: 'file-http', url: bare(url) };
  return { kind: 'file', dir: context.resolveFromFile(dir ?? '.') };
}

/** The accepted forms of a MetaStore address. */
export const METASTORE_FORMS =
  'http://HOST:PORT, etcd+http://HOST:PORT,HOST:PORT/PREFIX, zk://HOST:PORT,HOST:PORT/PATH, or a directory';

/**
 * Parses a MetaStore address: a URL, a directory, a ZooKeeper ensemble, or etcd endpoints with an optional
 * prefix. Returns `undefined` if the text is none of these.
 */
export function parseMetaStore(
  text: string,
):
  | { readonly url: string }
  | { readonly dir: string }
  | { readonly ensemble: string }
  | EtcdAddress
  | undefined {
  if (isZooKeeperUrl(text))
    return findZooKeeperUrlProblem(text) === undefined ? { ensemble: text } : undefined;
  if (/^(https?|unix):/.test(text)) return { url: text };
  if (/^https?:\/\//i.test(text)) return { url: bare(text) };
  if (text.startsWith('etcd+')) return parseEtcdAddress(text);
  // Reject a bare HOST:PORT. Read as a directory, it would be an empty MetaStore, and a healthy cluster would
  // seem to have lost its own.
  if (/^[^/\\]+:(\d+\/?$|\d{3,5}\/)/.test(text)) return undefined;
  if (hasScheme(text) && !text.startsWith('file://')) return undefined;
  return { dir: text.replace(/^file:\/\//, '') };
}

/**
 * Returns `undefined` if the address is invalid. An etcd address inherits the certificates and the user of
 * the configured etcd.
 */
export function metaStoreAt(
  address: string,
  { metaStore, cluster }: { readonly metaStore: MetaStoreConfig; readonly cluster: { readonly id: string } },
  resolve: (path: string) => string,
): MetaStoreConfig | undefined {
  const found = parseMetaStore(address);
  if (found === undefined) return undefined;
  if ('url' in found) return { kind: 'file-http', url: found.url };
  if ('ensemble' in found) return zooKeeperAt(found.ensemble, metaStore, cluster.id);
  if ('dir' in found) return { kind: 'file', dir: resolve(found.dir) };
  const configured = metaStore.kind === 'etcd' ? metaStore : { kind: 'etcd' as const };
  return { ...configured, prefix: `/vlog-dr/${cluster.id}`, ...found };
}

const ETCD_PATHS = ['caFile', 'certFile', 'keyFile', 'passwordFile', 'localRunDir'] as const;

function resolveEtcd(etcd: EtcdConfigInput, clusterId: string, context: ConfigPaths): EtcdConfig {
  const { members, processControl, ...rest } = etcd;
  // A member's path is resolved locally only if the members run on this machine.
  const there = (path: string) => (etcd.localRunDir === undefined ? path : context.resolveFromFile(path));
  return {
    prefix: `/vlog-dr/${clusterId}`,
    ...rest,
    ...pathsIn(etcd, ETCD_PATHS, context.resolveFromFile),
    endpoints: etcd.endpoints.map(bare),
    ...(processControl && {
      processControl: resolveMemberControl(processControl, 'etcd', context.resolveFromFile),
    }),
    ...(members && { members: members.map((member) => resolveMember(member, there)) }),
  };
}

/** Peer connections use the client-facing certificates, unless separate ones are configured. */
function resolveMember(
  { tls, ...member }: NonNullable<EtcdConfigInput['members']>[number],
  there: (path: string) => string,
): EtcdMemberConfig {
  const { certFile = '', keyFile = '', caFile } = tls ?? {};
  const between = { peerCertFile: certFile, peerKeyFile: keyFile, ...(caFile && { peerCaFile: caFile }) };
  return {
    ...member,
    clientUrl: bare(member.clientUrl),
    peerUrl: bare(member.peerUrl),
    ...pathsIn(member, ['dataDir', 'walDir'], there),
    ...(tls && { tls: mapValues({ ...between, ...tls }, there) }),
  };
}

function mapValues<T extends object>(all: T, change: (value: string) => string): T {
  return Object.fromEntries(Object.entries(all).map(([key, value]) => [key, change(value)])) as T;
}

function resolveRepository(
  own: RepositoryConfigInput | undefined,
  override: string | undefined,
  { resolveFromFile }: ConfigPaths,
): { readonly repository?: RepositoryConfig } {
  const url = override ?? own?.url;
  if (url === undefined) return {};
  const keys = own?.keys && { ...own.keys, ...pathsIn(own.keys, ['file', 'identity'], resolveFromFile) };
  const paths = own && pathsIn(own, ['caFile'], resolveFromFile);
  const replaced = own?.url !== url && { urlInFile: own?.url ?? 'no repository' };
  return { repository: { mode: 'best-effort', ...own, ...paths, ...(keys && { keys }), url, ...replaced } };
}

function resolveDurability(
  given: NonNullable<ClusterConfigInput['durability']>,
  problems: ConfigProblem[],
): Config['durability'] {
  const text = typeof given === 'string' ? given : JSON.stringify(given).replaceAll('"', '');
  const policy = parseDurability(text);
  if (policy !== undefined) return policy;
  problems.push({
    path: 'durability',
    expected: 'all, majority, count:K, spread:zone=Z,copies=K, any-of:a+b,a+c or {zone: Z, node: K}',
    received: JSON.stringify(text),
  });
  return { kind: 'all' };
}

function resolveRequestMs(
  own: number | undefined,
  override: string | undefined,
  problems: ConfigProblem[],
): number {
  if (override === undefined) return own ?? DEFAULTS.requestMs;
  const requestMs = parseDuration(override, 1) ?? Number(override);
  const expected = 'a whole number of milliseconds, or a time like 10s';
  if (!Number.isInteger(requestMs) || requestMs <= 0)
    problems.push({ path: 'timeouts.requestMs', expected, received: JSON.stringify(override) });
  return requestMs;
}

/** An etcd written as a single address: `etcd+http://host:port,host:port/prefix` (or `etcd+https`). */
interface EtcdAddress {
  readonly endpoints: readonly string[];
  /** Begins with a slash and does not end with one. If absent, the cluster's default prefix is used. */
  readonly prefix?: string;
}

/** Returns `undefined` if the text is not an etcd address. */
function parseEtcdAddress(text: string): EtcdAddress | undefined {
  const found = /^etcd\+(https?):\/\/([^/?#@]+)(\/[^?#]*)?$/.exec(text);
  if (found === null) return undefined;
  const [, scheme, hosts = '', path = ''] = found;
  const endpoints = hosts.split(',').map((host) => `${scheme}://${host.trim()}`);
  if (!endpoints.every((endpoint) => URL.canParse(endpoint))) return undefined;
  const prefix = path.replace(/\/+$/, '');
  return { endpoints, ...(prefix === '' ? {} : { prefix }) };
}

/** As `normalize`, for a Restate cluster. */
export function normalizeRestate(
  input: RestateConfigInput,
  overrides: ConfigOverrides,
  context: ConfigPaths,
  problems: ConfigProblem[],
): RestateConfig {
  const { cluster, driver, nodes = [], localRunDir } = input;
  const addresses = input.addresses.map(bare);
  const file = context.resolveFromFile;
  problems.push(...addressProblems({ ...input, addresses }));
  const { repository: partitionSnapshots } = resolveRepository(input.partitionSnapshots, undefined, context);
  const tls = pathsIn(input, ['caFile', 'certFile', 'keyFile'], file);
  const recoveryTimeObjectiveMs = parseDuration(input.recoveryTimeObjective ?? '');
  return {
    file: context.file,
    driver,
    cluster: {
      name: cluster.name,
      ...(cluster.fingerprint !== undefined && { fingerprint: BigInt(cluster.fingerprint) }),
    },
    addresses,
    ...(input.dial && { dial: input.dial }),
    metaStore: resolveRestateStore(input, overrides.metaStore, context, problems),
    processControl: resolveNodeControl(input, file),
    nodes: nodes.map((node) => ({
      ...node,
      address: bare(node.address),
      // `dataDir` is resolved locally only if the nodes run on this machine.
      ...pathsIn(node, localRunDir === undefined ? ['configFile'] : ['configFile', 'dataDir'], file),
    })),
    ...pathsIn(input, ['localRunDir', 'standby'], file),
    ...resolveRepository(input.repository, overrides.repository, context),
    ...(partitionSnapshots && { partitionSnapshots }),
    ...(input.snapshotCache !== undefined && { snapshotCache: input.snapshotCache }),
    ...(recoveryTimeObjectiveMs !== undefined && { recoveryTimeObjectiveMs }),
    timeouts: {
      requestMs: resolveRequestMs(input.timeouts?.requestMs, overrides.requestTimeoutMs, problems),
    },
    ...localPaths(input, overrides, context),
    ...(Object.keys(tls).length > 0 && { tls }),
  };
}

function resolveRestateStore(
  { metaStore = { kind: 'builtin' } }: RestateConfigInput,
  override: string | undefined,
  context: ConfigPaths,
  problems: ConfigProblem[],
): RestateConfig['metaStore'] {
  const own = metaStore.kind === 'etcd' ? withoutPrefix(resolveEtcd(metaStore, '', context)) : metaStore;
  if (override === undefined) return own;
  const parsed = parseEtcdAddress(override);
  if (parsed !== undefined)
    return { ...(own.kind === 'etcd' ? own : { kind: 'etcd' }), endpoints: parsed.endpoints };
  problems.push({
    path: '--metastore',
    expected: 'etcd+http://host:port,host:port, where Restate keeps its metadata in etcd',
    received: describeValue(override),
  });
  return own;
}

/** Restate's keys have no prefix. */
function withoutPrefix({ prefix: _, ...etcd }: EtcdConfig): Omit<EtcdConfig, 'prefix'> {
  return etcd;
}

function addressProblems({ addresses, dial = {} }: RestateConfigInput): ConfigProblem[] {
  // A problem's `path` identifies the address by its index, because the address itself could contain a
  // password.
  const all = [
    ...addresses.map((address, index) => ({ path: `addresses[${index}]`, address })),
    ...Object.entries(dial).flatMap((pair, index) =>
      pair.map((address) => ({ path: `dial[${index}]`, address })),
    ),
  ];
  return all
    .filter(({ address }) => !isDialable(address))
    .map(({ path }) => ({ path, expected: ADDRESS_FORMS, received: 'something else' }));
}
