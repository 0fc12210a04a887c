import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { EtcdCalls } from '../../../src/engines/metastore/etcd/cluster.ts';
import { EtcdAdmin } from '../../../src/engines/metastore/etcd/etcdAdmin.ts';
import { chainsIn } from '../../../src/engines/metastore/etcd/options.ts';
import { PrivateEtcd } from '../../../src/engines/metastore/etcd/private/client.ts';
import { readSurvivor } from '../../../src/engines/metastore/survivors.ts';
import { EtcdMetaStore } from '../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { EtcdError, refusal } from '../../../src/log/metastore/etcd/failures.ts';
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

describe('a reply that cannot be parsed', () => {
  const STOPS = { code: 'E_UNEXPECTED', message: expect.stringContaining('vlog-dr cannot parse the reply') };

  test.each([
    [STATUS, { header, version: 4 }],
    ['/v3/kv/range', { count: {} }],
    ['/v3/cluster/member/list', { members: {} }],
  ])('to %s stops a recovery, which does not take the member for lost', async (path, reply) => {
    const { observe } = await imitate({ [path]: reply });
    await expect(observe()).rejects.toMatchObject(STOPS);
  });

  test('is not taken for a private etcd that is still starting', async () => {
    const { copy } = await imitate({ '/v3/maintenance/alarm': [] });
    await expect(copy.connect()).rejects.toMatchObject(STOPS);
  });

  test('does not make a survivor unusable', async () => {
    const { store } = await imitate({ '/v3/kv/range': { header, kvs: {} } });
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-replies-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    await mkdir(join(dir, 'old'));
    await writeFile(join(dir, 'old', 'metastore.json'), '');
    // Only the survivor of a file MetaStore can be opened without starting etcd.
    const engine = { openFile: async () => store, read: chainsIn };
    const admin = new EtcdAdmin(
      { members: [], workDir: join(dir, 'work') } as never,
      engine as never,
      'file',
    );
    const reading = readSurvivor(admin, { origin: 'data directory', name: join(dir, 'old') });
    await expect(reading).rejects.toMatchObject(STOPS);
    await admin.close();
  });
});

test.each([408, 499])(
  'a call that the gateway reports as cancelled with %i may have been applied',
  (status) => {
    expect(refusal(status, 'context canceled')).toEqual(
      new EtcdError('lost', 'unreachable', 'context canceled'),
    );
  },
);
