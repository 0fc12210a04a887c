import { join } from 'node:path';
import { logId } from '../src/core/ids.ts';
import { openFileMetaStore } from '../src/log/metastore/file.ts';
import type { Benchmark, Line } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { etcdMissing } from './harness/etcdPeer.ts';
import { interleaved, type Work } from './harness/measure.ts';

/**
 * Times a reconfiguration (seal, install, activate) on each kind of MetaStore, from the call until the new
 * loglet accepts appends.
 */
export const reconfigure: Benchmark = {
  name: 'reconfigure',
  async run(setting) {
    const cluster = await BenchCluster.reusable(setting, 'file');
    const { clusterId } = cluster.connection.cluster;
    const metaStore = await openFileMetaStore({ dir: join(setting.dir, 'embedded'), clusterId });
    setting.defer(() => metaStore.close());
    const embedded = await cluster.create(logId('embedded'), { metaStore });
    const served = cluster.log();
    const works: Work[] = [
      { name: 'file, embedded', run: () => embedded.reconfigure() },
      { name: 'file, served over HTTP', run: () => served.reconfigure() },
    ];
    const missing = etcdMissing();
    if (missing.length === 0 && !setting.quick) {
      const onEtcd = (await BenchCluster.up(setting, 'etcd', '--metastore', 'etcd')).log();
      works.push({ name: 'etcd, three members', run: () => onEtcd.reconfigure() });
    }
    const found = await interleaved(works, { rounds: setting.quick ? 1 : 100 });
    const lines = [...found].map(([what, ours]): Line => ({ what, ours }));
    return { lines, missing, notes: ['Delos (OSDI 2020) reports tens of milliseconds'] };
  },
};
