import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readCommittedOffsets } from '../../../src/engines/restate/client/kafka.ts';
import type { RestateContext } from '../../../src/engines/restate/context.ts';
import { completeOffsets } from '../../../src/engines/restate/load/kafkaOffsets.ts';
import { GrpcRestateCluster } from '../../../src/engines/restate/restateCluster.ts';
import { StandbyFollowerProcess } from '../../support/restate/dataFollower.ts';
import { Shop } from '../../support/restate/shop.ts';
import { eventually } from '../../support/restate.ts';

const run = promisify(execFile);
/** Debian installs `confluent_kafka` for this interpreter only. */
const PYTHON = '/usr/bin/python3';
const KAFKA = new URL('../../support/restate/kafka.py', import.meta.url).pathname;
const APPLY = ['--apply', '--yes'];

async function startShop(options: Parameters<Shop['start']>[0] = {}): Promise<Shop> {
  const shop = await Shop.create();
  onTestFinished(() => shop.stop());
  await shop.start(options);
  return shop;
}

async function startBroker(): Promise<string> {
  const broker = spawn(PYTHON, [KAFKA, 'broker'], { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void broker.kill());
  return String((await once(broker.stdout, 'data'))[0]).trim();
}

async function readItems(shop: Shop): Promise<string[]> {
  const carts = [...(await shop.read()).values()];
  return carts.flatMap(({ items = '' }) => JSON.parse(Buffer.from(items, 'hex').toString())).sort();
}

/** Starts a shop whose carts receive the events of a topic. */
async function startSubscribed() {
  const [shop, brokers] = await Promise.all([startShop(), startBroker()]);
  const group = { brokers, group: 'billing', topic: 'orders' };
  const sent: string[] = [];
  const send = async (partition: number, ...items: string[]) => {
    await run(PYTHON, [KAFKA, 'send', brokers, String(partition), ...items]);
    sent.push(...items);
  };
  const awaitDelivery = (to = shop) =>
    eventually('the events', async () => (await readItems(to)).length >= sent.length);
  await shop.admin('/kafka-clusters', { name: 'events', properties: { 'bootstrap.servers': brokers } });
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
  return { shop, brokers, group, sent, send, awaitDelivery };
}

/** Runs the printed command that writes the offsets, and gives its file to Kafka. */
async function rewindAsPrinted(stdout: string, brokers: string, cwd: string): Promise<void> {
  await run('sh', ['-c', /printf .*/.exec(stdout)?.[0] ?? 'false'], { cwd });
  await run(PYTHON, [KAFKA, 'reset', brokers, 'billing', /--from-file (\S+)/.exec(stdout)?.[1] ?? ''], {
    cwd,
  });
}

test('subscriptions stay paused until their group is rewound, and then deliver every event once', async () => {
  const { shop, brokers, group, sent, send, awaitDelivery } = await startSubscribed();
  await shop.follow();
  await send(0, 'a1', 'b1', 'c1');
  await send(2, 'd1');
  await awaitDelivery();
  const moment = await shop.markMoment();
  await send(0, 'a2', 'b2');
  await send(1, 'c2');
  await awaitDelivery();
  await eventually('the commits', async () => (await readCommittedOffsets(group)).at(0)?.offset === 5n);
  await shop.awaitArchived();
  await shop.loseDisk();
  await send(0, 'a3');

  const restored = await shop.json(3, 'restore', '--to', moment, ...APPLY);
  const offsets = ['3', '0', '1'].map((offset, partition) => ({ partition, offset }));
  expect(restored).toMatchObject({
    subscriptions: [{ ...group, offsets }],
    pausedSubscriptions: [{ offsets, position: 'ahead', isResumed: false }],
  });
  // The restored state alone gives the same offsets for the partitions of which it has events.
  const cluster = new GrpcRestateCluster({ addresses: [shop.address], requestTimeoutMs: 10_000 });
  onTestFinished(() => cluster.close());
  const subscription = { ...restored.subscriptions[0], offsets: [] };
  expect(await completeOffsets({ cluster } as unknown as RestateContext, subscription, [])).toEqual([
    { partition: 0, offset: 3n },
    { partition: 2, offset: 1n },
  ]);

  await shop.deploy('second');
  const { stderr } = await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY);
  expect(stderr).toContain('--accept-loss billing');
  expect(await readItems(shop)).toEqual(['a1', 'b1', 'c1', 'd1']);

  const { stdout } = await shop.must(3, 'restore', '--resume-subscriptions');
  await rewindAsPrinted(stdout, brokers, shop.dir);
  expect(await shop.json(0, 'restore', '--resume-subscriptions', ...APPLY)).toMatchObject({
    subscriptions: [{ position: 'rewound', isResumed: true }],
  });
  await awaitDelivery();
  expect(await readItems(shop)).toEqual(sent.sort());
  expect(await shop.json(0, 'restore', '--resume-subscriptions')).toMatchObject({ subscriptions: [] });
});

