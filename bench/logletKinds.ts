import { setTimeout as sleep } from 'node:timers/promises';
import { DrError } from '../src/core/errors.ts';
import { logId } from '../src/core/ids.ts';
import { findZooKeeper } from '../src/engines/metastore/zookeeper/server.ts';
import type { VirtualLog } from '../src/log/client/virtualLog.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, connectTo, LOG } from './harness/cluster.ts';
import { type Measured, statisticsOf, timed } from './harness/measure.ts';

const PAYLOAD = new Uint8Array(200);
const KINDS = ['native', 'zookeeper'] as const;
type Kind = (typeof KINDS)[number];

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
    const flags = ['--servers', '3', '--durability', 'majority', '--zookeeper'];
    const cluster = await BenchCluster.up(setting, 'kinds', ...flags);
    const logs = {
      native: await cluster.create(logId('native')),
      zookeeper: await cluster.create(logId('zk')),
    };
    await logs.zookeeper.reconfigure({ kind: 'zookeeper' });
    const lines: Line[] = [];
    for (const writers of [1, 16]) lines.push(...(await compareAppends(setting, logs, writers)));
    lines.push(...(await measureSwitches(setting, cluster)));
    const notes = [
      'Delos (OSDI 2020) reports a 5 times lower p99 for its native loglet than for ZooKeeper',
      'the writers share one client, which merges concurrent appends; ' +
        'the pause is the longest append during a switch that another client makes',
    ];
    return { lines, notes };
  },
};

/**
 * Alternates between the kinds, so that both see the same noise. The first round warms up Node and the JVMs.
 */
async function compareAppends(
  { quick, say }: Setting,
  logs: Readonly<Record<Kind, VirtualLog>>,
  writers: number,
): Promise<Line[]> {
  const what = `${writers} × ${PAYLOAD.length} B`;
  say(what);
  const samples: Record<Kind, number[][]> = { native: [], zookeeper: [] };
  for (let round = 0; round <= (quick ? 1 : 5); round += 1)
    for (const kind of KINDS) {
      const until = performance.now() + (quick ? 500 : round === 0 ? 6_000 : 2_000);
      const loops = Array.from({ length: writers }, () => write(logs[kind], () => performance.now() < until));
      const latencies = (await Promise.all(loops)).flat();
      if (round > 0) samples[kind].push(latencies);
    }
  const native = await statisticsOf(samples.native.flat());
  const zookeeper = await statisticsOf(samples.zookeeper.flat());
  return (['median', 'p99'] as const).map((statistic) => ({
    what: `native append, ${what}, ${statistic === 'median' ? 'p50' : 'p99'}`,
    ours: showing(native, statistic),
    peer: { name: 'ZooKeeper loglet', measured: showing(zookeeper, statistic) },
    ratio: native[statistic] / zookeeper[statistic],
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
  for (let round = 0; round < (quick ? 2 : 30); round += 1)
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
