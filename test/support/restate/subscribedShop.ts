import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { eventually } from '../restate.ts';
import { startFaultyBroker } from './faultyBroker.ts';
import { Shop } from './shop.ts';

const run = promisify(execFile);
/** Debian installs `confluent_kafka` for this interpreter only. */
const PYTHON = '/usr/bin/python3';
const KAFKA = new URL('./kafka.py', import.meta.url).pathname;

export async function startShop(options: Parameters<Shop['start']>[0] = {}): Promise<Shop> {
  const shop = await Shop.create();
  onTestFinished(() => shop.stop());
  await shop.start(options);
  return shop;
}

export async function startBroker(): Promise<string> {
  const broker = spawn(PYTHON, [KAFKA, 'broker'], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void broker.kill());
  return String((await once(broker.stdout, 'data'))[0]).trim();
}

export async function sendEvents(brokers: string, partition: number, ...items: string[]): Promise<void> {
  await run(PYTHON, [KAFKA, 'send', brokers, String(partition), ...items]);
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

/** Runs the printed command that writes the offsets, and gives its file to Kafka. */
export async function rewindAsPrinted(stdout: string, brokers: string, cwd: string): Promise<void> {
  await run('sh', ['-c', /printf .*/.exec(stdout)?.[0] ?? 'false'], { cwd });
  await commitOffsets(brokers, join(cwd, /--from-file (\S+)/.exec(stdout)?.[1] ?? ''));
}

/** Sets the offsets of the group `billing`. Each line of the file is `TOPIC,PARTITION,OFFSET`. */
export async function commitOffsets(brokers: string, file: string): Promise<void> {
  await run(PYTHON, [KAFKA, 'reset', brokers, 'billing', file]);
}
