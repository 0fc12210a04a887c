import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { logId } from '../src/core/ids.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import { fillStores } from './harness/filledStores.ts';
import { atMost } from './harness/lines.ts';
import { single, statisticsOf } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';

const GOAL = { reconfigureMs: 5_000, repositoryMb: 30 };
const FULL = { segments: 20_000, rounds: 5, versions: 1_000 };
const QUICK = { segments: 300, rounds: 1, versions: 10 };
const SERVERS = ['--servers', '5', '--zones', '3'];
const LONG = logId('long-1');

/** Measures a log that is never trimmed: its reconfiguration on etcd, and the size of its chain snapshots. */
export const longChain: Benchmark = {
  name: 'long-chain',
  async run(setting) {
    await requireEtcd(setting);
    const sizes = setting.quick ? QUICK : FULL;
    return { lines: [await measureReconfigure(setting, sizes), await measureSnapshots(setting, sizes)] };
  },
};

async function measureReconfigure(setting: Setting, { segments, rounds }: typeof FULL): Promise<Line> {
  setting.say(`writing ${segments} segments`);
  const cluster = await BenchCluster.up(setting, 'segments', ...SERVERS, '--metastore', 'etcd');
  const { metaStore } = cluster.connection.cluster;
  for (const chain of await fillStores(cluster, { logs: 1, segmentsPerLog: segments, prefix: 'long-' }))
    await metaStore.compareAndSet(LONG, undefined, chain);
  // A slow run should miss the goal instead of failing with a timeout.
  const args = [
    'reconfigure',
    LONG,
    '--apply',
    '--yes',
    '--request-timeout',
    '30000',
    '--config',
    cluster.config,
  ];
  const samples: number[] = [];
  while (samples.length < rounds) samples.push((await vlogDr(args)).ms);
  const length = (await metaStore.get(LONG))?.segments.length;
  if (length !== segments + rounds)
    throw new Error(`the chain has ${length} of ${segments + rounds} segments`);
  await cluster.sandbox('down', '--delete');
  const what = `\`reconfigure\` with ${segments.toLocaleString('en')} segments on etcd`;
  return atMost(what, await statisticsOf(samples), GOAL.reconfigureMs);
}

/** Each reconfiguration adds a segment, and writes a snapshot of the new version. */
async function measureSnapshots(setting: Setting, { versions }: typeof FULL): Promise<Line> {
  setting.say(`writing ${versions} versions`);
  const repository = join(setting.dir, 'repository');
  const flags = [...SERVERS, '--repo', `file://${repository}`, '--repo-mode', 'required'];
  const cluster = await BenchCluster.up(setting, 'versions', ...flags);
  const log = cluster.log();
  for (let { version } = await log.chain(); version < versions; version += 1) await log.reconfigure({});
  await vlogDr(['backups', 'verify', '--no-data', '--config', cluster.config]);
  const size = single((await directoryBytes(repository)) / 1e6, 'MB');
  return atMost(`repository after ${versions.toLocaleString('en')} versions`, size, GOAL.repositoryMb);
}

async function directoryBytes(dir: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(dir, { recursive: true })) {
    const entry = await stat(join(dir, name));
    if (entry.isFile()) bytes += entry.size;
  }
  return bytes;
}
