import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmod, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { FIRST_WAL_FILE } from '../../../../../src/engines/metastore/etcd/identity.ts';
import {
  compareDatabases,
  databaseFile,
  summarizeDatabase,
} from '../../../../../src/engines/metastore/etcd/private/database.ts';
import { openMetaStoreAdmin } from '../../../../../src/engines/metastore/openAdmin.ts';
import { systemClock } from '../../../../../src/system/machine.ts';
import { freePorts } from '../../../../../src/system/network.ts';
import { base64, Etcd } from '../../../../support/etcd.ts';
import {
  findOpenFiles,
  findOpenListeners,
  findPrivateProcess,
  HAS_OTHER_ACCOUNT,
  listListeners,
} from '../../../../support/otherAccount.ts';
import { describeWith } from '../../../../support/programs.ts';
import { output } from '../../../../support/remote/processes.ts';

const MEMBER = { origin: 'member', name: 'm1' } as const;
const RUN = { runId: 'run' };

async function openAdmin(etcd: Etcd, settings: object, stateDir = join(etcd.dir, 'state')) {
  const config = {
    cluster: { id: 'orders' },
    stateDir,
    timeouts: { requestMs: 30_000 },
    metaStore: { kind: 'etcd', endpoints: etcd.endpoints, prefix: '/ours', ...settings },
  };
  const context = { clock: systemClock, reporter: { warn: expect.unreachable } };
  const admin = await openMetaStoreAdmin(config as never, context as never);
  onTestFinished(() => admin.close());
  return admin;
}

/** An etcd of one member, whose host vlog-dr cannot reach. */
async function startSite(...flags: string[]) {
  const etcd = await Etcd.start({ members: 1, flags });
  onTestFinished(() => etcd.stop());
  const first = { name: 'm1', clientUrl: etcd.endpointOf('m1'), peerUrl: etcd.peerOf('m1') };
  const etcdctl = (...args: string[]) =>
    output('etcdctl', [
      '--endpoints',
      first.clientUrl,
      '--dial-timeout=30s',
      '--command-timeout=30s',
      ...args,
    ]);
  return {
    etcd,
    etcdctl,
    cluster: { ...RUN, token: 'new', first, cofounders: [] },
    put: (key: string, value: string, more = {}) =>
      etcd.call<{ message?: string }>('/v3/kv/put', { key: base64(key), value: base64(value), ...more }),
    async save(name: string) {
      await etcdctl('snapshot', 'save', join(etcd.dir, name));
      return join(etcd.dir, name);
    },
    openAdmin: (settings = {}) => openAdmin(etcd, { members: [first], ...settings }),
    async restartFrom(snapshot: string) {
      await etcd.kill('m1');
      await rm(etcd.dataDirOf('m1'), { recursive: true });
      await etcdctl('snapshot', 'restore', snapshot, ...etcd.restoreFlags('m1'));
      await etcd.begin('m1');
    },
  };
}

