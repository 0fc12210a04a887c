import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer, request as httpRequest } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { PortError } from '../../../../src/core/errors.ts';
import { identityOf } from '../../../../src/core/native/chain.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { startMetaStoreServer } from '../../../../src/log/metastore/server.ts';
import { toArray } from '../../../../src/system/concurrency.ts';
import { aChain, extended } from '../../../support/chains.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { realClock } from '../../../support/realClock.ts';

const BATCH = '/v1/batch/history';

/** Serves one log for each number of versions. `intercept` may answer a batch in place of the server. */
async function serve(counts, intercept) {
  const store = new MemoryMetaStore();
  const logs = counts.map((count, index) => {
    const chains = [{ ...aChain(), logId: String(index) }];
    while (chains.length < count) chains.push(extended(chains.at(-1)));
    return chains;
  });
  for (const chains of logs)
    for (const [at, chain] of chains.entries())
      await store.compareAndSet(chain.logId, chains[at - 1] && identityOf(chains[at - 1]), chain);
  const server = await startMetaStoreServer({ host: '127.0.0.1', port: 0, clock: realClock, store });
  const proxy = createServer((incoming, response) => {
    if (intercept && incoming.url === BATCH) return intercept(response);
    const { method, headers, url } = incoming;
    const forward = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    incoming.pipe(httpRequest(`${server.url}${url}`, { method, headers, agent: false }, forward));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${proxy.address().port}`;
  const client = new HttpMetaStore({ url });
  const paths = [];
  const record = ({ request }) => request.origin === url && paths.push(request.path.split('?')[0]);
  subscribe('undici:request:create', record);
  onTestFinished(async () => {
    unsubscribe('undici:request:create', record);
    await client.close();
    proxy.close();
    await server.stop();
  });
  const read = ([first]) => toArray(client.history(first.logId, identityOf(first)));
  return { store, logs, paths, read };
}

test('short histories share one request, and a long one is streamed', async () => {
  const { logs, paths, read } = await serve([1, 2, 9, 60]);
  expect(await Promise.all(logs.map(read))).toStrictEqual(logs.map((chains) => chains.slice(1)));
  expect(paths).toEqual([BATCH, '/v1/logs/3/history']);
});

test('a damaged history fails alone', async () => {
  const { store, logs, read } = await serve([3, 3]);
  const history = store.history.bind(store);
  store.history = async function* (logId, after) {
    yield* history(logId, after);
    if (logId === '0') throw new PortError('corrupt', { subject: 'history', message: 'a bad disk' });
  };
  expect(await Promise.allSettled(logs.map(read))).toMatchObject([
    { reason: { failure: 'corrupt' } },
    { value: logs[1].slice(1) },
  ]);
});

test.each([404, 403, 200])('uses the streams after an empty response with status %i', async (status) => {
  const { logs, paths, read } = await serve([3, 4], (reply) => reply.writeHead(status).end());
  for (const chains of logs) expect(await read(chains)).toStrictEqual(chains.slice(1));
  expect(paths).toEqual([BATCH, '/v1/logs/0/history', BATCH, '/v1/logs/1/history']);
});

test('ignores a response that refers to a missing segment', async () => {
  const body = { segments: [], chains: [{ ...aChain(), trimPoint: '0', segments: [0] }] };
  const { logs, read } = await serve([3], (reply) => reply.end(`${JSON.stringify({ status: 200, body })}\n`));
  expect(await read(logs[0])).toStrictEqual(logs[0].slice(1));
});
