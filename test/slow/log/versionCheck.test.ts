import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { serverId } from '../../../src/core/ids.ts';
import { TailWatch } from '../../../src/engines/native/archive/tailWatch.ts';
import { readRequirements } from '../../../src/engines/native/observe/ownRepository.ts';
import { HttpLogServer } from '../../../src/log/http/httpLogServer.ts';
import { openFileMetaStore } from '../../../src/log/metastore/file.ts';
import { HttpMetaStore } from '../../../src/log/metastore/http.ts';
import { startMetaStoreServer } from '../../../src/log/metastore/server.ts';
import { systemClock } from '../../../src/system/machine.ts';
import { editHttp, replyHttp } from '../../support/answers/proxies.ts';
import { all, CLUSTER, GENERATION } from '../../support/contract/logServerWorld.ts';
import { runMain } from '../../support/inProcess.ts';
import { HttpCluster } from '../../support/logserver/httpCluster.ts';

const NAMES = ['s1', 's2', 's3', 's4'];
const OLD = 'vlog-dr 0.7.0';
const TOO_OLD = { code: 'E_VERSION_TOO_OLD' };
const NO_ROUTE = { error: { failure: 'denied', message: 'There is no such route.' } };
const withoutRestoreRoute = editHttp((text, path) =>
  path.startsWith('/v1/restore') ? [404, NO_ROUTE] : text,
);

/** Starts four LogServers and a MetaStore server. Log 1 has one entry, and is on s1, s2 and s3. */
async function startSite() {
  const cluster = await HttpCluster.create();
  for (const name of NAMES) await cluster.startAdmitted(name, { software: 'vlog-dr 0.8.0' });
  const store = await openFileMetaStore({ dir: join(cluster.dir, 'registers') });
  const metaStore = await startMetaStoreServer({ store, host: '127.0.0.1', port: 0, clock: systemClock });
  const urlOf = (name: string) => cluster.running.get(serverId(name)).url;
  const configure = (urls: Record<string, string> = {}) =>
    writeFile(
      join(cluster.dir, 'vlog-dr.yaml'),
      stringify({
        cluster: { name: 'site', id: CLUSTER },
        metaStore: { kind: 'file', endpoints: [urls.metaStore ?? metaStore.url] },
        logServers: NAMES.map((id) => ({ id, url: urls[id] ?? urlOf(id), location: `region/${id}` })),
        repository: { url: `file://${cluster.dir}/repository` },
        durability: 'majority',
        nodesetSize: 3,
        stateDir: 'state',
      }),
    );
  const run = async (command: string) => {
    const { code, stdout, stderr } = await runMain(command.split(' '), {
      cwd: cluster.dir,
      stdin: 'entry\n',
    });
    return { code, text: `${stdout}${stderr}`.replaceAll(/\s+/g, ' ') };
  };
  await configure();
  for (const command of ['log create 1', 'reconfigure 1 --servers s1,s2,s3 --apply --yes', 'log append 1'])
    expect(await run(command)).toEqual({ code: 0, text: expect.any(String) });
  // The stores learn of the commit after the client does, which would look like a change.
  const { logletId } = (await store.get('1')).segments.at(-1);
  for (const name of ['s1', 's2', 's3'])
    await vi.waitUntil(async () => {
      const [{ answer }] = await cluster.clients.get(name).states([logletId]);
      return answer.value.knownCommitted === 1n;
    }, 60_000);
  return {
    cluster,
    store,
    metaStore,
    urlOf,
    configure,
    run,
    readState: async () => ({
      chain: await store.get('1'),
      stores: await Promise.all([...cluster.clients.values()].map((server) => all(server.inventory()))),
    }),
    close: () => Promise.all([cluster.close(), metaStore.stop()]),
  };
}

let site: Awaited<ReturnType<typeof startSite>>;
beforeAll(async () => {
  site = await startSite();
});
afterAll(() => site.close());

