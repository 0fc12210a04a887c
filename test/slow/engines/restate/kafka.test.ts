import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { readKafkaState } from '../../../../src/engines/restate/client/kafka.ts';
import type { RestateContext } from '../../../../src/engines/restate/context.ts';
import { GrpcRestateCluster } from '../../../../src/engines/restate/restateCluster.ts';
import { readNextOffsets } from '../../../../src/engines/restate/restore/kafkaOffsets.ts';
import {
  readItems,
  rewindAsPrinted,
  sendEvents,
  startBroker,
  startSubscribed,
} from '../../../support/restate/subscribedShop.ts';
import { eventually } from '../../../support/restate.ts';

const APPLY = ['--apply', '--yes'];

test('subscriptions stay paused until their group is rewound, and then deliver every event once', async () => {
  const { shop, brokers, proxy, group, sent, send, awaitDelivery } = await startSubscribed();
  await shop.follow();
  await send(0, 'a1', 'b1', 'c1');
  await send(2, 'd1');
  await awaitDelivery();
  const moment = await shop.markMoment();
  await send(0, 'a2', 'b2');
  await send(1, 'c2');
  await awaitDelivery();
  await eventually('the commits', async () => (await readKafkaState(group)).committed.at(0)?.offset === 5n);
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
  expect(await readNextOffsets({ cluster } as unknown as RestateContext, subscription, [])).toEqual([
    { partition: 0, offset: 3n },
    { partition: 2, offset: 1n },
  ]);

  await shop.deploy('second');
  const { stderr } = await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY);
  expect(stderr).toContain('--accept-loss billing');
  proxy.inject({ field: 'coordinator', answer: 15, times: 1 });
  expect((await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY)).stderr).toContain('not rewound');
  for (const [field, answer, cause] of [
    ['coordinator', 30, 'GROUP_AUTHORIZATION_FAILED'],
    ['topic', 29, 'TOPIC_AUTHORIZATION_FAILED'],
    ['group', 35, 'UNSUPPORTED_VERSION'],
    ['partition', 999, 'Unknown error code 999'],
    ['group', 14, 'LOAD_IN_PROGRESS'],
  ]) {
    proxy.inject({ field, answer });
    const unchecked = await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY);
    expect(unchecked.stdout + unchecked.stderr).toContain(cause);
    expect(unchecked.stderr).toMatch(/could not be checked.*--accept-loss billing/s);
  }
  proxy.inject(undefined);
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

test('a subscription whose topic was lost too stays paused, and the printed commands deliver the new events', async () => {
  const { shop, proxy, send, awaitDelivery } = await startSubscribed();
  await shop.follow();
  await send(0, 'a1', 'b1', 'c1');
  await awaitDelivery();
  await shop.awaitArchived();
  await shop.loseDisk();
  const brokers = await startBroker();
  proxy.forwardTo(brokers);
  await sendEvents(brokers, 0, 'a2', 'b2');

  expect(await shop.json(3, 'restore', '--to', 'latest', ...APPLY)).toMatchObject({
    pausedSubscriptions: [{ position: 'ahead', topicState: 'replaced', isResumed: false }],
  });
  const { stderr } = await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY);
  expect(stderr).toMatch(/Replace their subscriptions.*--accept-loss billing/s);
  const { stdout } = await shop.must(3, 'restore', '--resume-subscriptions');
  for (const command of stdout.match(/curl .*/g)) await promisify(execFile)('sh', ['-c', command]);
  await expect.poll(() => readItems(shop), { timeout: 60_000 }).toEqual(['a1', 'a2', 'b1', 'b2', 'c1']);
  expect(await shop.json(0, 'restore', '--resume-subscriptions')).toMatchObject({ subscriptions: [] });
});
