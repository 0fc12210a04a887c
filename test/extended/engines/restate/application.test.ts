import { expect, onTestFinished, test } from 'vitest';
import { StandbyFollowerProcess } from '../../../support/restate/dataFollower.ts';
import {
  awaitCommit,
  readItems,
  rewindAsPrinted,
  startShop,
  startSubscribed,
} from '../../../support/restate/subscribedShop.ts';
import { eventually } from '../../../support/restate.ts';

const APPLY = ['--apply', '--yes'];

test('a failover pauses the subscriptions, and delivers the events that only production had received', async () => {
  const { shop, brokers, sent, send, awaitDelivery } = await startSubscribed();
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
  await awaitCommit(brokers, 4n);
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