async function restart(name: string, software: string, url = site.urlOf(name)): Promise<void> {
  await site.cluster.stop(name);
  await site.cluster.start(name, { software, format: false, port: Number(new URL(url).port) });
}

async function expectRefusal(command: string, server: RegExp): Promise<void> {
  const before = await site.readState();
  const { code, text } = await site.run(command);
  expect(text).toContain('E_VERSION_TOO_OLD');
  expect(text).toMatch(server);
  expect(text).toContain('First upgrade it to 0.8.0');
  expect(code).toBe(4);
  expect(await site.readState()).toEqual(before);
}

function connect(name: string): HttpLogServer {
  const client = new HttpLogServer({ serverId: serverId(name), url: site.urlOf(name), checksVersion: true });
  onTestFinished(() => client.disconnect());
  return client;
}

describe('a LogServer from before 0.8.0', () => {
  beforeAll(() => restart('s3', OLD));
  afterAll(() => restart('s3', 'vlog-dr 0.8.0'));

  test.each([
    'assess',
    'verify --apply --yes --accept-loss all',
    'seal 1 --apply --yes --accept-loss all',
    'retire s3 --apply --yes --accept-loss 1',
    'repair --replace s3 --apply --yes',
    'reconfigure 1 --exclude s3 --apply --yes',
    'rebuild-metastore --from-loglets --into file:new --accept-loss all --old-metastore-destroyed --apply --yes',
    'log create 2',
    'log trim 1 --to 1 --apply --yes',
    'backup',
  ])('stops `%s`, which changes nothing', (command) =>
    expectRefusal(command, /LogServer s3 runs vlog-dr 0\.7\.0/),
  );

  test('is named by doctor, which still checks the other servers', async () => {
    const { code, text } = await site.run('doctor');
    expect(text).toMatch(/FAILED LogServer s3: .*0\.7\.0.*First upgrade it to 0\.8\.0/);
    expect(text).toMatch(/(ok|WARN) LogServer s1/);
    expect(code).not.toBe(0);
  });

  test('receives no call that changes it', async () => {
    const before = await site.readState();
    await expect(connect('s3').pledge(GENERATION)).rejects.toMatchObject(TOO_OLD);
    expect(await site.readState()).toEqual(before);
  });

  test('is not declared lost if only its peers reach it', async () => {
    await site.configure({ s3: 'http://127.0.0.1:1' });
    onTestFinished(() => site.configure());
    const peers = await connect('s1').reachPeers([serverId('s3')]);
    expect(peers).toMatchObject([{ serverId: 's3' }]);
    const { text } = await site.run('assess');
    expect(text).toContain('SERVER_UNREACHABLE_FROM_HERE');
  });

  test('is not used while its version is unknown', async () => {
    const proxy = await editHttp((text, path) => (path === '/v1/status' ? [503, {}] : text))(
      site.urlOf('s3'),
    );
    onTestFinished(() => proxy.close());
    const client = new HttpLogServer({ serverId: serverId('s3'), url: proxy.address, checksVersion: true });
    onTestFinished(() => client.disconnect());
    await expect(all(client.inventory())).rejects.toMatchObject({ failure: 'unavailable' });
    await expect(client.pledge(GENERATION)).rejects.toMatchObject({ failure: 'unavailable' });
  });
});

