import { readFile } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { RestateClient } from '../../../src/engines/restate/client/client.ts';
import { openBackend } from '../../../src/repository/backends/schemes.ts';
import { ping } from '../../../src/serve.ts';
import * as ownProcess from '../../../src/system/ownProcess.ts';
import { useEnvironment } from '../../support/cloud/service.ts';
import { makeCertificates } from '../../support/etcdTls.ts';
import { directoryForTest, listenForTest } from '../../support/loopback.ts';

afterEach(() => void vi.unstubAllEnvs());

const KEYS = {
  AWS_ACCESS_KEY_ID: 'key',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AZURE_STORAGE_ACCOUNT_NAME: 'account',
  AZURE_STORAGE_ACCOUNT_KEY: 'c2VjcmV0',
  GOOGLE_APPLICATION_CREDENTIALS: '',
  GOOGLE_CLOUD_PROJECT: 'tests',
  METADATA_SERVER_DETECTION: 'none',
};

/** Accepts every request, and records its target. */
function recordInto(seen: string[]): RequestListener {
  return async (request, response) => {
    await buffer(request);
    seen.push(request.url ?? '');
    response
      .writeHead(request.headers['x-ms-blob-type'] ? 201 : 200, { 'x-goog-stored-content-length': 0 })
      .end();
  };
}

/** Starts a proxy and names it in the environment. It refuses tunnels unless it has a port for them. */
async function startProxy(tunnelPort?: number): Promise<string[]> {
  const seen: string[] = [];
  const proxy = createServer(recordInto(seen)).on('connect', ({ url }, client) => {
    seen.push(`CONNECT ${url}`);
    client.on('error', () => {});
    if (tunnelPort === undefined) return void client.end('HTTP/1.1 404 Not Found\r\n\r\n');
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(connect(tunnelPort, '127.0.0.1').on('error', () => {})).pipe(client);
  });
  const url = `http://127.0.0.1:${(await listenForTest(proxy)).port}`;
  useEnvironment({ ...KEYS, http_proxy: url, https_proxy: url, no_proxy: '', NO_PROXY: '', grpc_proxy: '' });
  return seen;
}

async function open(scheme: string, endpoint: string) {
  const repository = await openBackend({ url: `${scheme}://bucket`, endpoint });
  onTestFinished(() => repository.close());
  return repository;
}

test.each(['s3', 'gs', 'az'])('%s sends small and large writes through the proxy', async (scheme) => {
  const seen = await startProxy();
  const repository = await open(scheme, 'http://store.test');
  for (const size of [1, 3_000_000]) await repository.put('k', Buffer.alloc(size));
  expect(seen.map((url) => new URL(url).host)).toEqual(['store.test', 'store.test']);
});

test.each(['s3', 'gs', 'az'])('%s never sends loopback traffic through the proxy', async (scheme) => {
  const owns = vi.spyOn(ownProcess, 'ownsProcess').mockReturnValue(true);
  onTestFinished(() => owns.mockRestore());
  const [proxied, direct] = [await startProxy(), [] as string[]];
  const { port } = await listenForTest(createServer(recordInto(direct)));
  const repository = await open(scheme, `http://127.0.0.1:${port}/account`);
  await repository.put('k', Buffer.from('x'));
  await repository.get('k').catch(() => undefined);
  expect(proxied).toEqual([]);
  expect(direct.length).toBeGreaterThanOrEqual(2);
});

test('the library asks for NO_PROXY instead of changing it for Google Cloud', async () => {
  await startProxy();
  const endpoint = `http://127.0.0.1:${(await listenForTest(createServer(recordInto([])))).port}`;
  await expect(open('gs', endpoint)).rejects.toMatchObject({ hint: 'Add 127.0.0.1 to NO_PROXY.' });
  expect(process.env.NO_PROXY).toBe('');
  vi.stubEnv('NO_PROXY', '127.0.0.1');
  await (await open('gs', endpoint)).put('k', Buffer.from('x'));
});

test('S3 reuses one tunnel for HTTPS, and verifies the certificate of the store', async () => {
  const { files } = await makeCertificates(await directoryForTest());
  const tls = { cert: await readFile(files.cert), key: await readFile(files.key) };
  const { port } = await listenForTest(createTlsServer(tls, recordInto([])));
  const seen = await startProxy(port);
  const repository = await open('s3', 'https://store.test');
  await expect(repository.get('k')).rejects.toThrow('certificate');
  vi.stubEnv('AWS_CA_BUNDLE', files.ca);
  await expect((await open('s3', 'https://store.test')).get('k')).rejects.toThrow('for a different name');
  seen.length = 0;
  vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
  for (const size of [1, 3_000_000, 1]) await repository.put('k', Buffer.alloc(size));
  expect(seen).toEqual(['CONNECT store.test:443']);
});

test('a refused tunnel is not mistaken for a missing object', async () => {
  await startProxy();
  await expect((await open('s3', 'https://store.test')).get('k')).rejects.toMatchObject({
    failure: 'unavailable',
    message: expect.stringMatching(/the proxy .* refused the connection to store.test with status 404/),
  });
});

test('heartbeats and webhooks use the proxy', async () => {
  const seen = await startProxy();
  await ping('http://monitor.test/beat');
  expect(seen).toEqual(['http://monitor.test/beat']);
});

test('requests to Restate do not use the proxy', async () => {
  const seen = await startProxy();
  const node = createServer();
  const connections = vi.fn();
  const { port } = await listenForTest(node.on('connection', connections));
  const client = new RestateClient({ requestTimeoutMs: 1_000 });
  onTestFinished(() => client.close());
  await client.readDate(`http://127.0.0.1:${port}`).catch(() => undefined);
  expect(seen).toEqual([]);
  expect(connections).toHaveBeenCalled();
});
