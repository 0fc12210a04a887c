import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadConfig } from '../src/cli/configFile.ts';
import { DrError } from '../src/core/errors.ts';
import { logId } from '../src/core/ids.ts';
import { findZooKeeper } from '../src/engines/metastore/zookeeper/server.ts';
import type { VirtualLog } from '../src/log/client/virtualLog.ts';
import { readServerStatus } from '../src/log/zookeeper/serverStatus.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, connectTo, LOG } from './harness/cluster.ts';
import { type Measured, statisticsOf, timed } from './harness/measure.ts';

const PAYLOAD = new Uint8Array(200);
const KINDS = ['native', 'zookeeper'] as const;
type Kind = (typeof KINDS)[number];

/** The sandbox tunes its JVMs for a fast start. These options restore the optimising compiler and the heap. */
const JVM_OPTIONS = '-XX:TieredStopAtLevel=4 -Xms512m -Xmx512m';
/** A count rather than a time, because Node and the JVM optimise code after a number of calls. */
const WARM_UP_BATCHES = { 1: 15_000, 16: 3_000 } as const;
/** A native store becomes idle after a second. Shorter turns keep its checkpoints out of ZooKeeper's turns. */
const TURN_MS = 500;
/** The 99th percentile depends on a few stalls of the machine, so it needs many turns. */
const TURNS = 40;

/**
 * Compares appends to a native loglet and to a ZooKeeper loglet, and measures the pause that a writer sees
 * when its log moves between them. Both kinds have three servers, use fsync, and wait for a majority.
 */
export const logletKinds: Benchmark = {
  name: 'loglet-kinds',
  isFullOnly: true,
  async run(setting) {
    try {
      await findZooKeeper();
    } catch (error) {
      if (!(error instanceof DrError)) throw error;
      return { lines: [], missing: [`ZooKeeper: ${error.hint}`] };
    }
    const cluster = await startCluster(setting);
    await (await cluster.create(logId('zk'))).reconfigure({ kind: 'zookeeper' });
    const logs = {
      native: await cluster.create(logId('native')),
      zookeeper: await openAtLeader(setting, cluster),
    };
    const lines: Line[] = [];
    for (const writers of [1, 16] as const) lines.push(...(await compareAppends(setting, logs, writers)));
    if (!setting.goalsOnly) lines.push(...(await measureSwitches(setting, cluster)));
    const notes = [
      'Delos (OSDI 2020) reports a 5 times lower p99 for its native loglet than for ZooKeeper',
      'both kinds keep three copies and flush two of them before they acknowledge; ' +
        'the client is connected to the sequencer or to the leader',
      'the writers share one client, which merges concurrent appends; ' +
        'the pause is the longest append during a switch that another client makes',
    ];
    return { lines, notes };
  },
};

async function startCluster(setting: Setting): Promise<BenchCluster> {
  const given = process.env._JAVA_OPTIONS;
  process.env._JAVA_OPTIONS = given ?? JVM_OPTIONS;
  try {
    return await BenchCluster.up(
      setting,
      'kinds',
      '--servers',
      '3',
      '--durability',
      'majority',
      '--zookeeper',
    );
  } finally {
    if (given === undefined) delete process.env._JAVA_OPTIONS;
  }
}

/** A client picks a random member, and a follower would add a hop that the native client does not have. */
async function openAtLeader({ defer }: Setting, cluster: BenchCluster): Promise<VirtualLog> {
  const { zookeeper } = await loadConfig({ config: cluster.config }, {}, cluster.dir);
  const members = zookeeper?.url.match(/[\d.]+:\d+/g) ?? [];
  for (const member of members) {
    const [host = '', port] = member.split(':');
    const status = await readServerStatus({ host, port: Number(port) }, { timeoutMs: 5_000 });
    if (status.state !== 'serving' || status.mode !== 'leader') continue;
    const file = join(cluster.dir, 'leader.yaml');
    await writeFile(file, (await readFile(cluster.config, 'utf8')).replace(members.join(','), member));
    const { connection, disconnect } = await connectTo(file);
    defer(disconnect);
    return cluster.log(logId('zk'), connection.cluster);
  }
  throw new Error('the ensemble has no leader');
}

