import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { compileTemporarily } from '../.build/compile.js';
import type { Chain } from '../src/core/chain.ts';
import { encodeRegister } from '../src/core/codec/chain.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { EtcdClient, etcdMissing, startEtcd } from './harness/etcdPeer.ts';
import { fillStores } from './harness/filledStores.ts';
import { interleaved, type Measured, statisticsOf, type Work } from './harness/measure.ts';
import { findProgram, runProgram, vlogDr } from './harness/programs.ts';

const SEGMENTS_PER_LOG = 100;
/** The goal for a plan of 100,000 segments. */
const GOAL_MB = 1_000;
const DOWNLOADER = await compileTemporarily('bench/harness/download.ts');
/** With ten times as many segments, planning may take at most `10 * LINEAR` times as long. */
const LINEAR = 1.3;

/** Times the whole command that plans a rebuild of all chains from the loglets alone. */
export const rebuild: Benchmark = {
  name: 'rebuild',
  async run(setting) {
    const missing = etcdMissing();
    const lines: Line[] = [];
    const medians = new Map<number, number>();
    const usual = setting.quick ? [200] : [...(setting.goalsOnly ? [] : [1_000]), 10_000, 100_000];
    for (const segments of setting.segments === undefined ? usual : [setting.segments]) {
      const one = await measure(setting, segments, missing.length === 0 && !setting.goalsOnly);
      lines.push(...one.lines);
      medians.set(segments, one.median);
    }
    const [tenth, whole] = [medians.get(10_000), medians.get(100_000)];
    if (tenth !== undefined && whole !== undefined) lines.push(await growth(whole / tenth));
    return { lines, missing };
  },
};

async function measure(
  setting: Setting,
  segments: number,
  hasEtcd: boolean,
): Promise<{ lines: Line[]; median: number }> {
  setting.say(`writing ${segments} segments`);
  const cluster = await BenchCluster.up(setting, `of-${segments}`, '--servers', '5', '--zones', '3');
  const fill = { logs: segments / SEGMENTS_PER_LOG, segmentsPerLog: SEGMENTS_PER_LOG, prefix: 'log-' };
  const began = performance.now();
  const chains = await fillStores(cluster, fill);
  const resident: number[] = [];
  const works = [
    planning(setting, cluster, resident),
    downloading(cluster),
    ...(hasEtcd ? [await restoring(setting, chains)] : []),
  ];
  setting.say(
    `planning ${segments} segments; the setup took ${Math.round((performance.now() - began) / 1_000)} s`,
  );
  const found = await interleaved(works, { rounds: setting.quick ? 1 : segments > 50_000 ? 2 : 3 });
  await cluster.sandbox('down', '--delete');
  return { lines: await linesOf(segments, found, resident), median: found.get('plan')?.median ?? 0 };
}

async function linesOf(
  segments: number,
  found: ReadonlyMap<string, Measured>,
  resident: readonly number[],
): Promise<Line[]> {
  const [ours, limit, etcd] = [found.get('plan'), found.get('downloads'), found.get('etcd')];
  if (ours === undefined || limit === undefined) throw new Error('nothing was measured');
  const memory = await statisticsOf(resident, 'MB');
  const what = `${segments.toLocaleString('en')} segments`;
  const ratio = ours.median / limit.median;
  return [
    {
      what,
      ours,
      peer: { name: 'five raw downloads', measured: limit },
      ratio,
    },
    ...(etcd === undefined
      ? []
      : [
          {
            what,
            ours,
            peer: { name: 'snapshot restore', measured: etcd },
            ratio: ours.median / etcd.median,
          },
        ]),
    {
      what: `${what}, most resident`,
      ours: memory,
      ...(segments === 100_000 && { goal: { says: `≤ ${GOAL_MB} MB`, met: memory.max <= GOAL_MB } }),
    },
  ];
}

async function growth(times: number): Promise<Line> {
  const ours = await statisticsOf([times], '×');
  const says = `linear: ≤ ${10 * LINEAR} ×`;
  return { what: 'from 10,000 to 100,000 segments', ours, goal: { says, met: times <= 10 * LINEAR } };
}

function planning({ dir }: Setting, cluster: BenchCluster, resident: number[]): Work {
  const stdoutFile = join(dir, 'plan.json');
  return {
    name: 'plan',
    run: async () => {
      const args = ['rebuild-metastore', '--from-loglets', '--json', '--config', cluster.config];
      const { ms, residentMb, code, stderr } = await vlogDr(args, { stdoutFile, mayFail: true });
      if (code !== 0 && code !== 3) throw new Error(`the plan ended with ${code}: ${stderr}`);
      resident.push(residentMb);
      return ms;
    },
  };
}

/**
 * Measures the lower bound for planning: a program fetches the same inventories from all servers concurrently
 * and discards them. This is the time that the servers need, which share the machine with the plan.
 */
function downloading(cluster: BenchCluster): Work {
  // A plan lets each server verify its entries for ten seconds by default.
  const request = JSON.stringify({ checkMs: 10_000 });
  const urls = cluster.logServers.map(({ url }) => `${url}/v1/inventory`);
  return {
    name: 'downloads',
    run: async () => (await runProgram(process.execPath, [DOWNLOADER, request, ...urls])).ms,
  };
}

/** Restores one etcd member from a snapshot that holds the same chains, starts it and reads from it. */
async function restoring(setting: Setting, chains: readonly Chain[]): Promise<Work> {
  const etcd = await startEtcd(setting, 1);
  const endpoint = etcd.endpoints[0] ?? '';
  const filling = new EtcdClient(endpoint);
  for (const chain of chains) await filling.put(`logs/${chain.logId}`, encodeRegister(chain.logId, chain));
  filling.close();
  const etcdctl = findProgram('etcdctl') ?? '';
  const snapshot = join(setting.dir, `chains-${chains.length}.db`);
  await runProgram(etcdctl, ['--endpoints', endpoint, 'snapshot', 'save', snapshot]);
  return {
    name: 'etcd',
    before: async () => {
      await etcd.kill('m1');
      await rm(etcd.dataDirOf('m1'), { recursive: true, force: true });
    },
    run: async () => {
      const began = performance.now();
      await runProgram(etcdctl, ['snapshot', 'restore', snapshot, ...etcd.restoreFlags('m1')]);
      await etcd.begin('m1');
      const reading = new EtcdClient(endpoint);
      const found = await reading.has(`logs/${chains.at(-1)?.logId}`);
      reading.close();
      if (!found) throw new Error('the restored etcd lacks a chain');
      return performance.now() - began;
    },
    after: () => etcd.kill('m1'),
  };
}
