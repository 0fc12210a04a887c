import { onTestFinished } from 'vitest';
import { type Broker, startBroker as startEmptyBroker } from '../kafka/broker.ts';
import { runPrinted } from '../kafka/consumerGroups.ts';
import { Partition } from '../kafka/partition.ts';
import { listCommands } from '../kafka/pausedCluster.ts';
import { eventually } from '../restate.ts';
import { startFaultyBroker } from './faultyBroker.ts';
import { Shop } from './shop.ts';

/** The brokers of the running test, by their addresses. */
export const BROKERS = new Map<string, Broker>();

export async function startShop(options: Parameters<Shop['start']>[0] = {}): Promise<Shop> {
  const shop = await Shop.create();
  onTestFinished(() => shop.stop());
  await shop.start(options);
  return shop;
}

/** Starts a broker whose topic `orders` has three partitions, and returns its address. */
export async function startBroker(): Promise<string> {
  const broker = await startEmptyBroker();
  broker.topics.set('orders', [new Partition(), new Partition(), new Partition()]);
  BROKERS.set(broker.address, broker);
  onTestFinished(async () => {
    BROKERS.delete(broker.address);
    await broker.stop();
  });
  return broker.address;
}

export function findPartition(brokers: string, partition: number): Partition {
  return BROKERS.get(brokers).topics.get('orders')[partition];
}

export function toEvents(items: readonly string[], at = Date.now()) {
  return items.map((item) => ({ key: item[0], value: `"${item}"`, at }));
}

export async function sendEvents(brokers: string, partition: number, ...items: string[]): Promise<void> {
  findPartition(brokers, partition).append(toEvents(items));
}

/** Waits until the group `billing` has committed this offset for partition 0. */
export function awaitCommit(brokers: string, offset: bigint) {
  return eventually(
    'the commit',
    async () => BROKERS.get(brokers).groups.get('billing')?.get('orders,0') === offset,
  );
}

export async function readItems(shop: Shop): Promise<string[]> {
  const carts = [...(await shop.read()).values()];
  return carts.flatMap(({ items = '' }) => JSON.parse(Buffer.from(items, 'hex').toString())).sort();
}

/** Starts a shop whose carts receive the events of a topic. */
export async function startSubscribed() {
  const [shop, brokers] = await Promise.all([startShop(), startBroker()]);
  const proxy = await startFaultyBroker(brokers);
  const group = { brokers: proxy.brokers, group: 'billing', topic: 'orders' };
  const sent: string[] = [];
  const send = async (partition: number, ...items: string[]) => {
    await sendEvents(brokers, partition, ...items);
    sent.push(...items);
  };
  const awaitDelivery = (to = shop) =>
    eventually('the events', async () => (await readItems(to)).length >= sent.length);
  await shop.admin('/kafka-clusters', { name: 'events', properties: { 'bootstrap.servers': proxy.brokers } });
  await shop.admin('/subscriptions', {
    source: 'kafka://events/orders',
    sink: 'service://cart/add',
    options: {
      'group.id': 'billing',
      'auto.offset.reset': 'earliest',
      'auto.commit.interval.ms': '200',
      'session.timeout.ms': '6000',
    },
  });
  return { shop, brokers, proxy, group, sent, send, awaitDelivery };
}

export async function rewindAsPrinted(stdout: string, brokers: string, cwd: string): Promise<void> {
  await runPrinted(BROKERS.get(brokers), listCommands(stdout), cwd);
}
