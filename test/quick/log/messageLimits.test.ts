import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { Connection } from '../../../src/log/http/connection.ts';
import { HttpMetaStore } from '../../../src/log/metastore/http.ts';
import { Connection as ZooKeeperConnection } from '../../../src/log/zookeeper/connection.ts';
import { listenForTest } from '../../support/loopback.ts';

test('a client stops reading a reply at the limit', async () => {
  const server = createServer((_, response) => void response.write(Buffer.alloc(2 * MIB))).listen(
    0,
    '127.0.0.1',
  );
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const connection = new Connection({ url, requestTimeoutMs: 60_000 });
  onTestFinished(async () => {
    await connection.close();
    server.close();
  });
  await expect(connection.ask({ subject: 'get', path: '/', replyBytes: MIB })).rejects.toThrow(
    'The reply is larger than 1 MiB.',
  );
});

test('a ZooKeeper client does not wait for a reply that declares too many bytes', async () => {
  const server = createTcpServer((socket) => socket.on('error', () => {}).write('HTTP/1.1 400'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const connection = new ZooKeeperConnection(
    { host: '127.0.0.1', port },
    { auth: undefined, tls: undefined },
  );
  await expect(connection.ready).rejects.toThrow('larger than 288 MiB');
});

/** Opens a MetaStore whose server has no chain, and answers every batch with too many bytes. */
async function openWithOversizedBatches() {
  const paths: string[] = [];
  const server = createServer((request, response) => {
    paths.push(request.url);
    if (request.url.startsWith('/v1/batch/')) response.write(Buffer.alloc(33 * MIB));
    else response.end('{"chain":null}');
  });
  const url = `http://127.0.0.1:${(await listenForTest(server)).port}`;
  const store = new HttpMetaStore({ url, requestTimeoutMs: 60_000 });
  onTestFinished(() => store.close());
  return { store, paths };
}

test('reads chains one at a time if together they exceed the limit of a batch', async () => {
  const { store, paths } = await openWithOversizedBatches();
  expect(await Promise.all([store.get('a'), store.get('b')])).toEqual([undefined, undefined]);
  expect(paths).toEqual(['/v1/batch/get', '/v1/logs/a', '/v1/logs/b']);
});

test('does not repeat the writes of a batch whose reply is oversized', async () => {
  const { store, paths } = await openWithOversizedBatches();
  const write = (logId) =>
    store.compareAndSet(logId, undefined, { logId, segments: [] }).catch((error) => error);
  const unknown = { failure: 'outcomeUnknown', detail: 'The reply is larger than 32 MiB.' };
  expect(await Promise.all(['a', 'b'].map(write))).toMatchObject([unknown, unknown]);
  expect(paths).toEqual(['/v1/batch/compare-and-set']);
});
