import { Batcher } from '../src/log/http/batches.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { EtcdClient, etcdMissing, startEtcd } from './harness/etcdPeer.ts';
import { interleaved, type Measured, statisticsOf } from './harness/measure.ts';

const GOAL = 1;
const SMALL_BYTES = 200;

/**
 * A system under test. Its clients run in a closed loop: each sends one entry and waits until it is durable
 * before it sends the next.
 */
interface Contender {
  readonly name: string;
  /** Sends one entry as client `number`. */
  readonly send: (number: number, payload: Uint8Array) => Promise<unknown>;
}

/**
 * Compares durable appends with durable etcd puts. Both sides have three servers and use fsync. vlog-dr waits
 * for all three servers (policy `all`), and etcd waits for a majority.
 */
export const append: Benchmark = {
  name: 'append',
  async run(setting) {
    const { quick, goalsOnly, say } = setting;
    const missing = etcdMissing();
    const contenders = [
      await ours(setting, quick ? 64 : 512),
      ...(missing.length === 0 ? await etcds(setting) : []),
    ];
    const lines: Line[] = [];
    for (const sizeBytes of quick || goalsOnly ? [SMALL_BYTES] : [SMALL_BYTES, 4096]) {
      for (const clients of quick || goalsOnly ? [64] : [1, 64, 512]) {
        say(`${clients} clients, ${sizeBytes} bytes`);
        lines.push(...(await compare(contenders, { sizeBytes, clients, quick })));
      }
    }
    const notes = [
      'vlog-dr merges concurrent appends into one request; "etcd, ' +
        'batched" merges concurrent puts into one transaction in the same way',
      'all clients of one side share one process and its connections; so do those of etcd',
    ];
    return { lines, missing, notes };
  },
};

interface Load {
  readonly sizeBytes: number;
  readonly clients: number;
  readonly quick: boolean;
}

async function compare(contenders: readonly Contender[], load: Load): Promise<Line[]> {
  const rates = new Map<string, number[]>();
  const latencies = new Map<string, number[]>();
  const works = contenders.map((contender) => ({
    name: contender.name,
    run: async () => {
      const { perSecond, samples } = await closedLoop(contender, load);
      rates.set(contender.name, [...(rates.get(contender.name) ?? []), perSecond]);
      latencies.set(contender.name, (latencies.get(contender.name) ?? []).concat(samples));
    },
  }));
  await interleaved(works, { rounds: load.quick ? 1 : 5 });
  const [mine, peer, batched] = contenders.map(({ name }) => name);
  const what = `${load.clients} × ${load.sizeBytes} B`;
  const goal = load.clients === 64 && load.sizeBytes === SMALL_BYTES ? GOAL : undefined;
  const lines = [
    line(`${what}, rate`, await both(rates, [mine, peer], 'entries/s'), {}),
    p99Line(`${what}, latency`, await both(latencies, [mine, peer], 'ms')),
  ];
  if (batched === undefined) return lines;
  return [
    ...lines,
    line(`${what}, rate`, await both(rates, [mine, batched], 'entries/s'), { name: batched, goal }),
  ];
}

async function both(
  samples: ReadonlyMap<string, number[]>,
  names: readonly (string | undefined)[],
  unit: string,
): Promise<{ ours: Measured; peer?: Measured }> {
  const [ours, peer] = await Promise.all(
    names.map((name) => (name === undefined ? undefined : statisticsOf(samples.get(name) ?? [], unit))),
  );
  if (ours === undefined) throw new Error('nothing was measured');
  return { ours: thinned(ours), ...(peer && { peer: thinned(peer) }) };
}

/** Reduces the samples to at most 500. The percentiles still reflect all samples. */
function thinned(measured: Measured): Measured {
  const every = Math.ceil(measured.samples.length / 500);
  return { ...measured, samples: measured.samples.filter((_, index) => index % every === 0) };
}

function line(
  what: string,
  { ours, peer }: { ours: Measured; peer?: Measured },
  { name = 'etcd', goal }: { name?: string; goal?: number | undefined },
): Line {
  if (peer === undefined) return { what, ours };
  const ratio = ours.median / peer.median;
  return {
    what,
    ours,
    peer: { name, measured: peer },
    ratio,
    ...(goal !== undefined && { goal: { says: `≥ ${goal} ×`, met: ratio >= goal } }),
  };
}

/** Builds a line that shows the 99th percentile in place of the median. */
function p99Line(what: string, { ours, peer }: { ours: Measured; peer?: Measured }): Line {
  const p99 = (one: Measured): Measured => ({ ...one, median: one.p99 });
  if (peer === undefined) return { what: `${what} p99`, ours: p99(ours) };
  const ratio = ours.p99 / peer.p99;
  return {
    what: `${what} p99`,
    ours: p99(ours),
    peer: { name: 'etcd', measured: p99(peer) },
    ratio,
  };
}

async function closedLoop(
  { send }: Contender,
  { sizeBytes, clients, quick }: Load,
): Promise<{ perSecond: number; samples: number[] }> {
  const payload = Buffer.alloc(sizeBytes, 'x');
  const samples: number[] = [];
  const began = performance.now();
  const until = began + (quick ? 100 : 3_000);
  await Promise.all(
    Array.from({ length: clients }, async (_, number) => {
      for (let sent = performance.now(); sent < until; sent = performance.now()) {
        await send(number, payload);
        samples.push(performance.now() - sent);
      }
    }),
  );
  return { perSecond: (samples.length / (performance.now() - began)) * 1_000, samples };
}

async function ours(setting: Setting, clients: number): Promise<Contender> {
  const cluster = await BenchCluster.reusable(setting, 'append', '--servers', '3', '--nodeset-size', '3');
  const logs = Array.from({ length: clients }, () => cluster.log());
  // Load the chains before timing starts. A client that knows the chain does not ask the MetaStore again.
  for (const log of logs) await log.chain();
  return {
    name: 'vlog-dr',
    send: async (number, payload) => {
      const result = await logs[number]?.append([payload]);
      if (result?.outcome !== 'acknowledged') throw new Error(`an append was ${result?.outcome}`);
    },
  };
}

/** etcd's default limit on the operations of a transaction. */
const PUTS_PER_TRANSACTION = 128;

async function etcds(setting: Setting): Promise<Contender[]> {
  const etcd = await startEtcd(setting, setting.quick ? 1 : 3);
  // Use one connection for each member, because etcd's own clients balance requests across members.
  const connections = etcd.endpoints.map((endpoint) => new EtcdClient(endpoint));
  setting.defer(async () => {
    for (const connection of connections) connection.close();
  });
  let next = 0;
  const nextKey = () => `entry/${next++}`;
  const connection = (number: number) => connections[number % connections.length];
  let transactions = 0;
  const batcher = new Batcher<Uint8Array, true>({
    weigh: () => 1 / PUTS_PER_TRANSACTION,
    send: async (payloads) => {
      await connection(transactions++)?.putAll(payloads.map((payload) => [nextKey(), payload]));
      return payloads.map(() => true);
    },
  });
  return [
    { name: 'etcd', send: async (number, payload) => await connection(number)?.put(nextKey(), payload) },
    { name: 'etcd, batched', send: (_, payload) => batcher.ask(payload) },
  ];
}
