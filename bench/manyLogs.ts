import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { etcdMissing } from './harness/etcdPeer.ts';
import { statisticsOf } from './harness/measure.ts';
import { BIN, ROOT, runProgram, vlogDr } from './harness/programs.ts';

const GOAL = { seconds: 8, requests: 1_500, assessments: 4 };

interface Variant {
  readonly name: string;
  readonly rounds: number;
  /** Flags for `sandbox up`, given a private directory. */
  readonly flags: (dir: string) => readonly string[];
}

/** Rebuilds the registers of a thousand logs after the MetaStore and one of five servers are lost. */
export const manyLogs: Benchmark = {
  name: 'many-logs',
  async run(setting) {
    const missing = etcdMissing();
    const variants: Variant[] = [
      { name: 'file MetaStore', rounds: 3, flags: () => [] },
      { name: 'with a repository', rounds: 2, flags: (dir) => ['--repo', `file://${dir}`] },
      ...(missing.length > 0 ? [] : [{ name: 'on etcd', rounds: 1, flags: () => ['--metastore', 'etcd'] }]),
    ];
    const lines: Line[] = [];
    for (const variant of setting.quick ? variants.slice(0, 1) : variants)
      lines.push(...(await measure(setting, variant)));
    return {
      lines,
      missing,
      notes: ['requests include those to the dead server; the repository is a directory'],
    };
  },
};

async function measure(setting: Setting, variant: Variant): Promise<Line[]> {
  const logs = setting.quick ? 10 : 1_000;
  const samples: Sample[] = [];
  for (let round = 1; round <= (setting.quick ? 1 : variant.rounds); round += 1) {
    setting.say(`${logs} logs, ${variant.name}, round ${round}`);
    samples.push(
      await sample(setting, variant, { logs, name: `${variant.name.split(' ').at(-1)}-${round}` }),
    );
  }
  const statistics = (key: keyof Sample, unit: string) =>
    statisticsOf(
      samples.map((one) => one[key]),
      unit,
    );
  const rebuild = await statistics('rebuild', 's');
  const assess = await statistics('assess', 's');
  const requests = await statistics('requests', 'requests');
  const what = `${logs} logs, one server dead, ${variant.name}`;
  const ratio = rebuild.median / assess.median;
  return [
    { what, ours: requests, goal: { says: `≤ ${GOAL.requests}`, met: requests.max <= GOAL.requests } },
    {
      what,
      ours: rebuild,
      peer: { name: 'assess while healthy', measured: assess },
      ratio,
      goal: { says: `≤ ${GOAL.assessments} ×`, met: ratio <= GOAL.assessments },
    },
    { what, ours: rebuild, goal: { says: `≤ ${GOAL.seconds} s`, met: rebuild.median <= GOAL.seconds } },
  ];
}

interface Sample {
  readonly assess: number;
  readonly rebuild: number;
  readonly requests: number;
}

/** A rebuild changes the chains, so every sample starts its own cluster. */
async function sample(
  setting: Setting,
  { flags }: Variant,
  { logs, name }: { logs: number; name: string },
): Promise<Sample> {
  const own = flags(join(setting.dir, `${name}-repository`));
  const cluster = await BenchCluster.up(setting, name, '--logs', String(logs), ...own);
  const config = ['--config', cluster.config];
  const assess = await vlogDr(['assess', ...config]);
  await cluster.sandbox('kill', 's2');
  await cluster.sandbox('lose-metastore');
  const counter = `--import=${pathToFileURL(join(ROOT, 'test', 'support', 'countRequests.mjs'))}`;
  const env = { REQUEST_COUNTS: join(setting.dir, 'requests.json') };
  const args = ['rebuild-metastore', '--from-loglets', '--apply', '--yes', ...config];
  const rebuild = await runProgram(process.execPath, [counter, BIN, ...args], { env });
  await cluster.sandbox('down', '--delete');
  const counts = JSON.parse(await readFile(env.REQUEST_COUNTS, 'utf8')) as Record<string, number>;
  const requests = Object.values(counts).reduce((sum, count) => sum + count, 0);
  return { assess: assess.ms / 1_000, rebuild: rebuild.ms / 1_000, requests };
}
