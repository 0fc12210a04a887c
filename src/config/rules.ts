import {
  countZones,
  describeDurability,
  durabilityProblems,
  type NodesetMember,
  zoneOf,
} from '../core/durability.ts';
import { storeId } from '../core/ids.ts';
import { describeLosses } from '../core/placement/losses.ts';
import { intolerableNodeset } from '../core/placement/policy.ts';
import { findZooKeeperUrlProblem } from '../log/zookeeper/address.ts';
import { REPOSITORY_FORMS, repositoryScheme } from '../repository/backends/schemes.ts';
import { isOverheard, parseSocketPath } from '../system/network.ts';
import type {
  AnyConfig,
  Config,
  ConfigProblem,
  EtcdConfig,
  RepositoryConfig,
  RestateConfig,
} from './config.ts';
import type { MemberConfig } from './members.ts';
import { describeValue, findUnpaired } from './problems.ts';
import { ADDRESS_FORMS } from './restateAddresses.ts';
import { findZooKeeperProblems } from './zookeeperMetaStore.ts';

type Rule<C extends AnyConfig> = (config: C) => ConfigProblem[];

/** The rules for native clusters. */
const RULES: Readonly<Record<string, Rule<Config>>> = {
  serverIdsAreUnique: (config) => repeated(config, 'id'),
  serverUrlsAreUnique: (config) => repeated(config, 'url'),
  ensembleIsValid: ensembleProblems,
  locationsAreComplete: (config) =>
    config.logServers.flatMap(({ location }, index) =>
      /^[^/\s]+(\/[^/\s]+){0,2}$/.test(location)
        ? []
        : problem(`logServers[${index}].location`, 'region/zone/rack', location),
    ),
  urlsCarryNoSecrets: (config) =>
    listUrls(config).flatMap(([path, text]) => {
      const url = new URL(text);
      if (url.username === '' && url.password === '') return [];
      return [{ path, expected: 'a URL without user and password', received: 'a URL that contains them' }];
    }),
  tokensAreNotOverheard: (config) =>
    config.credentials.tokenFile === undefined
      ? []
      : listUrls(config).flatMap(([path, text]) => {
          const isForEtcd = config.metaStore.kind === 'etcd' && path.startsWith('metaStore');
          return isForEtcd || !isOverheard(text)
            ? []
            : problem(path, 'https, because a token is sent to this address', text);
        }),
  serversSpeakHttp: (config) =>
    config.logServers.flatMap(({ url }, index) => serverUrlProblems(`logServers[${index}].url`, url)),
  metaStoreSpeaksHttp: ({ metaStore }) =>
    metaStore.kind === 'file-http' ? serverUrlProblems('metaStore.endpoints[0]', metaStore.url) : [],
  zooKeeperMetaStoreIsComplete: ({ metaStore }) =>
    metaStore.kind === 'zookeeper' ? findZooKeeperProblems(metaStore) : [],
  requiredSnapshotsCanBeSigned: ({ repository }) =>
    repository?.mode !== 'required' || repository.keys === undefined || repository.keys.file !== undefined
      ? []
      : problem(
          'repository.keys.file',
          'the private key file, because new loglets must wait for a signed snapshot',
        ),
  nodesetFits: ({ nodesetSize, logServers: { length } }) =>
    atMost('nodesetSize', nodesetSize, length, `${length}, the number of servers`),
  successorIsNotLarger: ({ minNodesetSize, nodesetSize }) =>
    atMost('minNodesetSize', minNodesetSize, nodesetSize, `nodesetSize, ${nodesetSize}`),
  zonesExist: ({ minZones, logServers }) => {
    const zones = countZones(logServers);
    return atMost('minZones', minZones, zones, `${zones}, the number of zones`);
  },
  durabilityMakesSense: (config) =>
    durabilityProblems(config.durability, widestNodeset(config)).map((sentence) => ({
      path: 'durability',
      expected: 'a policy that fits the nodeset',
      received: `a policy that does not fit: ${sentence}`,
    })),
  toleratedLossesCostNothing: (config) => {
    const { tolerate, logServers, durability } = config;
    if (tolerate === undefined || durabilityProblems(durability, widestNodeset(config)).length > 0) return [];
    const found = intolerableNodeset(config, logServers, tolerate);
    if (found === undefined) return [];
    const lost = describeLosses(found.losses);
    const nodeset = found.nodeset.join(', ');
    return [
      {
        path: 'durability',
        expected: 'a policy that keeps every acknowledged entry through the failures listed in `tolerate`',
        received:
          `${describeDurability(durability)}: a loglet on ${nodeset} would not survive the loss of ` +
          `${lost} (raise minZones or minNodesetSize, or spread copies over zones)`,
      },
    ];
  },
};

