import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { isPortError, PortError } from '../../../../src/core/errors.ts';
import { logId, logletId } from '../../../../src/core/ids.ts';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { startMetaStoreServer } from '../../../../src/log/metastore/server.ts';
import { systemClock } from '../../../../src/system/machine.ts';
import {
  all,
  describeLoglet,
  GENERATION,
  random,
  refusal,
} from '../../../support/contract/logServerWorld.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

test('each call in a batch gets its own answer, error and audit record', async () => {
  const cluster = await HttpCluster.create();
  onTestFinished(() => cluster.close());
  const audit: { call: string; outcome: string; from: string }[] = [];
  const server = await cluster.startAdmitted('s1', { audit: (line) => audit.push(JSON.parse(line)) });
  const descriptors = [await describeLoglet([server]), await describeLoglet([server])];
  await Promise.all(descriptors.map((descriptor) => server.provision(GENERATION, descriptor)));
  const ids = descriptors.map((descriptor) => descriptor.logletId);
  const [done, unknown, invalid] = await Promise.all([
    server.activate(GENERATION, ids[0] ?? logletId(''), 1),
    server.activate(GENERATION, logletId(random.ulid()), 1),
    server.activate(GENERATION, ids[1] ?? logletId(''), -1).catch((error: unknown) => error),
  ]);
  expect(done).toMatchObject({ ok: true, value: { activatedAt: 1 } });
  expect(refusal(unknown)).toBe('notProvisioned');
  expect(isPortError(invalid, 'unavailable')).toBe(true);
  const activations = audit.filter(({ call }) => call === 'activate');
  expect(activations.map(({ outcome }) => outcome).sort()).toEqual(['begun', 'begun', 'done', 'refused']);
  expect(new Set(activations.map(({ from }) => from)).size).toBe(1);
  const inventories = await Promise.all(
    descriptors.map((one) => all(server.inventory({ logId: one.logId }))),
  );
  expect(inventories.map((items) => items.slice(1))).toMatchObject(
    descriptors.map((descriptor) => [{ state: { descriptor } }, { item: 'end', loglets: 1 }]),
  );
});

test('a damaged register fails only its own read in a batch', async () => {
  const cluster = await HttpCluster.create();
  onTestFinished(() => cluster.close());
  const store = await openFileMetaStore({ dir: join(cluster.dir, 'registers') });
  vi.spyOn(store, 'get').mockImplementation(async (log) => {
    if (log === 'damaged') throw new PortError('corrupt', { subject: log, message: 'its digest is wrong' });
    return undefined;
  });
  const server = await startMetaStoreServer({ store, host: '127.0.0.1', port: 0, clock: systemClock });
  const client = new HttpMetaStore({ url: server.url });
  onTestFinished(() => client.close().then(server.stop));
  expect(await Promise.allSettled(['a', 'damaged', 'b'].map((log) => client.get(logId(log))))).toMatchObject([
    { status: 'fulfilled', value: undefined },
    { status: 'rejected', reason: { failure: 'corrupt' } },
    { status: 'fulfilled', value: undefined },
  ]);
});

test('an inventory leaves out the loglets that the client does not need', async () => {
  const cluster = await HttpCluster.create();
  onTestFinished(() => cluster.close());
  const server = await cluster.startAdmitted('s1');
  const first = await describeLoglet([server]);
  const second = { ...first, logletId: logletId(random.ulid()) };
  for (const descriptor of [first, second]) await server.provision(GENERATION, descriptor);
  const items = await all(server.inventory({ logId: first.logId, except: [first.logletId] }));
  expect(items.slice(1)).toMatchObject([{ state: { descriptor: second } }, { item: 'end', loglets: 1 }]);

  const [lowest, highest] = ['0', '7'].map((digit) => digit.repeat(26));
  for (const except of [
    [lowest, highest],
    [highest, first.logletId, lowest],
    [first.logletId, first.logletId],
  ]) {
    const listed = await all(server.inventory({ logId: first.logId, except }));
    expect(listed.map(({ state }) => state?.descriptor.logletId)).toContain(second.logletId);
  }
});
