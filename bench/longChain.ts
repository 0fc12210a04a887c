import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Chain, lastSegment } from '../src/core/chain.ts';
import { encodeRegister } from '../src/core/codec/chain.ts';
import { logId, recoveryId } from '../src/core/ids.ts';
import { systemRandom } from '../src/system/machine.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, LOG } from './harness/cluster.ts';
import { etcdMissing } from './harness/etcdPeer.ts';
import { fillStores } from './harness/filledStores.ts';
import { statisticsOf } from './harness/measure.ts';
import { vlogDr } from './harness/programs.ts';

const SEGMENTS = 20_000;
const VERSIONS = 1_000;
const REPOSITORY_MB = 30;
const RECONFIGURE_MS = 5_000;
const RECONFIGURATIONS = 5;
const LONG = logId('long-1');

/** Measures one log that is never trimmed: its register on etcd, its recovery, and its snapshots. */
export const longChain: Benchmark = {
  name: 'long-chain',
  isFullOnly: true,
  async run(setting) {
    const missing = etcdMissing();
    const lines = missing.length === 0 ? await onEtcd(setting) : [];
    return { lines: [...lines, ...(await snapshots(setting))], missing };
  },
};

async function onEtcd(setting: Setting): Promise<Line[]> {
  const segments = setting.segments ?? SEGMENTS;
  const long = await recover(setting, segments);
  const what = `${segments.toLocaleString('en')} segments on etcd`;
  const goal = { says: `≤ ${RECONFIGURE_MS / 1_000} s`, met: long.reconfigure <= RECONFIGURE_MS };
  const reconfigure = { what: `${what}: reconfigure`, ours: await statisticsOf(long.reconfigurations), goal };
  if (setting.goalsOnly) return [reconfigure];
  const short = await recover(setting, Math.ceil(segments / 10));
  const growth = async (step: 'reconfigure' | 'plan' | 'rebuild'): Promise<Line> => {
    const times = long[step] / short[step];
    return { what: `${step}, ten times the segments`, ours: await statisticsOf([times], '×') };
  };
  return [
    {
      what: `${what}: register`,
      ours: await statisticsOf([long.registerKb], 'kB'),
    },
    reconfigure,
    { what: `${what}: plan after a fence`, ours: await statisticsOf([long.plan], 'ms') },
    {
      what: `${what}: rebuild, one server dead`,
      ours: await statisticsOf([long.rebuild], 'ms'),
    },
    await growth('reconfigure'),
    await growth('plan'),
    await growth('rebuild'),
  ];
}

/**
 * Reconfigures a long log, loses the MetaStore and a server, and rebuilds the log. Throws if any of it fails.
 */
async function recover(setting: Setting, segments: number) {
  setting.say(`writing ${segments} segments`);
  const flags = ['--servers', '5', '--zones', '3', '--metastore', 'etcd'];
  const cluster = await BenchCluster.up(setting, `of-${segments}`, ...flags);
  const { metaStore, logServers } = cluster.connection.cluster;
  for (const chain of await fillStores(cluster, { logs: 1, segmentsPerLog: segments, prefix: 'long-' }))
    await metaStore.compareAndSet(LONG, undefined, chain);
  const run = async (...args: string[]): Promise<number> => {
    const options = { stdoutFile: join(setting.dir, 'result.json'), mayFail: true };
    // The sandbox's short timeout can expire on a busy machine. A longer timeout does not affect the result,
    // because the dead server refuses connections immediately.
    const common = ['--json', '--config', cluster.config, '--request-timeout', '30000'];
    const { ms, residentMb, code, stderr } = await vlogDr([...args, ...common], options);
    setting.say(`${args.join(' ')}: ${Math.round(ms)} ms, ${Math.round(residentMb)} MB`);
    if (code === 0) return ms;
    const output = `${stderr.slice(-2_000)}${(await readFile(options.stdoutFile, 'utf8')).slice(-2_000)}`;
    throw new Error(`${args.join(' ')} ended with ${code}: ${output}`);
  };
  const register = async (length: number): Promise<Chain> => {
    const chain = await metaStore.get(LONG);
    if (chain?.segments.length === length) return chain;
    throw new Error(`the register has ${chain?.segments.length} segments instead of ${length}`);
  };
  const reconfigurations: number[] = [];
  while (reconfigurations.length < RECONFIGURATIONS)
    reconfigurations.push(await run('reconfigure', LONG, '--apply', '--yes'));
  const { median: reconfigure } = await statisticsOf(reconfigurations);
  const [member] = lastSegment(await register(segments + RECONFIGURATIONS)).nodeset;
  // An interrupted recovery leaves this fence. The plan must then rule out a hidden successor of every
  // segment.
  const fence = { number: 2, recoveryId: recoveryId(systemRandom().ulid()) };
  for (const [id, server] of logServers)
    if (!(await server.adopt(fence)).ok) throw new Error(`${id} refused the fence`);
  await cluster.sandbox('kill', member?.serverId ?? '');
  await cluster.sandbox('lose-metastore');
  const plan = await run('rebuild-metastore', '--from-loglets');
  const rebuild = await run('rebuild-metastore', '--from-loglets', '--apply', '--yes');
  const registerKb = encodeRegister(LONG, await register(segments + RECONFIGURATIONS + 1)).length / 1_000;
  await cluster.sandbox('down', '--delete');
  return { reconfigure, reconfigurations, plan, rebuild, registerKb };
}

/** Reconfigures a log until it has `VERSIONS` versions. Each reconfiguration writes a snapshot. */
async function snapshots(setting: Setting): Promise<Line[]> {
  setting.say(`writing ${VERSIONS} versions`);
  const repository = join(setting.dir, 'repository');
  const flags = ['--servers', '5', '--zones', '3', '--repo', `file://${repository}`];
  const cluster = await BenchCluster.up(setting, 'versions', ...flags, '--repo-mode', 'required');
  const log = cluster.log(LOG);
  const bytesAt = async (version: number): Promise<number> => {
    for (let now = (await log.chain()).version; now < version; now += 1) await log.reconfigure({});
    return await directoryBytes(repository);
  };
  const half = await bytesAt(VERSIONS / 2);
  const whole = await bytesAt(VERSIONS);
  await vlogDr(['backups', 'verify', '--config', cluster.config]);
  const megabytes = whole / 1e6;
  return [
    {
      what: `repository after ${VERSIONS.toLocaleString('en')} untrimmed versions`,
      ours: await statisticsOf([megabytes], 'MB'),
      goal: { says: `≤ ${REPOSITORY_MB} MB`, met: megabytes <= REPOSITORY_MB },
    },
    {
      what: `added by each of the last ${VERSIONS / 2} versions`,
      ours: await statisticsOf([(whole - half) / (VERSIONS / 2) / 1_000], 'kB'),
    },
  ];
}

async function directoryBytes(dir: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(dir, { recursive: true })) {
    const entry = await stat(join(dir, name));
    if (entry.isFile()) bytes += entry.size;
  }
  return bytes;
}