/** The rules for clusters of every engine. */
const COMMON_RULES: Readonly<Record<string, Rule<AnyConfig>>> = {
  certificatesHaveKeys: (config) =>
    findUnpaired('certFile', config.driver === 'native' ? config.credentials : (config.tls ?? {})),
  etcdIsComplete: ({ metaStore }) => (metaStore.kind === 'etcd' ? etcdProblems(metaStore) : []),
  objectStoresAreKnown: forEachStore((path, { url }) => addressProblems(`${path}.url`, url)),
  objectStoresSpeakHttp: forEachStore(endpointProblems),
  nodesSpeakHttp: (config) =>
    config.driver === 'restate'
      ? config.nodes.flatMap(({ address }, index) =>
          /^(https?:\/\/|unix:)/.test(address)
            ? []
            : problem(`nodes[${index}].address`, ADDRESS_FORMS, address),
        )
      : [],
  snapshotCacheIsUsable: (config) => (config.driver === 'restate' ? snapshotCacheProblems(config) : []),
  credentialsFitTheirStore: forEachStore(credentialProblems),
  onlyS3TakesCaFile: forEachStore((path, { url, caFile }) =>
    caFile !== undefined && /^(gs|az):/i.test(url)
      ? problem(`${path}.caFile`, 'an s3:// address; other stores use NODE_EXTRA_CA_CERTS', url)
      : [],
  ),
  onlyS3EncryptsAndRetains: ({ repository }) =>
    repository === undefined || repositoryScheme(repository.url) === 's3'
      ? []
      : (['encryption', 'retention'] as const).flatMap((name) =>
          repository[name] === undefined
            ? []
            : problem(`repository.${name}`, 'an s3:// repository', repository.url),
        ),
};

/**
 * The third stage of parsing: checks that need the whole configuration. Every rule runs, even if another one
 * fails.
 */
export function ruleProblems(config: AnyConfig): ConfigProblem[] {
  const own = config.driver === 'native' ? Object.values(RULES).flatMap((rule) => rule(config)) : [];
  return [...own, ...Object.values(COMMON_RULES).flatMap((rule) => rule(config))];
}

/** Builds a rule that checks the repository and the location of the partition snapshots alike. */
function forEachStore(check: (path: string, store: RepositoryConfig) => ConfigProblem[]): Rule<AnyConfig> {
  return (config) => {
    const partitionSnapshots = config.driver === 'restate' ? config.partitionSnapshots : undefined;
    const stores = Object.entries({ repository: config.repository, partitionSnapshots });
    return stores.flatMap(([path, store]) => (store === undefined ? [] : check(path, store)));
  };
}

function problem(path: string, expected: string, received?: string | number): ConfigProblem[] {
  return [{ path, expected, received: describeValue(received) }];
}

function serverUrlProblems(path: string, url: string): ConfigProblem[] {
  return /^https?:\/\//.test(url) || parseSocketPath(url) !== undefined
    ? []
    : problem(path, 'an http or https URL, or unix:/path/of/a.sock', url);
}

function endpointProblems(path: string, { endpoint }: RepositoryConfig): ConfigProblem[] {
  return endpoint === undefined || /^https?:\/\//i.test(endpoint)
    ? []
    : problem(`${path}.endpoint`, 'an http or https URL', endpoint);
}