/** Warms up both kinds, and then alternates between them, so that both see the same noise. */
async function compareAppends(
  { quick, say }: Setting,
  logs: Readonly<Record<Kind, VirtualLog>>,
  writers: keyof typeof WARM_UP_BATCHES,
): Promise<Line[]> {
  const what = `${writers} × ${PAYLOAD.length} B`;
  say(what);
  const samples: Record<Kind, number[][]> = { native: [], zookeeper: [] };
  const run = async (kind: Kind, isRunning: () => boolean): Promise<number[]> =>
    (await Promise.all(Array.from({ length: writers }, () => write(logs[kind], isRunning)))).flat();
  for (const kind of KINDS.toReversed()) {
    let left = writers * (quick ? 100 : WARM_UP_BATCHES[writers]);
    await run(kind, () => left-- > 0);
  }
  for (let turn = 0; turn < (quick ? 1 : TURNS); turn += 1)
    for (const kind of KINDS) {
      const until = performance.now() + TURN_MS;
      samples[kind].push(await run(kind, () => performance.now() < until));
    }
  const native = await statisticsOf(samples.native.flat());
  const zookeeper = await statisticsOf(samples.zookeeper.flat());
  return (['median', 'p99'] as const).map((statistic) => ({
    what: `native append, ${what}, ${statistic === 'median' ? 'p50' : 'p99'}`,
    ours: showing(native, statistic),
    peer: { name: 'ZooKeeper loglet', measured: showing(zookeeper, statistic) },
    ratio: native[statistic] / zookeeper[statistic],
    ...(statistic === 'median' && {
      goal: { says: '≤ 1.2 ×', met: native.median <= 1.2 * zookeeper.median },
    }),
  }));
}

/** Puts a statistic in the place of the median, which the table shows, and keeps at most 500 samples. */
function showing(measured: Measured, statistic: 'median' | 'p99'): Measured {
  const every = Math.ceil(measured.samples.length / 500);
  const samples = measured.samples.filter((_, index) => index % every === 0);
  return { ...measured, median: measured[statistic], samples };
}

/** Appends one entry at a time, and returns the latency of each. */
async function write(log: VirtualLog, isRunning: () => boolean): Promise<number[]> {
  const latencies: number[] = [];
  const appendOne = async (): Promise<void> => {
    const { outcome } = await log.append([PAYLOAD]);
    if (outcome !== 'acknowledged') throw new Error(`the outcome of an append is ${outcome}`);
  };
  while (isRunning()) latencies.push(await timed(appendOne));
  return latencies;
}

/** The operator has its own connections, as it would in another process. */
async function measureSwitches({ quick, say, defer }: Setting, cluster: BenchCluster): Promise<Line[]> {
  say('switches');
  const { connection, disconnect } = await connectTo(cluster.config);
  defer(disconnect);
  const [writer, operator] = [cluster.log(), cluster.log(LOG, connection.cluster)];
  const pauses: Record<Kind, number[]> = { native: [], zookeeper: [] };
  for (let round = 0; round < (quick ? 2 : 20); round += 1)
    for (const kind of KINDS.toReversed()) {
      let isRunning = true;
      const switching = sleep(100)
        .then(() => operator.reconfigure({ kind }))
        .finally(() => {
          isRunning = false;
        });
      const [latencies] = await Promise.all([write(writer, () => isRunning), switching]);
      // The writer may meet the seal only with its next append.
      pauses[kind].push(Math.max(...latencies, await timed(() => writer.append([PAYLOAD]))));
    }
  return [
    { what: 'pause of a writer, native to ZooKeeper', ours: await statisticsOf(pauses.zookeeper) },
    { what: 'pause of a writer, ZooKeeper to native', ours: await statisticsOf(pauses.native) },
  ];
}
