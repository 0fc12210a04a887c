import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { EtcdMetaStore } from '../../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { EtcdRegisterStore } from '../../../../src/log/metastore/etcd/etcdRegisterStore.ts';
import { listenForTest } from '../../../support/loopback.ts';

const header = { cluster_id: '1', member_id: '1', revision: '7' };

/** Opens both stores on an etcd that is full, and that answers each listing with `page`. */
async function open(page = (_from: Buffer): object => ({}), interrupt?: AbortSignal) {
  const server = createServer(async (request, response) => {
    const body = await json(request);
    if (JSON.stringify(body).includes('request_put'))
      return response.writeHead(429).end('{"message":"etcdserver: mvcc: database space exceeded"}');
    const listing = body.range_end && page(Buffer.from(body.key, 'base64'));
    return response.end(JSON.stringify({ header, version: '3.5.30', ...listing }));
  });
  const endpoints = [`http://127.0.0.1:${(await listenForTest(server)).port}`];
  const options = { endpoints, requestTimeoutMs: 30_000, prefix: '/p', interrupt };
  const [native, restate] = [new EtcdMetaStore(options), new EtcdRegisterStore(options)];
  onTestFinished(async () => void (await Promise.all([native.close(), restate.close()])));
  return { native, restate };
}

const pageOf = (key: string | Buffer) => ({
  kvs: [{ key: Buffer.from(key).toString('base64') }],
  more: true,
});

test('"database space exceeded" leaves the outcome of a write unknown', async () => {
  const { native, restate } = await open();
  const value = { version: 1, bytes: Buffer.of(1) };
  for (const write of [
    () => native.compareAndSetRestore(undefined, 'text'),
    () => restate.compareAndSet('key', undefined, value),
    () => restate.fill(new Map([['key', value]])),
  ])
    await expect(write()).rejects.toMatchObject({
      failure: 'outcomeUnknown',
      message: expect.stringContaining('the database is full'),
    });
  await expect(restate.proveWritable()).rejects.toMatchObject({ failure: 'unavailable' });
});

test.each([
  ['is truncated but has no keys', () => ({ more: true })],
  ['repeats a page', () => pageOf('/p/logs/1')],
])('a listing fails if it %s', async (_, page) => {
  const { native, restate } = await open(page);
  await expect(native.list()).rejects.toThrow('the listing is incomplete');
  await expect(restate.versions()).rejects.toThrow('the listing is incomplete');
});

test('a listing continues after a key that is not text', async () => {
  const key = Buffer.of(0xff);
  const { restate } = await open((from) => (from.compare(key) <= 0 ? pageOf(key) : {}));
  expect(await restate.versions()).toEqual(new Map());
});

test('a listing can be interrupted', async () => {
  let count = 0;
  const { native, restate } = await open(() => pageOf(`/p/logs/${++count}`), AbortSignal.abort());
  await expect(native.list()).rejects.toMatchObject({ name: 'AbortError' });
  await expect(restate.versions()).rejects.toMatchObject({ name: 'AbortError' });
});
