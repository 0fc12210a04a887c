import type { AnyConfig } from '../../../config/config.ts';
import type { MemberList } from './memberList.ts';

export type StoreSettings = Pick<AnyConfig, 'metaStore'> & {
  readonly timeouts: { readonly requestMs: number };
};

/**
 * Asks the MetaStore for its members. Returns `undefined` unless it is an etcd or a ZooKeeper, and throws
 * `PortError` if no member answers.
 */
export async function readMemberList({
  metaStore,
  timeouts,
}: StoreSettings): Promise<MemberList | undefined> {
  if (metaStore.kind === 'etcd')
    return await (await import('./etcd.ts')).readEtcdMembers(metaStore, timeouts.requestMs);
  if (metaStore.kind === 'zookeeper')
    return await (await import('./zookeeper.ts')).readZooKeeperMembers(metaStore, timeouts.requestMs);
  return undefined;
}
