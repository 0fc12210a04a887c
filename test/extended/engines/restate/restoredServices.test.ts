import { expect, onTestFinished, test, vi } from 'vitest';
import { query } from '../../../support/restate/differential/description.ts';
import { post } from '../../../support/restate/shop.ts';
import {
  readItems,
  sendEvents,
  startBroker,
  startShop,
  startSubscribed,
} from '../../../support/restate/subscribedShop.ts';

const RESTORE = ['restore', '--to', 'latest', '--apply', '--yes'];

test('a copy of deployments in the compact encoding uses the mapped addresses', async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('RESTATE_EXPERIMENTAL_ENABLE_SCHEMA_BILROST_ENCODING', 'true');
  const { shop } = await startSubscribed();
  const [{ id, endpoint }] = await query(shop.urls.admin, 'SELECT id, endpoint FROM sys_deployment');
  await shop.follow();
  await shop.loseDisk();
  const brokers = await startBroker();
  const mappings = [
    '--map-deployment',
    `${id}=${new URL('/bad', endpoint)}`,
    '--map-kafka',
    `events=${brokers}`,
  ];
  await shop.must(0, ...RESTORE, '--as-copy', ...mappings);
  expect(await post(`${shop.urls.ingress}/cart/probe/isBad`)).toBe(true);
  await sendEvents(brokers, 0, 'copied');
  await expect.poll(() => readItems(shop), { interval: 500 }).toEqual(['copied']);
});

test('a restore reports an invocation that backs off in its queue, with the cause', async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const bound of ['INITIAL', 'MAX']) vi.stubEnv(`RESTATE_DEFAULT_RETRY_POLICY__${bound}_INTERVAL`, '1h');
  const shop = await startShop({ hasScopes: true });
  await shop.follow();
  // The handler throws, because its argument has no value.
  await post(`${shop.urls.ingress}/cart/alice/attach/send`, { name: 'photo' });
  const backingOff = () => query(shop.urls.admin, "SELECT id FROM sys_vqueues WHERE status = 'backing-off'");
  await expect.poll(backingOff, { interval: 500 }).toHaveLength(1);
  await shop.awaitArchived();
  await shop.loseDisk();
  expect(await shop.json(0, ...RESTORE)).toMatchObject({
    failingInvocations: [{ service: 'cart', count: 1, failure: expect.stringContaining('undefined') }],
  });
});
