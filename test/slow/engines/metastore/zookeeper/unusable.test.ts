import { once } from 'node:events';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { assess } from '../../../../../src/commands/assess/native.ts';
import { openMetaStoreAdmin } from '../../../../../src/engines/metastore/openAdmin.ts';
import type { MetaStore } from '../../../../../src/log/metaStore.ts';
import { systemClock } from '../../../../../src/system/machine.ts';
import { CLUSTER_ID, TestCluster } from '../../../../support/cluster.ts';
import {
  curlAsOtherAccount,
  findPrivateProcess,
  HAS_OTHER_ACCOUNT,
  listListeners,
} from '../../../../support/otherAccount.ts';
import { describeWith } from '../../../../support/programs.ts';
import { operationsOn } from '../../../../support/recovery.ts';
import { ZooKeeper } from '../../../../support/zookeeper.ts';

async function start(options) {
  const zookeeper = await ZooKeeper.start(options);
  onTestFinished(() => zookeeper.stop());
  return zookeeper;
}

/** `ports` may be those of proxies before the members. */
async function openAdmin(
  zookeeper: ZooKeeper,
  settings = {},
  ports = zookeeper.members.map(({ port }) => port),
) {
  const members = ports.map((port, index) => ({
    name: `m${index + 1}`,
    address: `127.0.0.1:${port}`,
    dataDir: zookeeper.dataDir(index),
  }));
  const url = `zk://${members.map(({ address }) => address).join(',')}/ours`;
  const metaStore = { kind: 'zookeeper', url, localRunDir: zookeeper.dir, members, ...settings };
  const config = {
    cluster: { id: CLUSTER_ID },
    stateDir: zookeeper.dir,
    timeouts: { requestMs: 20_000 },
    metaStore,
  };
  const admin = await openMetaStoreAdmin(config as never, { clock: systemClock } as never);
  onTestFinished(() => admin.close());
  return admin;
}

/** Assesses a healthy cluster whose registers are in this MetaStore. */
async function assessWith(metaStore: MetaStore) {
  onTestFinished(() => metaStore.close());
  const { findings } = await assess(operationsOn(await TestCluster.start(), { metaStore }));
  return findings.filter(({ code }) => code.startsWith('METASTORE_'));
}

/** Passes `srvr` on, and drops every session without giving a reason. */
async function dropSessions(port: number): Promise<number> {
  const server = createServer((socket) =>
    socket
      .on('error', () => {})
      .once('data', (first) => {
        if (first.toString() !== 'srvr') return void socket.destroy();
        connect(port, '127.0.0.1')
          .on('error', () => socket.destroy())
          .end(first)
          .pipe(socket);
      }),
  ).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server.address().port;
}

async function readTransactionLogs(dir: string): Promise<string> {
  const logs = (await readdir(dir, { recursive: true })).filter((name) => /\/log\.\w+$/.test(name));
  return (await Promise.all(logs.map((name) => readFile(join(dir, name), 'latin1')))).join('');
}

describeWith('zookeeper', 'a ZooKeeper that answers, but cannot be used', () => {
  it('is not lost if it demands a login, even while one member is down', async () => {
    const zookeeper = await start({
      members: 3,
      settings: ['enforce.auth.enabled=true', 'enforce.auth.schemes=digest'],
    });
    await zookeeper.kill(2);
    const admin = await openAdmin(zookeeper);
    await expect(admin.observe()).rejects.toThrow('demands a login');
    expect(await assessWith(admin.registers(admin.members))).toMatchObject([
      { code: 'METASTORE_ACCESS_FAILED', message: expect.stringContaining('demands a login') },
    ]);
  }, 120_000);

  it('is not lost if it serves, but drops our sessions for an unknown reason', async () => {
    const zookeeper = await start({});
    const admin = await openAdmin(zookeeper, {}, [await dropSessions(zookeeper.members[0].port)]);
    await expect(admin.observe()).rejects.toMatchObject({ code: 'E_SERVER_ALIVE' });
    expect(await assessWith(admin.registers(admin.members))).toMatchObject([
      { code: 'METASTORE_ACCESS_FAILED', message: expect.stringContaining('Do not rebuild it') },
    ]);
  }, 120_000);

  it('is restored in private, with the algorithm by which the site hashes its passwords', async () => {
    const zookeeper = await start({ settings: ['DigestAuthenticationProvider.digestAlg=SHA-256'] });
    const passwordFile = join(zookeeper.dir, 'password');
    await writeFile(passwordFile, 'example');
    const admin = await openAdmin(zookeeper, { username: 'dr', passwordFile });
    const metaStore = admin.registers(admin.members);
    onTestFinished(() => metaStore.close());
    await (await TestCluster.empty()).client({ metaStore }).create({ clusterId: CLUSTER_ID });

    vi.stubEnv('JAVA_TOOL_OPTIONS', '-Xmx200m -Dcom.sun.management.jmxremote');
    onTestFinished(() => void vi.unstubAllEnvs());
    let logs: string[] = [];
    await admin.rehearse('m1', async (registers) => {
      logs = await registers.list();
      // The ACLs of the recovery's own znodes must not name the certificate of the private server.
      const written = await readTransactionLogs(join(zookeeper.dir, 'force-new-cluster'));
      expect(written).toContain('/ours/ensemble');
      expect(written.includes('x509')).toBe(false);
      const listeners = await listListeners([await findPrivateProcess(zookeeper.dir)]);
      expect(listeners).toHaveLength(1);
      if (!HAS_OTHER_ACCOUNT) return;
      expect(await curlAsOtherAccount([`telnet://${listeners[0]}`], 'srvr')).not.toContain('Zookeeper');
      // The scheme `gophers` sends its path over TLS, here without a client certificate.
      expect(await curlAsOtherAccount(['--insecure', `gophers://${listeners[0]}/0srvr`])).toBe('');
    });
    expect(logs).toEqual(['1']);
  }, 300_000);
});
