import { lastSegment } from '../../../../src/core/native/chain.ts';
import { backupData } from '../../../../src/engines/native/backup/backupData.ts';
import type { SuccessorRequest } from '../../../../src/log/client/reconfigure/provision.ts';
import { openLoglet } from '../../../../src/log/loglets/kinds.ts';
import { LogArchive } from '../../../../src/repository/native/data/logArchive.ts';
import { LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { type LogletWorld, logletContract } from '../../../support/contract/loglet.ts';
import { startWithEnsemble } from '../../../support/ensemble.ts';
import { operationsOn } from '../../../support/recovery.ts';
import { restoreLog } from '../../../support/repairs.ts';

async function worldOf(request: SuccessorRequest): Promise<LogletWorld & { cluster: TestCluster }> {
  const cluster = await TestCluster.start({ servers: 9, durability: { kind: 'majority' } });
  const log = cluster.client();
  // The loglet then starts at a position that is not a multiple of its number of stripes.
  await log.append(payloads('before'));
  const { chain } = await log.reconfigure(request);
  const loglet = openLoglet(lastSegment(chain), cluster.servers);
  return {
    cluster,
    loglet,
    logId: LOG,
    generation: chain.generation,
    sleep: (ms) => cluster.clock.sleep(ms),
  };
}

logletContract('native', () => worldOf({ kind: 'native' }));
logletContract('one stripe', () => worldOf({ kind: 'striped', stripes: 1 }));
logletContract('four stripes on shared servers', () => worldOf({ kind: 'striped', stripes: 4 }));
logletContract('three stripes on separate nodesets', () =>
  worldOf({ kind: 'striped', stripes: 3, separateNodesets: true }),
);

logletContract('ZooKeeper', async () => {
  const { cluster, ops, client } = await startWithEnsemble();
  await client().append(payloads('before'));
  const { chain } = await client().reconfigure({ kind: 'zookeeper' });
  const loglet = openLoglet(lastSegment(chain), ops.logServers);
  return { loglet, logId: LOG, generation: chain.generation, sleep: (ms) => cluster.clock.sleep(ms) };
});

logletContract('archive', async () => {
  const world = await worldOf({ kind: 'native' });
  const { cluster, loglet } = world;
  const ended = async () => {
    const members = loglet.segment.nodeset.map(({ serverId }) => serverId);
    await cluster.client().reconfigure({ exclude: members });
    const archive = new LogArchive({ repository: cluster.repository, clusterId: cluster.clusterId });
    const deps = { cluster: operationsOn(cluster, { archive }), archive };
    await backupData(deps, [LOG]);
    for (const id of members) cluster.server(id).kill();
    await restoreLog(deps);
    const segment = (await cluster.metaStore.get(LOG))?.segments[1];
    if (segment?.kind !== 'archive') throw new Error('the segment was not restored');
    return openLoglet(segment, cluster.servers, { archive, logId: LOG });
  };
  return { ...world, ended };
});
