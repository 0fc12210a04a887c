import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { toJson } from '../../../../src/core/codec/common.ts';
import { PortError } from '../../../../src/core/errors.ts';
import { clusterId, logId } from '../../../../src/core/ids.ts';
import { identityOf } from '../../../../src/core/native/chain.ts';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { type MetaStoreServer, startMetaStoreServer } from '../../../../src/log/metastore/server.ts';
import { parseAccess } from '../../../../src/log/serving/access.ts';
import { aChain, extended } from '../../../support/chains.ts';
import { metaStoreContract } from '../../../support/contract/metaStore.ts';
import { MemoryMetaStore } from '../../../support/memory/metaStore.ts';
import { realClock } from '../../../support/realClock.ts';

const LOG = logId('1');
const local = { host: '127.0.0.1', port: 0, clock: realClock };

metaStoreContract('http', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-metastore-'));
  const server = await startMetaStoreServer({ ...local, store: await openFileMetaStore({ dir }) });
  const clients: HttpMetaStore[] = [];
  const connect = () => {
    const client = new HttpMetaStore({ url: server.url });
    clients.push(client);
    return client;
  };
  return {
    store: connect(),
    another: async () => connect(),
    stop: async () => {
      for (const client of clients) await client.close();
      await server.stop();
      await rm(dir, { recursive: true });
    },
  };
});

