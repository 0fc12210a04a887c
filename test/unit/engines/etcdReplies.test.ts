import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { EtcdCalls } from '../../../src/engines/metastore/etcd/cluster.ts';
import { PrivateEtcd } from '../../../src/engines/metastore/etcd/private/client.ts';
import { EtcdMetaStore } from '../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { EtcdGateway } from '../../../src/log/metastore/etcd/gateway.ts';

const STATUS = '/v3/maintenance/status';
const header = { cluster_id: '7', member_id: '1', revision: '5', raft_term: '2' };
/** The status of etcd 3.6 and 3.7 with `--quota-backend-bytes=-1`, according to their source. */
const WITHOUT_QUOTA = {
  header,
  version: '3.6.14',
  leader: '1',
  dbSize: '20480',
  dbSizeQuota: '-1',
  storageVersion: '3.6.0',
  downgradeInfo: {},
};

/** An imitation of an empty etcd member that gives these replies, by path. */
async function imitate(replies: Readonly<Record<string, unknown>>) {
  const server = createServer(({ url = '' }, response) =>
    response.end(JSON.stringify(replies[url] ?? (url === STATUS ? WITHOUT_QUOTA : { header }))),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const clientUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const options = { endpoints: [clientUrl], requestTimeoutMs: 30_000 };
  const openGateway = () => new EtcdGateway(options);
  const calls = new EtcdCalls(openGateway);
  const store = new EtcdMetaStore({ ...options, prefix: '/x' });
  const copy = new PrivateEtcd({ openGateway } as never, clientUrl, 30_000);
  onTestFinished(async () => {
    await Promise.all([calls.close(), store.close(), copy.close()]);
    server.close();
  });
  return { store, copy, observe: () => calls.observe({ name: 'm1', clientUrl, peerUrl: 'http://m1:2380' }) };
}

describe('the status of an etcd member', () => {
  test.each([
    ['a disabled quota', {}],
    ['a quota of another type', { dbSizeQuota: { bytes: 1 } }],
    ['a size that is out of range', { dbSize: '-1', dbSizeQuota: '2147483648' }],
    ['alarms of another type', { errors: [{ alarm: 'NEW' }] }],
  ])('is accepted with %s', async (_, fields) => {
    const { store, copy, observe } = await imitate({ [STATUS]: { ...WITHOUT_QUOTA, ...fields } });
    expect(await copy.status()).toEqual({ clusterId: '7', revision: 5n });
    expect(await observe()).toMatchObject({ state: 'serves', version: '3.6.14' });
    const { health, members } = await store.health();
    expect([health, members[0]?.room]).toEqual(['ok', undefined]);
  });

  test('needs only a header if it comes from a copy', async () => {
    const { copy } = await imitate({ [STATUS]: { header, version: 4 } });
    expect(await copy.status()).toEqual({ clusterId: '7', revision: 5n });
  });
});
