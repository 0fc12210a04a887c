import { execFile } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CreateMode, createClient } from 'node-zookeeper-client';
import { expect, it, onTestFinished } from 'vitest';
import { openMetaStoreAdmin } from '../../../../../src/engines/metastore/openAdmin.ts';
import { withPrivateServer } from '../../../../../src/engines/metastore/zookeeper/privateServer.ts';
import { findZooKeeper } from '../../../../../src/engines/metastore/zookeeper/server.ts';
import { readTree } from '../../../../../src/engines/metastore/zookeeper/znodeTree.ts';
import { systemClock } from '../../../../../src/system/machine.ts';
import { describeWith } from '../../../../support/programs.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

const BUFFER_BYTES = 8_000_000;

describeWith('zookeeper', 'the private ZooKeeper', () => {
  it('keeps TTL, ephemeral, protected and large znodes, and a rehearsal notices a stale copy', async () => {
    const zookeeper = await ZooKeeper.start({
      settings: ['extendedTypesEnabled=true'],
      maxBufferBytes: BUFFER_BYTES,
    });
    onTestFinished(() => zookeeper.stop());
    const address = `127.0.0.1:${zookeeper.members[0].port}`;
    const auth = { username: 'billing', password: 'example' };
    const session = zookeeper.session({ url: zookeeper.url(''), auth, maxBufferBytes: BUFFER_BYTES });
    await session.create('/protected', Buffer.alloc(3_000_000));
    const stale = join(zookeeper.dir, 'stale');
    await cp(zookeeper.dataDir(0), stale, { recursive: true });
    const { java, classPath } = await findZooKeeper();
    await promisify(execFile)(java, [
      ...['-cp', `${classPath}:/usr/share/java/commons-cli.jar`, 'org.apache.zookeeper.ZooKeeperMain'],
      ...['-server', address, 'create', '-t', '86400000', '/timed', 'value'],
    ]);
    const client = createClient(address, { sessionTimeout: 8_000 });
    client.connect();
    await new Promise((done) => client.create('/ephemeral', CreateMode.EPHEMERAL, done));

    const openAdmin = async (dataDir: string) => {
      const members = [{ name: 'm1', address, dataDir }];
      const metaStore = {
        kind: 'zookeeper',
        url: zookeeper.url('/ours'),
        localRunDir: zookeeper.dir,
        members,
      };
      const config = {
        cluster: { id: 'orders' },
        stateDir: zookeeper.dir,
        timeouts: { requestMs: 30_000 },
        metaStore,
      };
      const admin = await openMetaStoreAdmin(config as never, { clock: systemClock } as never);
      onTestFinished(() => admin.close());
      return admin;
    };
    const admin = await openAdmin(zookeeper.dataDir(0));
    const from = { origin: 'data directory', name: zookeeper.dataDir(0) } as const;
    await admin.read(from, { runId: 'run' });
    client.close();
    const cluster = { runId: 'run', token: 'new', first: admin.members[0], cofounders: [], from };
    // The restore outlasts the session's timeout.
    const { savedAs } = await admin.isolated(cluster, () => systemClock.sleep(9_000));
    await withPrivateServer(
      { clock: systemClock, signal: new AbortController().signal },
      savedAs,
      async (server) => {
        const url = `zks://127.0.0.1:${server.address.port}`;
        const tree = await readTree({ url, tls: server.tls, auth: server.superuser, timeoutMs: 30_000 });
        expect([...tree.keys()]).toEqual(expect.arrayContaining(['/protected', '/timed', '/ephemeral']));
        expect(server.zxid >> 32n).toBeGreaterThan(1_000n);
      },
    );

    await expect((await openAdmin(stale)).rehearse('m1', async () => {})).rejects.toThrow('1 key ("/timed")');
  }, 400_000);
});
