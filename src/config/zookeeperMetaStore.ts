import { formatServer, formatZooKeeperUrl, parseZooKeeperUrl } from '../log/zookeeper/address.ts';
import type { ConfigProblem, MetaStoreConfig, ZooKeeperMetaStoreConfig } from './config.ts';
import { pathsIn } from './paths.ts';
import { describeValue, findUnpaired } from './problems.ts';
import { resolveMemberControl } from './processControl.ts';
import type { ZooKeeperConfigInput } from './schema/metaStore.ts';

export type ZooKeeperMemberConfig = NonNullable<ZooKeeperMetaStoreConfig['members']>[number] & {
  /** False for a standalone server. */
  readonly hasPeers: boolean;
};

const PATHS = ['caFile', 'certFile', 'keyFile', 'passwordFile', 'localRunDir'] as const;
const MEMBER_PATHS = ['dataDir', 'dataLogDir', 'configFile'] as const;
/** A write names the path about a dozen times, and only a fixed part of a request is reserved for that. */
const LONGEST_ROOT = 512;

/** Applies the default path, and makes file paths absolute. */
export function resolveZooKeeper(
  { processControl, ...input }: ZooKeeperConfigInput,
  clusterId: string,
  resolve: (path: string) => string,
): ZooKeeperMetaStoreConfig {
  // A member's paths are resolved locally only if the members run on this machine.
  const members = input.localRunDir === undefined ? undefined : input.members;
  return {
    ...input,
    ...pathsIn(input, PATHS, resolve),
    url: withDefaultPath(input.url, clusterId),
    ...(members && {
      members: members.map((member) => ({ ...member, ...pathsIn(member, MEMBER_PATHS, resolve) })),
    }),
    ...(processControl && { processControl: resolveMemberControl(processControl, 'zookeeper', resolve) }),
  };
}

/**
 * The MetaStore at a URL from the command line. It inherits the credentials and members of a configured
 * ensemble.
 */
export function zooKeeperAt(
  url: string,
  configured: MetaStoreConfig,
  clusterId: string,
): ZooKeeperMetaStoreConfig {
  const own = { kind: 'zookeeper', url: withDefaultPath(url, clusterId) } as const;
  if (configured.kind !== 'zookeeper') return own;
  const { members = [], localRunDir, ...inherited } = configured;
  const addresses = parseZooKeeperUrl(url).servers.map(formatServer);
  const named = members.filter(({ address }) => addresses.includes(address));
  const isLocal = localRunDir !== undefined && named.length === addresses.length;
  return { ...inherited, ...own, members: named, ...(isLocal && { localRunDir }) };
}

function withDefaultPath(url: string, clusterId: string): string {
  const address = parseZooKeeperUrl(url);
  return formatZooKeeperUrl({ ...address, root: address.root || `/vlog-dr/${clusterId}` });
}

/**
 * Returns one member for each server in the URL. A server without an entry in `members` is named by its
 * address.
 */
export function listZooKeeperMembers({
  url,
  members = [],
}: ZooKeeperMetaStoreConfig): ZooKeeperMemberConfig[] {
  const addresses = parseZooKeeperUrl(url).servers.map(formatServer);
  return addresses.map((address) => ({
    ...(members.find((member) => member.address === address) ?? { name: address, address }),
    hasPeers: addresses.length > 1,
  }));
}

export function findZooKeeperProblems(config: ZooKeeperMetaStoreConfig): ConfigProblem[] {
  const { url, members = [], localRunDir } = config;
  const { servers, root, usesTls } = parseZooKeeperUrl(url);
  const problems = findUnpaired('metaStore', config);
  const expect = (isMet: boolean, path: string, expected: string, received: string): void => {
    if (!isMet) problems.push({ path: `metaStore${path}`, expected, received });
  };
  expect(root.length <= LONGEST_ROOT, '.url', `a path of at most ${LONGEST_ROOT} characters`, 'a longer one');
  const hasCertificates = config.caFile !== undefined || config.certFile !== undefined;
  expect(
    usesTls || !hasCertificates,
    '.url',
    'zks://, because certificates are configured',
    describeValue(url),
  );
  for (const [index, { name, address }] of members.entries()) {
    const path = `.members[${index}]`;
    const isListed = servers.map(formatServer).includes(address);
    expect(isListed, `${path}.address`, 'a host:port that is in metaStore.url', describeValue(address));
    const first = members.findIndex((other) => other.name === name || other.address === address);
    expect(first === index, path, 'a unique name and address', describeValue(name));
  }
  expect(
    localRunDir === undefined || config.processControl === undefined,
    '',
    'either localRunDir or processControl',
    'both',
  );
  const incomplete = listZooKeeperMembers(config).find(
    ({ dataDir, configFile, myid }) => !(dataDir && configFile && myid),
  );
  expect(
    localRunDir === undefined || incomplete === undefined,
    '.members',
    'a dataDir, configFile and myid for every server, because localRunDir lets vlog-dr start them',
    `fewer for ${incomplete?.name}`,
  );
  return problems;
}
