import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Benchmark, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { fillStores } from './harness/filledStores.ts';
import { atMost, compare } from './harness/lines.ts';
import { single, statisticsOf } from './harness/measure.ts';
import { type Ran, vlogDr } from './harness/programs.ts';

const GOAL = { megabytes: 1_000, growth: { most: 13 } };
const SEGMENTS_PER_LOG = 100;

/** Times the whole command that plans a rebuild of all chains from the loglets alone. */
export const rebuild: Benchmark = {
  name: 'rebuild',
  async run(setting) {
    const segments = setting.quick ? 1_000 : 100_000;
    const [tenth, whole] = [await measure(setting, segments / 10), await measure(setting, segments)];
    return {
      lines: [
        compare(`plan of ${whole.name}`, whole.time, [tenth.name, tenth.time], GOAL.growth),
        atMost('peak memory', whole.memory, GOAL.megabytes),
      ],
    };
  },
};

async function measure(setting: Setting, segments: number) {
  const name = `${segments.toLocaleString('en')} segments`;
  setting.say(`writing ${name}`);
  const flags = ['--servers', setting.quick ? '3' : '5', '--zones', '3', '--logs', '0'];
  const cluster = await BenchCluster.up(setting, `of-${segments}`, ...flags);
  await fillStores(cluster, {
    logs: segments / SEGMENTS_PER_LOG,
    segmentsPerLog: SEGMENTS_PER_LOG,
    prefix: 'log-',
  });
  setting.say('planning');
  const runs: Ran[] = [];
  while (runs.length < (setting.quick ? 1 : 3)) runs.push(await plan(cluster, segments));
  await cluster.sandbox('down', '--delete');
  const memory = single(Math.max(...runs.map(({ residentMb }) => residentMb)), 'MB');
  return { name, time: await statisticsOf(runs.map(({ ms }) => ms)), memory };
}

/** Throws unless the plan proves every segment. */
async function plan({ dir, config }: BenchCluster, segments: number): Promise<Ran> {
  const stdoutFile = join(dir, 'plan.json');
  // The default timeout can be too short for five busy servers that share the machine.
  const args = ['rebuild-metastore', '--from-loglets', '--json', '--request-timeout', '30000'];
  const ran = await vlogDr([...args, '--config', config], { stdoutFile });
  const { logs } = JSON.parse(await readFile(stdoutFile, 'utf8')) as {
    logs: { verdict: string; segments: unknown[] }[];
  };
  const proven = logs.flatMap((log) => (log.verdict === 'proven' ? log.segments : [])).length;
  if (proven !== segments) throw new Error(`the plan proves ${proven} of ${segments} segments`);
  return ran;
}
