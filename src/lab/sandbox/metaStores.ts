import { findZooKeeper } from '../../engines/metastore/zookeeper/server.ts';
import { freePorts } from '../../system/network.ts';
import { describeEtcdMember, etcdProgram } from './etcd.ts';
import { urlOf } from './layout.ts';
import type { SandboxState } from './results.ts';
import { describeZooKeeperMember, designEnsemble, ensembleUrl } from './zookeeper.ts';

type MetaStoreState = SandboxState['metaStore'];
export type MetaStoreKind = Exclude<MetaStoreState['kind'], 'builtin'>;

interface Kind {
  /** Throws `E_PROGRAM_MISSING` if the members' program is not installed. */
  requireProgram?(): Promise<unknown>;
  /** Names the members and allocates their ports. */
  design(): Promise<MetaStoreState>;
  /** How to copy the store by hand, if the sandbox cannot do it. */
  readonly copyHint?: string;
}

/** The smallest etcd cluster that survives the loss of one member. */
const ETCD_MEMBERS = 3;

/** The MetaStores that a sandbox can run as processes of their own. */
export const METASTORES: Readonly<Record<MetaStoreKind, Kind>> = {
  file: {
    design: async () => ({ kind: 'file', members: (await freePorts(1)).map((port) => ({ id: 'm1', port })) }),
  },
  etcd: {
    requireProgram: etcdProgram,
    design: async () => {
      const ports = await freePorts(2 * ETCD_MEMBERS);
      const members = Array.from({ length: ETCD_MEMBERS }, (_, index) => {
        const [port = 0, peerPort = 0] = ports.slice(2 * index);
        return { id: `m${index + 1}`, port, peerPort };
      });
      return { kind: 'etcd', members };
    },
    copyHint:
      'For etcd, run `etcdctl snapshot save copy.db`, ' +
      'and then `vlog-dr force-new-cluster --snapshot copy.db`.',
  },
  zookeeper: {
    requireProgram: findZooKeeper,
    design: async () => ({ kind: 'zookeeper', members: await designEnsemble('m') }),
    copyHint:
      'For ZooKeeper, copy the data directory of a stopped member, ' +
      'and pass the copy to `vlog-dr force-new-cluster --data-dir DIR`.',
  },
};

/**
 * Returns the `metaStore` section of the sandbox's configuration. It lists the local members, so that
 * `force-new-cluster` can run the steps that operators would have to run on real hosts.
 */
export function configureMetaStore({ kind, members }: MetaStoreState, zones: readonly string[]): object {
  const endpoints = members.map(({ port }) => urlOf(port));
  const local = (described: readonly object[]) => ({
    members: described.map((member, index) => ({ ...member, location: zones[index % zones.length] })),
    localRunDir: 'run',
  });
  switch (kind) {
    case 'etcd':
      return { kind, endpoints, ...local(members.map(describeEtcdMember)) };
    case 'zookeeper':
      return { kind, url: ensembleUrl(members), ...local(members.map(describeZooKeeperMember)) };
    default:
      return { kind, endpoints };
  }
}
