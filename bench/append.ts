import { Batcher } from '../src/log/http/batches.ts';
import { Etcd } from '../test/support/etcd.ts';
import type { Benchmark, Line, Setting } from './harness/benchmark.ts';
import { BenchCluster } from './harness/cluster.ts';
import { EtcdClient, requireEtcd } from './harness/etcdPeer.ts';
import { compare } from './harness/lines.ts';
import { statisticsOf } from './harness/measure.ts';

const CLIENTS = 64;
const CASES = [{ bytes: 200, goal: { least: 0.9 } }, { bytes: 4_096 }];

/** Sends one entry as the given client, and resolves when the entry is durable. */
type Send = (client: number, payload: Uint8Array) => Promise<unknown>;

/**
 * Compares durable appends with durable etcd puts. Both sides have three servers, use fsync, and merge concurrent
 * writes. vlog-dr waits for all three servers (policy `all`), and etcd waits for a majority.
 */
export const append: Benchmark = {
  name: 'append',
  async run(setting) {
    await requireEtcd(setting);
    const [toLog, toEtcd] = [await startLog(setting), await startEtcd(setting)];
    const [rounds, turnMs] = setting.quick ? [1, 100] : [5, 2_000];
    const lines: Line[] = [];
    for (const { bytes, goal } of CASES) {
      const [ours, theirs]: [number[], number[]] = [[], []];
      // The first turn of each side warms it up.
      for (const send of [toLog, toEtcd]) await measureRate(send, bytes, turnMs);
      for (let round = 0; round < rounds; round += 1) {
        ours.push(await measureRate(toLog, bytes, turnMs));
        theirs.push(await measureRate(toEtcd, bytes, turnMs));
      }
      const [rate, peer] = [await statisticsOf(ours, 'entries/s'), await statisticsOf(theirs, 'entries/s')];
      lines.push(
        compare(`${CLIENTS} clients, entries of ${bytes} B`, rate, ['etcd with batching', peer], goal),
      );
    }
    return { lines };
  },
};

/** Each client waits for one entry before it sends the next. Returns the entries per second. */
async function measureRate(send: Send, bytes: number, forMs: number): Promise<number> {
  const payload = Buffer.alloc(bytes, 'x');
  const began = performance.now();
  let sent = 0;
  await Promise.all(
    Array.from({ length: CLIENTS }, async (_, client) => {
      for (; performance.now() < began + forMs; sent += 1) await send(client, payload);
    }),
  );
  return (1_000 * sent) / (performance.now() - began);
}

async function startLog(setting: Setting): Promise<Send> {
  const cluster = await BenchCluster.up(setting, 'append', '--servers', '3');
  const logs = Array.from({ length: CLIENTS }, () => cluster.log());
  return async (client, payload) => {
    const result = await logs[client]?.append([payload]);
    if (result?.outcome !== 'acknowledged') throw new Error(`an append was ${result?.outcome}`);
  };
}

/** etcd's default limit on the operations of a transaction. */
const PUTS_PER_TRANSACTION = 128;

async function startEtcd(setting: Setting): Promise<Send> {
  const etcd = await Etcd.start({ members: setting.quick ? 1 : 3 });
  setting.defer(() => etcd.stop());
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
  return (_, payload) => batcher.ask(payload);
}
