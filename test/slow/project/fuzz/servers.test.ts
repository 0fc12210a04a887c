import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { toJson } from '../../../../src/core/codec/common.ts';
import type { Descriptor } from '../../../../src/core/native/descriptor.ts';
import { openFileMetaStore } from '../../../../src/log/metastore/file.ts';
import { type MetaStoreServer, startMetaStoreServer } from '../../../../src/log/metastore/server.ts';
import { encodeFrame, FRAME_TYPE } from '../../../../src/log/wire/frames.ts';
import { JSON_CALLS } from '../../../../src/log/wire/logServer.ts';
import { systemClock } from '../../../../src/system/machine.ts';
import { LOG, TestCluster } from '../../../support/cluster.ts';
import {
  closeRecord,
  describeLoglet,
  entries,
  GENERATION,
  openLoglet,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { damagedBytes, damagedJson, shown } from '../../../support/fuzz/damage.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';

/** These tests send requests to real servers over sockets. */
const RUNS = { numRuns: 120 };
/** The only HTTP statuses that a server may return, whatever the request. */
const ANSWERS = [200, 400, 404, 409, 413, 414, 415, 431];

let cluster: HttpCluster;
let descriptor: Descriptor;
let metaStore: MetaStoreServer;
let close: () => Promise<void>;
let bodies: Record<keyof typeof JSON_CALLS, object>;
let exchange: object;

beforeAll(async () => {
  cluster = await HttpCluster.create();
  const server = await cluster.startAdmitted('s1');
  descriptor = await openLoglet([server]);
  const { logletId } = descriptor;
  const other = await describeLoglet([server]);
  value(await server.store({ logletId, entries: entries(0n, 3n), knownCommitted: 3n }));
  const generation = GENERATION;
  const { storeId } = await server.status();
  bodies = {
    adopt: { generation },
    admit: { generation, storeId },
    pledge: { generation },
    tails: { logletIds: [logletId], since: 'earlier/1' },
    readMany: { ranges: [{ logletId, from: 0n, to: 3n }] },
    reachPeers: { serverIds: ['s2'] },
    probePeers: { serverIds: ['s2'] },
    // The store id is wrong so that no damaged variant of this request succeeds: a retired server would be
    // useless to the remaining tests.
    retire: { generation, storeId: '00000000-0000-4000-8000-00000000dead' },
    provision: { generation, descriptor: other },
    provisionCopy: { generation, descriptor: other, close: closeRecord(0n, descriptor), from: 0n },
    activate: { generation, logletId, chainVersion: 1 },
    seal: { generation, logletIds: [logletId] },
    close: { generation, logletId, close: closeRecord(3n, other) },
    // A damaged trim or drop can be valid. One changed character must not make it name the checked entries.
    trim: { generation, logId: 'unchecked', trimPoint: 0n },
    drop: { generation, logletId: '7'.repeat(26) },
    states: { logletIds: [logletId] },
    digest: { logletId, from: 0n, to: 3n },
    reserve: { logletId, count: 1 },
    pause: { pauseId: 'p', logletIds: [logletId], forMs: 100 },
    resume: { pauseId: 'p', logletIds: [logletId] },
  };
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-fuzz-'));
  const store = await openFileMetaStore({ dir });
  metaStore = await startMetaStoreServer({ store, clock: systemClock, host: '127.0.0.1', port: 0 });
  exchange = { expected: null, chain: await (await TestCluster.start()).metaStore.get(LOG) };
  close = async () => {
    await metaStore.stop();
    await store.close();
    await cluster.close();
    await rm(dir, { recursive: true, force: true });
  };
});
afterAll(() => close());

const logServer = () => [...cluster.running.values()][0]?.url ?? '';

/**
 * Sends a request and checks that the status is an expected one. Every error except 409 must carry a JSON
 * error message.
 */
async function ask(url: string, init: RequestInit): Promise<number> {
  const answer = await fetch(url, { ...init, signal: AbortSignal.timeout(30_000) });
  const text = await answer.text();
  expect(ANSWERS, `${answer.status} ${text}`).toContain(answer.status);
  if (answer.status >= 400 && answer.status !== 409)
    expect(JSON.parse(text)).toMatchObject({ error: { message: expect.stringMatching(/./) } });
  return answer.status;
}

/**
 * Checks that both servers still respond, and that the LogServer has had no unexpected error and still has
 * its entries.
 */
async function isUnharmed(): Promise<void> {
  expect(cluster.failures).toEqual([]);
  const { logletId } = descriptor;
  const [client] = cluster.clients.values();
  const read = await client?.read({ logletId, from: 0n, to: 3n, uncommitted: true });
  expect(read).toMatchObject({ ok: true, value: { entries: entries(0n, 3n).map(({ crc }) => ({ crc })) } });
  expect((await fetch(`${metaStore.url}/v1/health`)).status).toBe(200);
}

const TYPES = ['application/json', FRAME_TYPE, 'text/plain', 'application/x-www-form-urlencoded', 'x', ''];

describe('a LogServer', () => {
  test.each(Object.keys(JSON_CALLS) as (keyof typeof JSON_CALLS)[])(
    'answers %s with an expected status when the body is damaged',
    async (call) => {
      const url = `${logServer()}/v1/${call}`;
      await fc.assert(
        fc.asyncProperty(
          damagedJson(toJson(bodies[call])).map(shown),
          fc.constantFrom('application/json', ...TYPES),
          async ({ bytes }, type) => {
            const headers = { 'content-type': type };
            await ask(url, { method: 'POST', headers, body: new Uint8Array(bytes) });
          },
        ),
        RUNS,
      );
      await isUnharmed();
    },
  );

  test.each(['store', 'repair', 'append'])('rejects %s when the frame is damaged', async (call) => {
    const sound = encodeFrame({ mark: 3n, entries: entries(3n, 5n) });
    const query = call === 'repair' ? `?generation=1&recoveryId=${GENERATION.recoveryId}` : '';
    const url = `${logServer()}/v1/loglets/${descriptor.logletId}/${call}${query}`;
    await fc.assert(
      fc.asyncProperty(damagedBytes(sound).map(shown), async ({ bytes }) => {
        const headers = { 'content-type': FRAME_TYPE };
        expect(await ask(url, { method: 'POST', headers, body: new Uint8Array(bytes) })).toBeGreaterThan(399);
      }),
      RUNS,
    );
    await isUnharmed();
  });

  test('survives a request with any path and any query', async () => {
    const part = fc.oneof(
      fc.constantFrom(
        'v1',
        'loglets',
        descriptor.logletId,
        'entries',
        'inventory',
        '..',
        '%00',
        '%',
        'x'.repeat(300),
      ),
      fc.string().map(encodeURIComponent),
    );
    const query = fc.dictionary(
      fc.constantFrom('from', 'to', 'maxBytes', 'uncommitted', 'logId', '__proto__', 'generation'),
      fc.oneof(fc.string(), fc.constantFrom('0', '-1', '1e9', '9223372036854775808', 'true', '3')),
    );
    await fc.assert(
      fc.asyncProperty(fc.array(part, { maxLength: 5 }), query, async (parts, given) => {
        await ask(`${logServer()}/${parts.join('/')}?${new URLSearchParams(given)}`, {});
      }),
      RUNS,
    );
    const entry = `${logServer()}/v1/loglets/${descriptor.logletId}/entries`;
    await fc.assert(
      fc.asyncProperty(query, async (given) => {
        await ask(`${entry}?${new URLSearchParams({ from: '0', to: '3', ...given })}`, {});
      }),
      RUNS,
    );
    await isUnharmed();
  });
});

describe('a MetaStore server', () => {
  test('never stores a chain of another log when a compare-and-set body is damaged', async () => {
    const url = `${metaStore.url}/v1/logs/1/compare-and-set`;
    await fc.assert(
      fc.asyncProperty(
        damagedJson(toJson(exchange)).map(shown),
        fc.constantFrom(...TYPES),
        async ({ bytes }, type) => {
          await ask(url, { method: 'POST', headers: { 'content-type': type }, body: new Uint8Array(bytes) });
          const { chain } = (await (await fetch(`${metaStore.url}/v1/logs/1`)).json()) as { chain: unknown };
          if (chain !== null) expect(chain).toMatchObject({ logId: '1' });
        },
      ),
      RUNS,
    );
    await isUnharmed();
  });

  test('survives history requests with any log id and a damaged chain identity', async () => {
    const identity = damagedJson(toJson({ generation: GENERATION, version: 1, digest: '0'.repeat(64) }));
    await fc.assert(
      fc.asyncProperty(fc.string({ minLength: 1 }), identity.map(shown), async (log, { bytes }) => {
        const name = encodeURIComponent(log);
        await ask(`${metaStore.url}/v1/logs/${name}/history`, {});
        const after = encodeURIComponent(bytes.toString().slice(0, 3_000));
        const answer = await fetch(`${metaStore.url}/v1/logs/${name}/history?after=${after}`, {
          signal: AbortSignal.timeout(30_000),
        });
        expect(ANSWERS).toContain(answer.status);
        await answer.body?.cancel();
      }),
      RUNS,
    );
    await isUnharmed();
  });
});

describe('malformed or truncated HTTP', () => {
  const REQUEST = (length: number, type = 'application/json') =>
    `POST /v1/states HTTP/1.1\r\nHost: x\r\nContent-Type: ${type}\r\nContent-Length: ${length}\r\n\r\n`;
  const wire = fc.oneof(
    fc.uint8Array({ minLength: 1, maxLength: 500 }).map((bytes) => Buffer.from(bytes)),
    damagedBytes(Buffer.from(`${REQUEST(20)}{"logletIds":["0"]}`)),
    fc
      .constantFrom(
        `${REQUEST(2 ** 53)}{`,
        `${REQUEST(-1)}{}`,
        `${REQUEST(10)}{}`,
        'GET /v1/inventory HTTP/1.1\r\n',
        `GET / HTTP/1.1\r\nHost: x\r\n${'A: b\r\n'.repeat(5_000)}\r\n`,
        'POST /v1/states HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nffffffffff\r\n',
        'POST /v1/states HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nContent-Length: ' +
          '3\r\n\r\n0\r\n\r\n',
        `POST /v1/loglets/x/append HTTP/1.1\r\nHost: x\r\nContent-Type: ${FRAME_TYPE}\r\nExpect: ` +
          '100-continue\r\nContent-Length: 9999999999\r\n\r\nVLF1',
      )
      .map((text) => Buffer.from(text)),
  );

  test.each(['LogServer', 'MetaStore'])('does not harm a %s', async (which) => {
    const { hostname, port } = new URL(which === 'LogServer' ? logServer() : metaStore.url);
    await fc.assert(
      fc.asyncProperty(wire.map(shown), async ({ bytes }) => {
        const socket = connect(Number(port), hostname);
        const closed = once(socket, 'close').catch(() => undefined);
        socket.on('error', () => undefined);
        socket.resume();
        await new Promise<void>((written) => socket.write(bytes, () => written()));
        socket.end();
        await Promise.race([closed, once(AbortSignal.timeout(200), 'abort')]);
        socket.destroy();
      }),
      { numRuns: 150 },
    );
    await isUnharmed();
  });
});
