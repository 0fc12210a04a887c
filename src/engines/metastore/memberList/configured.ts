import type { AnyConfig, ZooKeeperMetaStoreConfig } from '../../../config/config.ts';
import { listZooKeeperMembers } from '../../../config/zookeeperMetaStore.ts';
import { NODES } from '../../../core/restate/values.ts';
import { formatZooKeeperUrl, parseZooKeeperUrl } from '../../../log/zookeeper/address.ts';
import type { RecordedStore } from '../../../repository/checks/storeRecord.ts';
import type { Voter } from './memberList.ts';

/** The store and the members that the configuration describes. */

type MetaStoreConfig = AnyConfig['metaStore'];

/** Returns `undefined` unless the MetaStore is an etcd or a ZooKeeper. */
export function describeConfiguredStore(metaStore: MetaStoreConfig): RecordedStore | undefined {
  if (metaStore.kind === 'zookeeper') return { kind: 'zookeeper', addresses: splitUrl(metaStore.url) };
  if (metaStore.kind !== 'etcd') return undefined;
  const addresses = [...metaStore.endpoints, ...(metaStore.members ?? []).map(({ clientUrl }) => clientUrl)];
  // Restate's keys have no common prefix.
  return { kind: 'etcd', addresses, prefix: 'prefix' in metaStore ? `${metaStore.prefix}/` : NODES };
}

/** Returns one URL for each server of an ensemble. */
export function splitUrl(url: string): string[] {
  const address = parseZooKeeperUrl(url);
  return address.servers.map((server) => formatZooKeeperUrl({ ...address, servers: [server] }));
}

/**
 * Selects the voters of one member list that the configuration lacks. A configured member with the same name but other
 * addresses may be the voter's new host, or the host that it has left. `isRecorded` means that the caller has a record
 * which distinguishes these, so only the addresses count.
 */
export function listUnconfigured<V extends Voter>(
  metaStore: MetaStoreConfig,
  voters: readonly V[],
  { isRecorded }: { readonly isRecorded: boolean },
): V[] {
  if (metaStore.kind === 'zookeeper') return listUnconfiguredServers(metaStore, voters);
  const members = metaStore.kind === 'etcd' ? (metaStore.members ?? []) : [];
  return voters.filter(({ name, address, clientUrl }) =>
    members.every(
      (one) =>
        (isRecorded || `member.${one.name}` !== name) &&
        one.peerUrl !== address &&
        one.clientUrl !== clientUrl,
    ),
  );
}

/**
 * An id does not identify a host, because a server may have moved with it. If the ensemble has other names for the
 * hosts, a member's `host` must state that name, or a backup must have seen that voter at a configured address.
 */
function listUnconfiguredServers<V extends Voter>(
  config: ZooKeeperMetaStoreConfig,
  voters: readonly V[],
): V[] {
  const { servers } = parseZooKeeperUrl(config.url);
  const unmatched = voters.filter(({ address }) => !isWildcard(address));
  // Several voters may share a host, so each member accounts for only one.
  for (const [index, { myid, host }] of listZooKeeperMembers(config).entries()) {
    const at = unmatched.findIndex(
      ({ name, address }) =>
        (address === servers[index]?.host || address === host) &&
        (myid === undefined || name === `server.${myid}`),
    );
    if (at >= 0) unmatched.splice(at, 1);
  }
  return unmatched;
}

/** A server's own line may have a wildcard instead of its address. */
function isWildcard(address: string): boolean {
  return address === '0.0.0.0' || address === '::';
}
