import { z } from 'zod';
import type { Frozen } from '../../core/codec/common.ts';
import type { Repository } from '../repository.ts';
import { type CheckedCluster, CheckResults } from './documents.ts';

const storeSchema = z.object({
  kind: z.enum(['etcd', 'zookeeper']),
  /** The client addresses of its members, as URLs. */
  addresses: z.array(z.string()),
  /** etcd only: the keys of the registers begin with this. */
  prefix: z.string().exactOptional(),
});
export type RecordedStore = Frozen<z.infer<typeof storeSchema>>;

const recordSchema = storeSchema.extend({
  /** It differs between any two clusters that were set up separately. */
  identity: z.string(),
  voters: z.array(
    z.object({
      name: z.string(),
      address: z.string(),
      clientUrl: z.string().exactOptional(),
      /** The configuration has listed it at some time, so the operator knows of it. */
      wasConfigured: z.boolean(),
      /** etcd only: its member id. */
      id: z.string().exactOptional(),
      /** etcd no longer lists it, but `etcd --force-new-cluster` may have dropped it with the latest data. */
      isDropped: z.literal(true).exactOptional(),
    }),
  ),
  /** etcd only: the leader and its Raft term. */
  term: z.string().exactOptional(),
  /** When a backup first saw this identity. */
  identifiedAt: z.number().exactOptional(),
  /** etcd only: the identities in earlier records. */
  earlierIdentities: z.array(z.string()).exactOptional(),
  /** The revision or zxid that each member last reported, by its client URL (etcd) or `host:port` (ZooKeeper). */
  revisions: z.record(z.string(), z.string().regex(/^\d+$/)).exactOptional(),
  /** The store that held the registers before this one, and when the change was noticed. */
  former: storeSchema.extend({ until: z.number() }).exactOptional(),
});

/** The etcd or ZooKeeper that held the registers at the last backup, as it described itself. */
export type StoreRecord = Frozen<z.infer<typeof recordSchema>>;

export function openStoreRecords(repository: Repository, cluster: CheckedCluster): CheckResults<StoreRecord> {
  return new CheckResults<StoreRecord>(repository, cluster, 'metastore', recordSchema);
}