describe('the MetaStore server', () => {
  const stops: (() => Promise<unknown>)[] = [];
  let store: MemoryMetaStore;
  beforeEach(() => {
    store = new MemoryMetaStore();
  });
  afterEach(async () => {
    for (const stop of stops.splice(0).reverse()) await stop();
  });

  const serve = async (tokens?: string): Promise<MetaStoreServer> => {
    const server = await startMetaStoreServer({
      ...local,
      store,
      ...(tokens === undefined ? {} : { access: parseAccess(tokens) }),
    });
    stops.push(() => server.stop());
    return server;
  };

  test.each([3, 60])('sends all %i values of a history in order, and then its failure', async (count) => {
    const chains = [aChain()];
    while (chains.length < count) chains.push(extended(chains.at(-1)));
    store.history = async function* () {
      yield* chains;
      throw new PortError('corrupt', { subject: 'history', message: 'a bad disk' });
    };
    const client = new HttpMetaStore({ url: (await serve()).url });
    stops.push(() => client.close());
    const received = [];
    const read = async () => {
      for await (const chain of client.history(LOG)) received.push(chain);
    };
    await expect(read()).rejects.toMatchObject({ failure: 'corrupt' });
    expect(received).toEqual(chains);
  });

  test.each(['', '"', '\\', '\\"', '\\\\'])(
    'counts only the brackets outside the string %j',
    async (text) => {
      const url = `${(await serve()).url}/v1/batch/get`;
      const headers = { 'content-type': 'application/json' };
      const post = async (body: string) => (await fetch(url, { method: 'POST', headers, body })).text();
      const deep = '['.repeat(200) + ']'.repeat(200);
      expect(await post(`[${JSON.stringify(text)},${deep}]`)).toContain('levels deep');
      expect(await post(JSON.stringify([text + deep]))).not.toContain('levels deep');
    },
  );
  const connect = (url: string, { token, ...more }: { token?: string; requestTimeoutMs?: number } = {}) => {
    const credentials = token === undefined ? {} : { token };
    const client = new HttpMetaStore({ url, ...more, credentials: () => credentials });
    stops.push(() => client.close());
    return client;
  };
  /** Starts a fake server that handles every request with `answer`, and returns its URL. */
  const faulty = async (answer: Parameters<typeof createServer>[1]) => {
    const server = createServer(answer);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    stops.push(async () => {
      server.closeAllConnections();
      server.close();
    });
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  };

  test('is reported as unavailable for both reads and writes after it stops', async () => {
    const server = await serve();
    const client = connect(server.url);
    await server.stop();
    stops.length = 0;
    await expect(client.get(LOG)).rejects.toMatchObject({ failure: 'unavailable' });
    const attempt = client.compareAndSet(LOG, undefined, aChain());
    await expect(attempt).rejects.toMatchObject({ failure: 'unavailable' });
    expect(await client.health()).toMatchObject({ health: 'lost', members: [{ state: 'unreachable' }] });
    await client.close();
  });

  test('causes an unknown outcome for a compare-and-set, but not for a read, when its reply is lost', async () => {
    const resets = connect(await faulty((request) => request.socket.resetAndDestroy()));
    const silent = connect(await faulty(() => {}), { requestTimeoutMs: 100 });
    const stranger = connect(await faulty((_, response) => response.end('hello')));
    for (const client of [resets, silent, stranger]) {
      const attempt = client.compareAndSet(LOG, undefined, aChain());
      await expect(attempt).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    }
    await expect(resets.get(LOG)).rejects.toMatchObject({ failure: 'unavailable' });
    await expect(silent.get(LOG)).rejects.toMatchObject({ failure: 'unavailable' });
    // The failure is not `corrupt`: there is no evidence that the registers are damaged, so it must not
    // prompt a rebuild.
    await expect(stranger.get(LOG)).rejects.toMatchObject({ failure: 'unavailable', isTransient: false });
  });

  test('is reported as unavailable when it sends a truncated history', async () => {
    const line = `${toJson({ chain: aChain() })}\n`;
    const client = connect(await faulty((_, response) => response.end(line)));
    const read = async () => {
      for await (const _ of client.history(LOG));
    };
    await expect(read()).rejects.toMatchObject({ failure: 'unavailable' });
  });

  test('passes E_WRONG_CLUSTER on to the client', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-metastore-'));
    stops.push(() => rm(dir, { recursive: true }));
    const server = await startMetaStoreServer({ ...local, store: await openFileMetaStore({ dir }) });
    stops.push(() => server.stop());
    const client = connect(server.url);
    await client.compareAndSet(LOG, undefined, aChain());
    const other = aChain({ clusterId: clusterId('99999999-9999-4999-8999-999999999999'), logId: logId('2') });
    const attempt = client.compareAndSet(other.logId, undefined, other);
    await expect(attempt).rejects.toMatchObject({ code: 'E_WRONG_CLUSTER' });
  });

  test.each([
    ['no body', undefined],
    ['not JSON', '{'],
    ['not a chain', '{"expected":null,"chain":{}}'],
    ['the chain of another log', toJson({ expected: null, chain: aChain({ logId: logId('2') }) })],
    ['a chain without segments', toJson({ expected: null, chain: aChain({ segments: [] }) })],
  ])('answers an invalid request with 400 and changes nothing: %s', async (_, body) => {
    const { url } = await serve();
    const response = await fetch(`${url}/v1/logs/1/compare-and-set`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body }),
    });
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({ error: { message: expect.any(String) } });
    expect(await store.list()).toEqual([]);
  });

  test('allows a token only the calls of its role', async () => {
    const { url } = await serve(
      'read the-token-of-a-reader\n# a comment\noperate the-token-of-an-operator\n',
    );
    const reader = connect(url, { token: 'the-token-of-a-reader' });
    const operator = connect(url, { token: 'the-token-of-an-operator' });
    await expect(connect(url).get(LOG)).rejects.toMatchObject({ failure: 'denied' });
    await expect(connect(url, { token: 'guessed' }).get(LOG)).rejects.toMatchObject({ failure: 'denied' });
    const attempt = reader.compareAndSet(LOG, undefined, aChain());
    await expect(attempt).rejects.toMatchObject({ failure: 'denied' });
    await operator.compareAndSet(LOG, undefined, aChain());
    await operator.compareAndSet(LOG, identityOf(aChain()), extended(aChain()));
    expect(await reader.get(LOG)).toMatchObject({ version: 2 });
  });

  test.each(['0.0.0.0', '::', '10.0.0.1', 'example.org'])(
    'refuses to listen on %s without TLS',
    async (host) => {
      const attempt = startMetaStoreServer({ ...local, host, store });
      await expect(attempt).rejects.toMatchObject({ code: 'E_NEEDS_TLS' });
    },
  );
});
