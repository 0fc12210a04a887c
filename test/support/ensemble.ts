import { ensembleRule } from '../../src/core/durability.ts';
import { type ServerId, serverId } from '../../src/core/ids.ts';
import { ENSEMBLE_LOCATION, type EnsembleMember } from '../../src/core/native/ensemble.ts';
import { FIRST_GENERATION } from '../../src/core/native/generation.ts';
import type { Cluster } from '../../src/engines/native/cluster.ts';
import type { VirtualLog } from '../../src/log/client/virtualLog.ts';
import { ZooKeeperStore } from '../../src/log/loglets/zookeeper/zooKeeperStore.ts';
import type { LogServer } from '../../src/log/logServer.ts';
import { TestCluster, type World } from './cluster.ts';
import { MemoryZooKeeper } from './memory/zookeeper.ts';
import { operationsOn } from './recovery.ts';

export const ZK = serverId('zk');

export interface EnsembleWorld {
  readonly cluster: TestCluster;
  readonly zookeeper: MemoryZooKeeper;
  /** The states that the ensemble's members report. A test may change them. */
  readonly members: EnsembleMember[];
  readonly ops: Cluster;
  client(): VirtualLog;
}

/**
 * Starts a cluster in memory with an admitted ensemble and one empty log. Its loglets need at least two
 * LogServers.
 */
export async function startWithEnsemble(world: World = {}): Promise<EnsembleWorld> {
  const durability = world.durability ?? { kind: 'all' };
  const nextRules = [{ durability, minNodesetSize: 2, minZones: 0 }, ensembleRule(ZK)];
  const cluster = await TestCluster.empty({ servers: 3, nextRules, ...world });
  const { clusterId, clock, random } = cluster;
  const zookeeper = new MemoryZooKeeper();
  const identity = { serverId: ZK, clusterId, location: ENSEMBLE_LOCATION, software: 'memory' };
  const store = new ZooKeeperStore({ ...identity, session: zookeeper, clock, random, timeoutMs: 5_000 });
  await store.admit(FIRST_GENERATION, (await store.status()).storeId);
  const logServers = new Map<ServerId, LogServer>([...cluster.servers, [ZK, store]]);
  const members: EnsembleMember[] = ['a', 'b', 'c'].map((host) => ({ address: `${host}:2181` }));
  const ops = operationsOn(cluster, {
    logServers,
    locations: new Map([...operationsOn(cluster).locations, [ZK, ENSEMBLE_LOCATION]]),
    ensemble: { serverId: ZK, url: 'zk://a,b,c/test', members: async () => members },
  });
  const client = (): VirtualLog => cluster.client({ logServers });
  await client().create({ clusterId });
  return { cluster, zookeeper, members, ops, client };
}