test('a failover pauses the subscriptions, and delivers the events that only production had received', async () => {
  const { shop, brokers, group, sent, send, awaitDelivery } = await startSubscribed();
  await shop.follow();
  const standby = await startShop({ standbyOf: shop });
  const follower = new StandbyFollowerProcess(standby.config);
  onTestFinished(async () => void (await follower.stop('SIGKILL')));
  await follower.until('following');
  await send(0, 'a1', 'b1');
  await awaitDelivery();
  await shop.awaitArchived();
  await shop.stopFollowing();
  await send(0, 'a2', 'b2');
  await awaitDelivery();
  await eventually('the commits', async () => (await readCommittedOffsets(group)).at(0)?.offset === 4n);
  await shop.crash();
  await send(0, 'a3');

  const { stdout } = await standby.must(3, 'standby', 'promote', '--production-fenced', ...APPLY);
  expect(await readItems(standby)).toEqual(['a1', 'b1']);
  await rewindAsPrinted(stdout, brokers, standby.dir);
  await standby.must(0, 'restore', '--resume-subscriptions', ...APPLY);
  await awaitDelivery(standby);
  expect(await readItems(standby)).toEqual(sent.sort());
});

test('a restore needs consent if, and only if, it runs an edit again', async () => {
  const shop = await startShop({ hasScopes: true });
  await shop.follow();
  await shop.edit('cart', 'alice', { items: '["edited"]' });
  await shop.call('add', 'alice', 'later');
  await shop.call('add', 'bob', 'other');
  await shop.awaitArchived();
  await shop.loseDisk();
  const { replayedEdits, needs } = JSON.parse((await shop.run('restore', '--to', 'latest', '--json')).stdout);
  await shop.must(
    0,
    'restore',
    '--to',
    'latest',
    ...needs.flatMap((need: string) => need.split(' ')),
    ...APPLY,
  );
  await shop.call('add', 'alice', 'new');
  const isIntact = (await readItems(shop)).includes('later');
  expect({ replayedEdits, needs }).toEqual(
    isIntact
      ? { needs: [] }
      : { replayedEdits: [{ service: 'cart', key: 'alice' }], needs: ['--accept-overwrite all'] },
  );
});

test.for(['has received', 'has yet to receive'])(
  'a failover needs consent if, and only if, it runs an edit again that the standby %s',
  async (when) => {
    const shop = await startShop({ hasScopes: true });
    await shop.follow();
    const standby = await startShop({ standbyOf: shop, hasScopes: true });
    const follower = new StandbyFollowerProcess(standby.config);
    onTestFinished(async () => void (await follower.stop('SIGKILL')));
    await follower.until('following');
    if (when !== 'has received') await follower.stop();
    await shop.edit('cart', 'alice', { items: '["edited"]' });
    await shop.call('add', 'alice', 'later');
    const ask = async (...args: string[]) =>
      JSON.parse((await standby.run('standby', ...args, '--json')).stdout);
    const now = Date.now();
    await shop.awaitArchived();
    if (when === 'has received') await eventually('the standby', async () => (await ask('status')).at >= now);
    await shop.crash();

    const { needs, given, problems } = await ask('promote', '--production-fenced');
    await standby.must(
      0,
      'standby',
      'promote',
      ...needs.flatMap((need: string) => need.split(' ')),
      '--production-fenced',
      ...APPLY,
    );
    await standby.call('add', 'alice', 'new');
    const isIntact = (await readItems(standby)).includes('later');
    expect(needs.length > given.length).toBe(!isIntact);
    expect(problems.join().includes('alice')).toBe(!isIntact);
  },
);

test('a restore reports the invocations that fail on the new cluster', async () => {
  const shop = await startShop();
  await shop.follow();
  await shop.hold('alice');
  await shop.awaitArchived();
  await shop.loseDisk();
  shop.closeDeployments();
  expect(await shop.json(0, 'restore', '--to', 'latest', ...APPLY)).toMatchObject({
    failingInvocations: [{ service: 'cart', count: 1 }],
  });
});
