import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import {
  awaitCommit,
  BROKERS,
  findPartition,
  readItems,
  rewindAsPrinted,
  sendEvents,
  startBroker,
  startSubscribed,
  toEvents,
} from '../../../support/restate/subscribedShop.ts';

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
  await awaitCommit(brokers, 5n);
  await shop.awaitArchived();
  await shop.loseDisk();
  await send(0, 'a3');

  const restored = await shop.json(3, 'restore', '--to', moment, ...APPLY);
  const offsets = ['3', '0', '1'].map((offset, partition) => ({ partition, offset }));
  expect(restored).toMatchObject({
    subscriptions: [{ ...group, offsets }],
    pausedSubscriptions: [{ offsets, position: 'ahead', isResumed: false }],
  });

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
    pausedSubscriptions: [{ topicState: 'replaced', isResumed: false }],
  });
  const { stdout } = await shop.must(0, 'restore', '--resume-subscriptions');
  for (const command of stdout.match(/curl .*/g)) await promisify(execFile)('sh', ['-c', command]);
  await expect.poll(() => readItems(shop), { timeout: 60_000 }).toEqual(['a1', 'a2', 'b1', 'b2', 'c1']);
  expect(await shop.json(0, 'restore', '--resume-subscriptions')).toMatchObject({ subscriptions: [] });
});

test('after a single backup and a failover to a mirror, the journals identify the events and each is counted once', async () => {
  const { shop, brokers, proxy, sent, awaitDelivery } = await startSubscribed();
  const early = toEvents(['a1', 'b1', 'c1'], Date.now() + 600_000);
  findPartition(brokers, 0).append(early, { transaction: 'commit' });
  sent.push('a1', 'b1', 'c1');
  await awaitDelivery();
  await shop.must(0, 'backup');
  await shop.loseDisk();
  const mirror = await startBroker();
  proxy.forwardTo(mirror);
  findPartition(mirror, 0).append([...early.slice(1), ...toEvents(['a2', 'b2'])]);
  BROKERS.get(mirror).groups.set('billing', new Map([['orders,0', 3n]]));

  const { stdout } = await shop.must(3, 'restore', '--to', 'latest', ...APPLY);
  await shop.must(4, 'restore', '--resume-subscriptions', ...APPLY);
  await rewindAsPrinted(stdout, mirror, shop.dir);
  expect(await shop.json(0, 'restore', '--resume-subscriptions', ...APPLY)).toMatchObject({
    subscriptions: [{ topicState: 'moved', newId: expect.stringMatching(/^sub_/) }],
  });
  await sendEvents(mirror, 1, 'd2');
  await expect.poll(() => readItems(shop), { timeout: 60_000 }).toEqual(['a1', 'a2', 'b1', 'b2', 'c1', 'd2']);
});