describe('a client that keeps running', () => {
  test.each([
    ['vlog-dr 0.1.0', false],
    ['vlog-dr 0.7.12', false],
    ['vlog-dr 0.8.0', true],
    ['vlog-dr 0.10.0', true],
    ['vlog-dr 1.0.0', true],
  ])('checks a server again that returns with %s', async (software, isSupported) => {
    await restart('s4', 'vlog-dr 0.8.0');
    const [client, url] = [connect('s4'), site.urlOf('s4')];
    await client.states([]);
    await site.cluster.stop('s4');
    await expect(client.status()).rejects.toMatchObject({ failure: 'unavailable' });
    await restart('s4', software, url);
    if (isSupported) expect(await client.status()).toMatchObject({ software });
    else await expect(all(client.inventory())).rejects.toMatchObject(TOO_OLD);
    await restart('s4', 'vlog-dr 0.8.0');
    await expect.poll(() => client.status()).toMatchObject({ software: 'vlog-dr 0.8.0' });
  });

  test('no longer treats a server as unreachable after it returns with an old release', async () => {
    const watch = new TailWatch(new Map([[serverId('s2'), connect('s2')]]));
    const [{ segments }, url] = [await site.store.get('1'), site.urlOf('s2')];
    await site.cluster.stop('s2');
    await watch.poll(segments);
    await restart('s2', OLD, url);
    onTestFinished(() => restart('s2', 'vlog-dr 0.8.0'));
    await expect
      .poll(() => watch.poll(segments).catch((error) => error), { timeout: 10_000 })
      .toMatchObject(TOO_OLD);
  });
});

describe('a MetaStore server that cannot store the state of a restore', () => {
  let proxy: Awaited<ReturnType<typeof withoutRestoreRoute>>;
  beforeAll(async () => {
    proxy = await withoutRestoreRoute(site.metaStore.url);
    await site.configure({ metaStore: proxy.address });
  });
  afterAll(async () => {
    proxy.close();
    await site.configure();
  });

  test.each([
    'assess',
    'log append 1',
    'log create 2',
    'rebuild-metastore --from-loglets --apply --yes',
    'rebuild-metastore --from-loglets --into file:new --old-metastore-destroyed --apply --yes',
    'restore --to latest --apply --yes',
  ])('stops `%s`, which changes nothing', (command) =>
    expectRefusal(command, /The MetaStore server at http:\S+ runs/),
  );

  test('is named by doctor', async () => {
    const { text } = await site.run('doctor');
    expect(text).toMatch(/FAILED .*The MetaStore server at .*First upgrade it to 0\.8\.0/);
  });

  test('counts neither as lost nor as empty', async () => {
    const metaStore = new HttpMetaStore({ url: proxy.address, checksVersion: true });
    onTestFinished(() => metaStore.close());
    await expect(metaStore.health()).rejects.toMatchObject(TOO_OLD);
    await expect(metaStore.getRestore()).rejects.toMatchObject(TOO_OLD);
    await expect(all(metaStore.history('1'))).rejects.toMatchObject(TOO_OLD);
    await expect(readRequirements({ metaStore, logServers: new Map() })).rejects.toMatchObject(TOO_OLD);
  });

  test('is recognized by the reply of 0.1.0 too', async () => {
    const first = await replyHttp(404, { message: 'Route GET:/v1/restore not found', statusCode: 404 })('');
    const metaStore = new HttpMetaStore({ url: first.address, checksVersion: true });
    onTestFinished(() => metaStore.close().then(first.close));
    await expect(metaStore.list()).rejects.toMatchObject(TOO_OLD);
  });

  test('is distinguished from a current server whose restore record is damaged', async () => {
    const damage = { error: { failure: 'corrupt', message: 'a bad disk' } };
    const current = await editHttp((text, path) => (path === '/v1/restore' ? [500, damage] : text))(
      site.metaStore.url,
    );
    const metaStore = new HttpMetaStore({ url: current.address, checksVersion: true });
    onTestFinished(() => metaStore.close().then(current.close));
    expect(await metaStore.list()).toEqual(['1']);
  });

  test('is distinguished from another program that knows none of the routes', async () => {
    const other = await replyHttp(404, 'page not found')('');
    const metaStore = new HttpMetaStore({ url: other.address, checksVersion: true });
    onTestFinished(() => metaStore.close().then(other.close));
    await expect(metaStore.getRestore()).rejects.toMatchObject({ failure: 'unavailable' });
  });
});
