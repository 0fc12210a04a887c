import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { sumBy } from '../src/core/compare.ts';
import { logId } from '../src/core/ids.ts';
import { TaskPool } from '../src/system/concurrency.ts';
import { BASELINE, buildBaseline } from './harness/baseline.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { type Cost, measureCost } from './harness/cost.ts';
import { requireEtcd } from './harness/etcdPeer.ts';
import { atMost, compare } from './harness/lines.ts';
import { single, statisticsOf } from './harness/measure.ts';
import { BIN, ROOT, runProgram } from './harness/programs.ts';

const GOAL = { requests: 1_500, assessments: { most: 6 }, assessCpu: { most: 0.7 } };

/** Rebuilds the registers of a thousand logs after etcd's data and one of five servers are lost. */
export const manyLogs: Benchmark = {
  name: 'many-logs',
  async run(setting) {
    await requireEtcd(setting);
    return {
      lines: [
        ...(await measure(setting, 'no repository')),
        ...(await measure(
          setting,
          'repository in a directory',
          '--repo',
          `file://${setting.dir}/repository`,
        )),
      ],
    };
  },
};

async function measure(setting: Setting, variant: string, ...flags: string[]): Promise<Line[]> {
  const [logs, rounds] = setting.quick ? [10, 1] : [1_000, 3];
  const what = `${logs.toLocaleString('en')} logs, ${variant}`;
  setting.say(what);
  const cluster = await BenchCluster.up(setting, 'cluster', '--logs', '0', '--metastore', 'etcd', ...flags);
  await createLogs(cluster, logs);
  const assessWith = (bin: string) =>
    measureCost(() => runProgram(process.execPath, [bin, 'assess', '--config', cluster.config]));
  const baselineBin = await buildBaseline();
  const ours: Cost[] = [];
  const baseline: Cost[] = [];
  while (ours.length < rounds) {
    ours.push(await assessWith(BIN));
    baseline.push(await assessWith(baselineBin));
  }
  await cluster.sandbox('kill', 's2');
  await cluster.sandbox('lose-metastore');
  const { ms, requests } = await rebuild(cluster);
  await cluster.sandbox('down', '--delete');
  const assess = await statisticsOf(ours.map((cost) => cost.ms));
  const cpu = (costs: readonly Cost[]) =>
    statisticsOf(
      costs.map(({ cpuMs }) => cpuMs / 1_000),
      's',
    );
  return [
    compare(`${what}: time`, single(ms), ['`assess` before the loss', assess], GOAL.assessments),
    atMost(`${what}: requests`, single(requests, 'requests'), GOAL.requests),
    compare(
      `${what}: CPU time of \`assess\``,
      await cpu(ours),
      [BASELINE.name, await cpu(baseline)],
      GOAL.assessCpu,
    ),
  ];
}

/** Counts the requests to the MetaStore and the servers, including those to the dead server. */
async function rebuild({ dir, config }: BenchCluster): Promise<{ ms: number; requests: number }> {
  const counter = `--import=${pathToFileURL(join(ROOT, 'test', 'support', 'countRequests.mjs'))}`;
  const env = { REQUEST_COUNTS: join(dir, 'requests.json') };
  const args = ['rebuild-metastore', '--from-loglets', '--apply', '--yes', '--config', config];
  const { ms } = await runProgram(process.execPath, [counter, BIN, ...args], { env });
  const counts = JSON.parse(await readFile(env.REQUEST_COUNTS, 'utf8')) as Record<string, number>;
  return { ms, requests: sumBy(Object.values(counts), (count) => count) };
}

/**
 * Logs that are created concurrently share their requests. `sandbox up --logs` creates only a few at a time.
 */
const CREATED_AT_A_TIME = 250;

async function createLogs(cluster: BenchCluster, count: number): Promise<void> {
  const { snapshots } = cluster.connection.cluster;
  const logIds = Array.from({ length: count }, (_, index) => logId(String(index + 1)));
  await TaskPool.each(logIds, CREATED_AT_A_TIME, (id) => cluster.create(id, snapshots && { snapshots }));
}
