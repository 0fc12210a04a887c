import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { logId } from '../../../../../src/core/ids.ts';
import {
  ZooKeeperMetaStore,
  type ZooKeeperMetaStoreOptions,
} from '../../../../../src/log/metastore/zookeeper/zooKeeperMetaStore.ts';
import { freePorts } from '../../../../../src/system/network.ts';
import { aChain } from '../../../../support/chains.ts';
import type { EtcdTls } from '../../../../support/etcd.ts';
import { makeCertificates } from '../../../../support/etcdTls.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

const LOG = logId('1');

describeWith(['zookeeper', 'openssl'], 'two standalone ZooKeeper servers, one of them with TLS', () => {
  let dir: string;
  let tls: EtcdTls;
  let securePort: number | undefined;
  const servers: ZooKeeper[] = [];
  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-zookeeper-tls-'));
    tls = await makeCertificates(dir);
    [securePort] = await freePorts(1);
    const keyStore = join(dir, 'keystore.pem');
    await writeFile(keyStore, Buffer.concat([await readFile(tls.files.key), await readFile(tls.files.cert)]));
    const settings = [
      'serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory',
      'secureClientPortAddress=127.0.0.1',
      `secureClientPort=${securePort}`,
      `ssl.keyStore.location=${keyStore}`,
      `ssl.trustStore.location=${tls.files.ca}`,
    ];
    servers.push(await ZooKeeper.start({ settings }));
    servers.push(await ZooKeeper.start());
  });
  afterAll(async () => {
    await Promise.all(servers.map((server) => server.stop()));
    await rm(dir, { recursive: true, force: true });
  });

  function open(url: string, options: Partial<ZooKeeperMetaStoreOptions> = {}): ZooKeeperMetaStore {
    const store = new ZooKeeperMetaStore({ url, timeoutMs: 60_000, ...options });
    onTestFinished(() => store.close());
    return store;
  }

  test('writes and reads with a client certificate and a password, and rejects an unknown CA', async () => {
    const url = `zks://127.0.0.1:${securePort}/secure`;
    const store = open(url, {
      tls: { ca: tls.ca, ...tls.client },
      auth: { username: 'dr', password: 'secret' },
    });
    await expect.poll(() => store.health()).toMatchObject({ health: 'ok' });
    expect(await store.compareAndSet(LOG, undefined, aChain())).toEqual({ outcome: 'installed' });
    expect(await store.get(LOG)).toEqual(aChain());
    await expect(open(url, { tls: tls.client }).get(LOG)).rejects.toMatchObject({ failure: 'denied' });
  });

  test('refuses to write while the servers in the URL do not share their data', async () => {
    const store = open(
      `zk://${servers.map(({ members }) => `127.0.0.1:${members[0]?.port}`).join(',')}/split`,
    );
    const { members } = await store.health();
    expect(new Set(members.map(({ clusterId }) => clusterId)).size).toBe(2);
    // A slow server's answer counts only for the next check.
    await expect
      .poll(() => store.proveWritable(LOG).catch((error: unknown) => error))
      .toMatchObject({ code: 'E_METASTORE_SPLIT' });
    await expect(store.compareAndSet(LOG, undefined, aChain())).rejects.toMatchObject({
      code: 'E_METASTORE_SPLIT',
    });
  });

  test('lists children whose names exceed 1 MB in total', async () => {
    const session = (servers[1] as ZooKeeper).session({ timeoutMs: 60_000 });
    await session.ensurePath('/');
    const names = Array.from({ length: 300 }, (_, index) => String(index).padEnd(4_000, 'x'));
    await Promise.all(names.map((name) => session.create(`/${name}`)));
    expect((await session.children('/'))?.sort()).toEqual(names.sort());
  });
});
