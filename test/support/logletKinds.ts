import { lastSegment } from '../../src/core/native/chain.ts';
import { backupData } from '../../src/engines/native/backup/backupData.ts';
import type { SuccessorRequest } from '../../src/log/client/reconfigure/provision.ts';
import { LogArchive } from '../../src/repository/native/data/logArchive.ts';
import { LOG, payloads, type World } from './cluster.ts';
import { startWithEnsemble } from './ensemble.ts';

const LAYOUTS = {
  native: { kind: 'native' },
  striped: { kind: 'striped', stripes: 2 },
  'separately striped': { kind: 'striped', stripes: 2, separateNodesets: true },
  zookeeper: { kind: 'zookeeper' },
} as const satisfies Record<string, SuccessorRequest>;

export type Layout = keyof typeof LAYOUTS;
export const EVERY_LAYOUT = Object.keys(LAYOUTS) as Layout[];

/**
 * Starts four LogServers, an ensemble and a repository in memory. Log 1 has the entry `first` in a native
 * segment, and continues in an empty loglet of the given layout.
 */
export async function logEndingIn(layout: Layout, difference: World = {}) {
  const world = await startWithEnsemble({
    servers: 4,
    nodesetSize: 2,
    snapshots: 'best-effort',
    ...difference,
  });
  const { cluster, zookeeper } = world;
  const archive = new LogArchive({ repository: cluster.repository, clusterId: cluster.clusterId });
  const ops = { ...world.ops, archive };
  const client = () => cluster.client({ logServers: ops.logServers, archive });
  await client().append(payloads('first'));
  const last = lastSegment((await client().reconfigure(LAYOUTS[layout])).chain);
  return {
    ...world,
    ops,
    archive,
    client,
    last,
    append: (...texts: string[]) => client().append(payloads(...texts)),
    backUp: async () => (await backupData({ cluster: ops, archive }, [LOG]))[0],
    /**
     * Copies the data of the last loglet's stores, and returns a function that restarts them from that copy.
     */
    takeCopy(): () => void {
      if (layout === 'zookeeper') return zookeeper.takeCopy();
      const copies = last.nodeset.map(({ serverId }) => cluster.server(serverId).takeCopy());
      return () => {
        for (const putBack of copies) putBack();
      };
    },
  };
}