describeWith(['etcd', 'etcdctl'], 'the private etcd', () => {
  it('cancels old watches, and keeps a lease that is shorter than the recovery', async () => {
    const site = await startSite();
    const admin = await site.openAdmin();
    await site.put('/routes', 'old');
    await site.etcd.call('/v3/lease/grant', { ID: '7', TTL: '5' });
    await site.put('/leader', 'me', { lease: '7' });
    const owner = setInterval(() => site.etcd.call('/v3/lease/keepalive', { ID: '7' }), 500);
    const copy = await admin.read(MEMBER, RUN).finally(() => clearInterval(owner));
    expect((await admin.checkRestore(copy)).join()).toMatch(/cancels the watches.*keeps 1 lease/);

    const { savedAs } = await admin.isolated({ ...site.cluster, from: MEMBER }, async () => {
      // A longer lease on the member shows when the private etcd's would have expired.
      await site.etcd.call('/v3/lease/grant', { ID: '8', TTL: '7' });
      const remaining = () => site.etcd.call('/v3/lease/timetolive', { ID: '8' });
      await expect.poll(remaining, { timeout: 60_000, interval: 500 }).toMatchObject({ TTL: '-1' });
    });
    expect(await summarizeDatabase(savedAs)).toMatchObject({ leases: 1 });
    await site.restartFrom(savedAs);
    expect(await site.etcdctl('get', '/routes')).toContain('old');
    await expect(site.etcdctl('watch', '/routes', '--rev=900000000')).rejects.toThrow(/compacted/);
  }, 120_000);

  it('contacts neither the peers of the member whose directory it opens, nor a proxy', async () => {
    const etcd = await Etcd.start();
    onTestFinished(() => etcd.stop());
    await etcd.kill('m1', 'm2', 'm3');
    vi.stubEnv('https_proxy', 'http://127.0.0.1:1');
    onTestFinished(() => void vi.unstubAllEnvs());
    const contacted = vi.fn((socket) => socket.destroy());
    for (const name of ['m2', 'm3']) {
      const peer = createServer(contacted).listen(Number(new URL(etcd.peerOf(name)).port), '127.0.0.1');
      onTestFinished(() => void peer.close());
      await once(peer, 'listening');
    }
    const first = { name: 'm1', clientUrl: etcd.endpointOf('m1'), peerUrl: etcd.peerOf('m1') };
    const admin = await openAdmin(etcd, { members: [first] });
    const copy = await admin.read({ origin: 'data directory', name: etcd.dataDirOf('m1') }, RUN);
    expect([copy.sound, contacted.mock.calls.length]).toEqual([true, 0]);
  }, 120_000);

  // `npm run test:etcd` has two releases in PATH, of which the older one cannot open this directory.
  it("opens a directory that has the cluster's version only in its log", async () => {
    const site = await startSite('--backend-batch-interval=1h');
    const readVersion = async () =>
      (await (await fetch(`${site.etcd.endpoints[0]}/version`)).json()).etcdcluster;
    await expect.poll(readVersion).toMatch(/^3\./);
    await site.put('/other', 'kept');
    await site.etcd.kill('m1');
    const dataDir = site.etcd.dataDirOf('m1');
    expect((await summarizeDatabase(databaseFile(dataDir))).version).toBeUndefined();
    const copy = await (await site.openAdmin()).read({ origin: 'data directory', name: dataDir }, RUN);
    expect(copy).toMatchObject({ sound: true, otherKeys: 1 });
  }, 120_000);

  it.each([
    { keys: ['/theirs/a', '/theirs/b'], kept: 2 },
    { keys: ['/theirs/a', '/theirs/b'], kept: 2, isRunning: true },
    { keys: ['/theirs/a', '/ours/logs/1', '/theirs/b'], kept: 2 },
    { keys: ['/ours/logs/1', '/theirs/about/ours/logs'], kept: 1, isTransaction: true },
  ])(
    'keeps the last writes in the log of a survivor, except those of registers: %j',
    async ({ keys, kept, isRunning, isTransaction }) => {
      // With a long election timeout, the leader keeps logging writes although its peers are gone.
      const etcd = await Etcd.start({ flags: ['--election-timeout=5000'] });
      onTestFinished(() => etcd.stop());
      const names = ['m1', 'm2', 'm3'];
      const statuses = await Promise.all(
        names.map((one) => etcd.call('/v3/maintenance/status', {}, etcd.endpointOf(one))),
      );
      const name = names[statuses.findIndex(({ leader, header }) => leader === header.member_id)];
      await etcd.kill(...names.filter((one) => one !== name));
      const log = join(etcd.dataDirOf(name), 'member', 'wal', FIRST_WAL_FILE);
      for (const key of keys) {
        const put = { key: base64(key), value: base64('x'.repeat(300)) };
        const [path, body] = isTransaction ? ['txn', { success: [{ request_put: put }] }] : ['put', put];
        etcd.call(`/v3/kv/${path}`, body, etcd.endpointOf(name)).catch(() => undefined);
        await expect.poll(async () => (await readFile(log)).includes(key), { interval: 10 }).toBe(true);
      }
      if (!isRunning) await etcd.kill(name);
      const dataDir = etcd.dataDirOf(name);
      const admin = await openAdmin(etcd, {
        members: [{ name, clientUrl: etcd.endpointOf(name), peerUrl: etcd.peerOf(name), dataDir }],
        localRunDir: etcd.dir,
      });
      const source = isRunning ? { origin: 'member', name } : { origin: 'data directory', name: dataDir };
      const copy = await admin.read(source, RUN);
      expect(copy).toMatchObject({ sound: true, otherKeys: kept });
      expect(copy.revision).toBe(String(1 + kept));
      expect(copy.logTail.unconfirmed).toBeGreaterThanOrEqual(kept);
    },
    120_000,
  );

  it.skipIf(!HAS_OTHER_ACCOUNT)(
    'answers no other account, even if the state directory is long',
    async () => {
      const site = await startSite();
      const stateDir = join(site.etcd.dir, 'long'.repeat(40));
      const admin = await openAdmin(site.etcd, { members: [site.cluster.first] }, stateDir);
      await admin.isolated(site.cluster, async () => {
        const listeners = await listListeners([await findPrivateProcess(stateDir)]);
        expect(listeners).toHaveLength(2);
        expect(await findOpenListeners(listeners)).toEqual([]);
        await chmod(site.etcd.dir, 0o711);
        expect(await findOpenFiles(stateDir)).toEqual([]);
      });
    },
    120_000,
  );

  it('recovers a full etcd, and names its v2 keys whether or not it runs', async () => {
    const site = await startSite('--enable-v2', '--quota-backend-bytes=2000000');
    const admin = await site.openAdmin();
    await fetch(`${site.etcd.endpoints[0]}/v2/keys/service/db?value=kept`, { method: 'PUT' });
    while (!(await site.put('/large', 'x'.repeat(200_000))).message?.includes('space exceeded'));
    const named = /v2 API \(under "\/service"\).*was full/;
    expect((await admin.checkRestore(await admin.read(MEMBER))).join()).toMatch(named);
    await site.etcd.kill('m1');
    const from = { origin: 'data directory', name: site.etcd.dataDirOf('m1') } as const;
    expect((await admin.checkRestore(await admin.read(from, RUN))).join()).toMatch(named);
    await site.restartFrom((await admin.isolated({ ...site.cluster, from }, async () => {})).savedAs);
    expect(await site.etcdctl('put', '/after', 'yes')).toContain('OK');
  }, 120_000);

  it.each(['no data', 'a snapshot without users'])(
    'requires the configured login after starting from %s',
    async (start) => {
      const site = await startSite();
      const passwordFile = join(site.etcd.dir, 'password');
      await writeFile(passwordFile, 'example', { mode: 0o600 });
      const admin = await site.openAdmin({ username: 'dr', passwordFile });
      const from =
        start === 'no data' ? undefined : ({ origin: 'snapshot', name: await site.save('a.db') } as const);
      expect((await admin.checkRestore(from && (await admin.read(from, RUN)))).join()).toContain(
        'requires a login',
      );
      const { savedAs } = await admin.isolated({ ...site.cluster, ...(from && { from }) }, (store) =>
        store.list(),
      );
      await site.restartFrom(savedAs);
      await expect(site.etcdctl('get', '/')).rejects.toThrow(/user name/);
      expect(await site.etcdctl('--user=dr:example', 'user', 'list')).toContain('root');
    },
    120_000,
  );

  it('says that a snapshot or a database is truncated, wherever it was cut', async () => {
    const site = await startSite();
    const admin = await site.openAdmin();
    await Promise.all(Array.from({ length: 300 }, (_, n) => site.put(`/key/${n}`, 'x'.repeat(2_000))));
    const name = await site.save('cut.db');
    const bytes = await readFile(name);
    const digestBytes = 32;
    const refusal = { code: 'E_BAD_SNAPSHOT', message: expect.stringContaining('truncated') };
    for (const missing of [100, digestBytes + 512, digestBytes + 4_096, digestBytes + 65_536, 65_536]) {
      await writeFile(name, bytes.subarray(0, -missing));
      const reading = admin.read({ origin: 'snapshot', name });
      await expect(reading, `${missing} bytes`).rejects.toMatchObject({
        ...refusal,
        context: { path: name },
      });
    }
    await site.etcd.kill('m1');
    const dataDir = site.etcd.dataDirOf('m1');
    await truncate(databaseFile(dataDir), 65_536);
    await expect(admin.read({ origin: 'data directory', name: dataDir })).rejects.toMatchObject(refusal);
  }, 120_000);

  it('reads a member that serves gRPC and HTTP on separate ports', async ({ skip }) => {
    const { stdout, stderr } = spawnSync('etcd', ['--help'], { encoding: 'utf8' });
    skip(!(stdout + stderr).includes('--listen-client-http-urls'), '`npm run test:etcd` has this setting');
    const [port] = await freePorts(1);
    const clientUrl = `http://127.0.0.1:${port}`;
    const etcd = await Etcd.start({
      members: 1,
      wait: false,
      flags: ['--listen-client-http-urls', clientUrl],
    });
    onTestFinished(() => etcd.stop());
    const put = () => etcd.call('/v3/kv/put', { key: base64('/other') }, clientUrl).catch(() => undefined);
    await expect.poll(put).toHaveProperty('header');
    const members = [{ name: 'm1', clientUrl, peerUrl: etcd.peerOf('m1') }];
    const admin = await openAdmin(etcd, { endpoints: [clientUrl], members });
    expect(await admin.read(MEMBER)).toMatchObject({ sound: true, otherKeys: 1 });
  }, 120_000);

  it('notices a key that is missing, older or damaged in the result', async () => {
    const site = await startSite();
    await Promise.all(
      Array.from({ length: 300 }, (_, n) => site.put(`/key/${n}`, `value ${n}.`.padEnd(n * 30))),
    );
    const older = await site.save('older.db');
    await site.put('/key/1', 'newer');
    await site.put('/added', 'newer');
    await site.etcdctl('del', '/key/2');
    const survivor = await site.save('survivor.db');
    expect(await compareDatabases(survivor, survivor)).toEqual({ keys: 300, differing: [], expired: [] });
    expect((await compareDatabases(survivor, older)).differing).toEqual(['/key/1', '/added']);

    const bytes = await readFile(survivor, 'latin1');
    await writeFile(older, bytes.replaceAll('value 250.', 'value 251.'), 'latin1');
    expect((await compareDatabases(survivor, older)).differing).toEqual(['/key/250']);
    for (const damaged of ['', bytes.slice(0, 20_480), bytes.slice(0, 8_192).padEnd(bytes.length, '\xff')]) {
      await writeFile(older, damaged, 'latin1');
      await expect(compareDatabases(survivor, older)).rejects.toMatchObject({ code: 'E_BAD_SNAPSHOT' });
    }
  }, 120_000);
});
