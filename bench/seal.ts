import { type Chain, lastSegment } from '../src/core/chain.ts';
import { openLoglet } from '../src/log/loglets/kinds.ts';
import type { LogServer } from '../src/log/logServer.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster, connectTo } from './harness/cluster.ts';
import { fillStores } from './harness/filledStores.ts';
import { type Measured, statisticsOf, timed } from './harness/measure.ts';

/** Two of the five servers are paused with SIGSTOP, so they accept connections but never reply. */
const SILENT = ['s4', 's5'];

interface Samples {
  readonly alive: number[];
  readonly silent: number[];
  readonly limit: number[];
}

/**
 * Seals the last loglets of many logs at once, as after the loss of a region: first with all servers running,
 * then with two unreachable.
 */
export const seal: Benchmark = {
  name: 'seal',
  async run(setting) {
    const counts = setting.quick ? [10] : [10, 100, 1_000];
    const rounds = setting.quick ? 1 : 5;
    const cluster = await BenchCluster.up(setting, 'one', '--servers', '5');
    const timeoutMs = cluster.connection.config.timeouts.requestMs;
    const lines: Line[] = [];
    for (const logs of counts) {
      setting.say(`${logs} logs`);
      const samples = await measure(setting, cluster, { logs, rounds });
      lines.push(...(await linesOf(samples, logs)));
    }
    return {
      lines,
      notes: [
        `an unreachable server costs one timeout, here ${timeoutMs} ms, ` +
          'during which the other servers do their work',
      ],
    };
  },
};

async function measure(
  setting: Setting,
  cluster: BenchCluster,
  { logs, rounds }: { logs: number; rounds: number },
): Promise<Samples> {
  const samples: Samples = { alive: [], silent: [], limit: [] };
  // Sealing is permanent, so every sample needs its own logs.
  const all = await fillStores(cluster, {
    logs: logs * rounds * 3,
    segmentsPerLog: 1,
    prefix: `seal-${logs}-`,
  });
  for (let round = 0; round < rounds; round += 1) {
    const mine = () => all.splice(0, logs);
    samples.alive.push(await withNewClient(cluster, (servers) => sealAll(servers, mine())));
    samples.limit.push(await withNewClient(cluster, (servers) => oneRoundTrip(servers, mine())));
    await cluster.sandbox('pause', ...SILENT);
    samples.silent.push(await withNewClient(cluster, (servers) => sealAll(servers, mine())));
    await cluster.sandbox('resume', ...SILENT);
    setting.say(`round ${round + 1} of ${rounds}`);
  }
  return samples;
}

type Servers = ReadonlyMap<LogServer['serverId'], LogServer>;

/**
 * Times an action with a new client. Like a newly started command, the client does not yet know which servers
 * are unreachable.
 */
async function withNewClient(
  cluster: BenchCluster,
  action: (servers: Servers) => Promise<unknown>,
): Promise<number> {
  const { connection, disconnect } = await connectTo(cluster.config);
  try {
    return await timed(() => action(connection.cluster.logServers));
  } finally {
    await disconnect();
  }
}

async function sealAll(servers: Servers, chains: readonly Chain[]): Promise<void> {
  const surveys = await Promise.all(
    chains.map((chain) => openLoglet(lastSegment(chain), servers).seal(chain.generation)),
  );
  if (surveys.some(({ copies }) => copies.every(({ state }) => !state.sealed)))
    throw new Error('a loglet was not sealed');
}

/** The lower bound: each server receives a single request that covers all of its loglets. */
async function oneRoundTrip(servers: Servers, chains: readonly Chain[]): Promise<void> {
  const generation = chains[0]?.generation;
  if (generation === undefined) return;
  await Promise.all(
    [...servers].map(([id, server]) => {
      const held = chains
        .map(lastSegment)
        .filter(({ nodeset }) => nodeset.some((one) => one.serverId === id));
      return server.seal(
        generation,
        held.map(({ logletId }) => logletId),
      );
    }),
  );
}

async function linesOf(samples: Samples, logs: number): Promise<Line[]> {
  const alive = await statisticsOf(samples.alive);
  const limit = await statisticsOf(samples.limit);
  const silent = await statisticsOf(samples.silent);
  const line = (what: string, ours: Measured, name: string, measured: Measured): Line => ({
    what: `${logs} logs, ${what}`,
    ours,
    peer: { name, measured },
    ratio: ours.median / measured.median,
  });
  return [
    line('all alive', alive, 'one request to each server', limit),
    line('two of five unreachable', silent, 'all alive', alive),
  ];
}