function addressProblems(path: string, url: string): ConfigProblem[] {
  if (/\$\{|^file:\/+~(\/|$)|^file:.*\/\$[a-z_]/i.test(url))
    return problem(
      path,
      'an address without ~ or variables, ' +
        'which are not expanded here (write a literal $ as %24, and ~ as %7E)',
      url,
    );
  return repositoryScheme(url) !== undefined ? [] : problem(path, REPOSITORY_FORMS, url);
}

function credentialProblems(path: string, store: RepositoryConfig): ConfigProblem[] {
  const { envPrefix, profile } = store.credentials ?? {};
  if (profile === undefined) return [];
  if (envPrefix !== undefined)
    return [{ path: `${path}.credentials`, expected: 'either envPrefix or profile', received: 'both' }];
  return repositoryScheme(store.url) === 's3'
    ? []
    : problem(`${path}.credentials.profile`, 'an s3:// address', store.url);
}

function atMost(path: string, value: number, limit: number, limitText: string): ConfigProblem[] {
  return value <= limit ? [] : problem(path, `at most ${limitText}`, value);
}

function repeated(config: Config, member: 'id' | 'url'): ConfigProblem[] {
  const first = new Map(config.logServers.map((server, index) => [server[member], index] as const).reverse());
  return config.logServers.flatMap((server, index) => {
    const before = first.get(server[member]);
    if (before === index) return [];
    const path = `logServers[${index}].${member}`;
    return problem(path, `a value different from that of logServers[${before}]`, server[member]);
  });
}

function ensembleProblems({ zookeeper, logServers }: Config): ConfigProblem[] {
  if (zookeeper === undefined) return [];
  const { id, url } = zookeeper;
  const problems: ConfigProblem[] = [];
  // The URL is not repeated, because an invalid one may contain a password.
  const flaw = findZooKeeperUrlProblem(url);
  if (flaw !== undefined)
    problems.push({
      path: 'zookeeper.url',
      expected: 'zk://host:port,host:port/path',
      received: `a URL that is invalid: it ${flaw}`,
    });
  if (logServers.some((server) => server.id === id))
    problems.push(...problem('zookeeper.id', 'an id that no LogServer has', id));
  return [...problems, ...findUnpaired('zookeeper', zookeeper)];
}

function etcdProblems(etcd: Omit<EtcdConfig, 'prefix'>): ConfigProblem[] {
  const checkUrl = (path: string, url: string) =>
    /^https?:\/\/[^/]+$/.test(url) ? [] : problem(path, 'http://host:port or https://host:port', url);
  const { endpoints, members = [] } = etcd;
  return [
    ...endpoints.flatMap((endpoint, index) => checkUrl(`metaStore.endpoints[${index}]`, endpoint)),
    ...members.flatMap(({ name, clientUrl, peerUrl }, index) => [
      ...[clientUrl, peerUrl].flatMap((url) => checkUrl(`metaStore.members[${index}]`, url)),
      ...(members.findIndex((one) => one.name === name || one.peerUrl === peerUrl) < index
        ? problem(`metaStore.members[${index}]`, 'a unique name and peerUrl', name)
        : []),
    ]),
    ...members.flatMap((member, index) => memberTlsProblems(etcd, member, index)),
    ...findUnpaired('metaStore', etcd),
    ...(etcd.localRunDir !== undefined && etcd.processControl !== undefined
      ? [{ path: 'metaStore', expected: 'either localRunDir or processControl', received: 'both' }]
      : []),
  ];
}

/** If vlog-dr starts a member that has an https address, the member needs a certificate. */
function memberTlsProblems(
  { localRunDir }: Pick<EtcdConfig, 'localRunDir'>,
  { clientUrl, peerUrl, tls }: MemberConfig,
  index: number,
): ConfigProblem[] {
  const isSecure = [clientUrl, peerUrl].some((url) => url.startsWith('https:'));
  if (localRunDir === undefined || !isSecure || tls !== undefined) return [];
  const expected = 'certFile and keyFile, because vlog-dr starts this member and it uses https';
  return [{ path: `metaStore.members[${index}].tls`, expected, received: 'nothing' }];
}

function listUrls(config: Config): [path: string, url: string][] {
  const urls: [string, string][] = config.logServers.map(({ url }, i) => [`logServers[${i}].url`, url]);
  const { metaStore } = config;
  const endpoints =
    'url' in metaStore ? [metaStore.url] : metaStore.kind === 'etcd' ? metaStore.endpoints : [];
  for (const [index, url] of endpoints.entries()) urls.push([`metaStore.endpoints[${index}]`, url]);
  if (config.repository !== undefined) urls.push(['repository.url', config.repository.url]);
  return urls.filter(([, url]) => URL.canParse(url));
}

/**
 * The best case for a durability policy: a nodeset of the configured size, spread over as many zones as
 * possible.
 */
function widestNodeset(config: Config): NodesetMember[] {
  const turns = new Map<string, number>();
  return config.logServers
    .map((server) => {
      const zone = zoneOf(server.location);
      const turn = turns.get(zone) ?? 0;
      turns.set(zone, turn + 1);
      return { server, turn };
    })
    .sort((a, b) => a.turn - b.turn)
    .slice(0, config.durability.kind === 'any-of' ? undefined : config.nodesetSize)
    .map(({ server }) => ({ serverId: server.id, storeId: storeId(server.id), location: server.location }));
}

function snapshotCacheProblems({
  snapshotCache,
  partitionSnapshots,
  repository,
}: RestateConfig): ConfigProblem[] {
  const path = 'snapshotCache';
  if (snapshotCache === undefined) return [];
  if (partitionSnapshots === undefined || repositoryScheme(partitionSnapshots.url) !== 's3')
    return [
      { path, expected: 'this key only with `partitionSnapshots` on S3', received: 'no such location' },
    ];
  if (`${snapshotCache}/`.startsWith(`${repository?.url.replace(/\/$/, '')}/`))
    return [{ path, expected: 'a location outside the repository', received: 'one inside it' }];
  return addressProblems(path, snapshotCache);
}
