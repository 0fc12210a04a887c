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
import { compare } from './harness/lines.ts';
import { single, statisticsOf, timed } from './harness/measure.ts';

const GOAL = { most: 1.2 };
const PAYLOAD = new Uint8Array(200);
const KINDS = ['native', 'zookeeper'] as const;
type Kind = (typeof KINDS)[number];

/** The sandbox tunes its JVMs for a fast start. These options restore the optimising compiler and the heap. */
const JVM_OPTIONS = '-XX:TieredStopAtLevel=4 -Xms512m -Xmx512m';
/** A count rather than a time, because Node and the JVM optimise code after a number of calls. */
const WARM_UP_APPENDS = 10_000;
/** A native store becomes idle after a second. Shorter turns keep its checkpoints out of ZooKeeper's turns. */
const TURN_MS = 500;
/** The 99th percentile depends on a few stalls of the machine, so it needs many turns. */
const TURNS = 20;

/**
 * Compares appends to a native loglet and to a ZooKeeper loglet, and measures the pause that a writer sees
 * when its log moves between them. Both kinds have three servers, use fsync, and wait for a majority.
 */
export const logletKinds: Benchmark = {
  name: 'loglet-kinds',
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
    return {
      lines: [...(await compareAppends(setting, logs)), ...(await measureSwitches(setting, cluster))],
    };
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
async function openAtLeader({ defer, uses }: Setting, cluster: BenchCluster): Promise<VirtualLog> {
  const { zookeeper } = await loadConfig({ config: cluster.config }, {}, cluster.dir);
  const members = zookeeper?.url.match(/[\d.]+:\d+/g) ?? [];
  for (const member of members) {
    const [host = '', port] = member.split(':');
    const status = await readServerStatus({ host, port: Number(port) }, { timeoutMs: 5_000 });
    if (status.state !== 'serving' || status.mode !== 'leader') continue;
    uses('ZooKeeper', status.version);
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
): Promise<Line[]> {
  say('appends');
  const samples: Record<Kind, number[]> = { native: [], zookeeper: [] };
  for (const kind of KINDS.toReversed()) {
    let left = quick ? 100 : WARM_UP_APPENDS;
    await write(logs[kind], () => left-- > 0);
  }
  for (let turn = 0; turn < (quick ? 1 : TURNS); turn += 1)
    for (const kind of KINDS) {
      const until = performance.now() + TURN_MS;
      samples[kind].push(...(await write(logs[kind], () => performance.now() < until)));
    }
  const [native, zookeeper] = [await statisticsOf(samples.native), await statisticsOf(samples.zookeeper)];
  const [what, peer] = [`native append of ${PAYLOAD.length} B`, 'ZooKeeper loglet'];
  return [
    compare(`${what}, p50`, single(native.median), [peer, single(zookeeper.median)], GOAL),
    compare(`${what}, p99`, single(native.p99), [peer, single(zookeeper.p99)]),
  ];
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
  for (let round = 0; round < (quick ? 1 : 9); round += 1)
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
