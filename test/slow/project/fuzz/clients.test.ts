import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { encodeRegister } from '../../../../src/core/codec/chain.ts';
import { toJson } from '../../../../src/core/codec/common.ts';
import { logletId, serverId } from '../../../../src/core/ids.ts';
import type { Chain } from '../../../../src/core/native/chain.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { EtcdMetaStore } from '../../../../src/log/metastore/etcd/etcdMetaStore.ts';
import { HttpMetaStore } from '../../../../src/log/metastore/http.ts';
import { encodeFrame, encodeRecord, FRAME_TYPE } from '../../../../src/log/wire/frames.ts';
import { CLUSTER_ID, LOG, payloads, TestCluster } from '../../../support/cluster.ts';
import { entries, GENERATION } from '../../../support/contract/logServerWorld.ts';
import { damagedBytes, damagedJson, damagedLines, shown } from '../../../support/fuzz/damage.ts';
import { isRefusal } from '../../../support/fuzz/documents.ts';

const RUNS = { numRuns: 100 };
const LOGLET = logletId('01JD0000000000000000000001');

let server: Server;
let url: string;
/** The response that the faulty server gives to every request. */
let answer: { readonly status: number; readonly type: string; readonly bytes: Buffer };
let inventory: string;
let chain: Chain;

beforeAll(async () => {
  server = createServer((request, reply) => {
    request.resume();
    reply.writeHead(answer.status, { 'content-type': answer.type }).end(answer.bytes);
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const cluster = await TestCluster.start();
  await cluster.client().append(payloads('a'));
  const lines: string[] = [];
  for await (const item of cluster.server('s1').inventory()) lines.push(`${toJson(item)}\n`);
  inventory = lines.join('');
  const held = await cluster.metaStore.get(LOG);
  if (held === undefined) throw new Error('no chain');
  chain = held;
});
afterAll(() => new Promise((closed) => server.close(closed)));

/**
 * Returns the result of the call, or `undefined` if it failed with a `DrError` or a `PortError`. Other errors
 * are rethrown.
 */
async function outcome<T>(call: () => Promise<T>): Promise<T | undefined> {
  try {
    return await call();
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return undefined;
  }
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

/** Generates responses with a damaged body and an arbitrary status and content type. */
function lies(damaged: fc.Arbitrary<Buffer>, type: string) {
  return fc.record({
    status: fc.constantFrom(200, 200, 200, 409, 400, 403, 404, 500, 503),
    type: fc.constantFrom(type, 'text/html', 'application/json'),
    bytes: damaged.map(shown),
  });
}

async function lyingAbout(
  damaged: fc.Arbitrary<Buffer>,
  type: string,
  calls: () => Promise<void>,
): Promise<void> {
  await fc.assert(
    fc.asyncProperty(lies(damaged, type), async ({ bytes: { bytes }, ...rest }) => {
      answer = { ...rest, bytes };
      await calls();
    }),
    RUNS,
  );
}

describe('the client of a LogServer', () => {
  const client = () => new HttpLogServer({ serverId: serverId('s1'), url, requestTimeoutMs: 10_000 });

  test('returns no entries from a damaged frame', async () => {
    const one = client();
    const sound = entries(0n, 3n);
    const frame = encodeFrame({ mark: 3n, entries: sound });
    await lyingAbout(damagedBytes(frame), FRAME_TYPE, async () => {
      const read = await outcome(() => one.read({ logletId: LOGLET, from: 0n, to: 3n }));
      expect(read?.ok === true ? read.value.entries : []).toEqual([]);
    });
    await one.disconnect();
  });

  test('throws no unexpected error for a damaged inventory', async () => {
    const one = client();
    // Each line becomes an item with a correct checksum, so that the damage reaches the decoder.
    const records = damagedLines(inventory).map((text) =>
      Buffer.concat(
        String(text)
          .split('\n')
          .filter(Boolean)
          .map((line) => encodeRecord(1, [Buffer.from(line)])),
      ),
    );
    await lyingAbout(records, 'application/octet-stream', async () => {
      await outcome(() => all(one.inventory()));
    });
    await one.disconnect();
  });

  test.each([
    '{"outcome":"acknowledged","from":"3"}',
    '{"localTail":"3"}',
    '{"loglets":[]}',
    '{"refusal":{"code":"retired"}}',
  ])('throws no unexpected error for a damaged %s', async (sound) => {
    const one = client();
    await lyingAbout(damagedJson(sound), 'application/json', async () => {
      await outcome(() => one.append(LOGLET, payloads('x')));
      await outcome(() => one.store({ logletId: LOGLET, entries: entries(0n, 1n), knownCommitted: 0n }));
      await outcome(() => one.seal(GENERATION, [LOGLET]));
      await outcome(() => one.status());
    });
    await one.disconnect();
  });
});

describe('the client of a MetaStore server', () => {
  test.each([
    { what: 'a register', sound: () => toJson({ chain }) },
    { what: 'an outcome', sound: () => toJson({ outcome: 'conflict', current: chain }) },
    {
      what: 'a stream',
      sound: () => `${toJson({ chain })}\n${toJson({ end: true })}\n`,
    },
  ])('throws no unexpected error when $what is damaged', async ({ what, sound }) => {
    const one = new HttpMetaStore({ url, requestTimeoutMs: 10_000 });
    const damaged = what === 'a stream' ? damagedLines(sound()) : damagedJson(sound());
    await lyingAbout(damaged, 'application/json', async () => {
      await outcome(() => one.get(LOG));
      await outcome(() => one.list());
      await outcome(() => one.compareAndSet(LOG, undefined, chain));
      await outcome(() => all(one.history(LOG)));
      await one.health();
    });
    await one.close();
  });
});

describe('the client of etcd', () => {
  const base64 = (text: string | Buffer) => Buffer.from(text).toString('base64');
  const kv = (key: string, value: string | Buffer) => ({
    key: base64(key),
    value: base64(value),
    mod_revision: '7',
    version: '1',
  });

  test('never returns a wrong chain for a damaged register', async () => {
    const one = new EtcdMetaStore({ endpoints: [url], prefix: '/p', requestTimeoutMs: 2_000 });
    const register = Buffer.from(encodeRegister(LOG, chain));
    await fc.assert(
      fc.asyncProperty(damagedJson(register.toString()).map(shown), async ({ bytes }) => {
        const reply = { header: { revision: '9' }, kvs: [kv('/p/logs/1', bytes)] };
        answer = { status: 200, type: 'application/json', bytes: Buffer.from(JSON.stringify(reply)) };
        const got = await outcome(() => one.get(LOG));
        if (got !== undefined) expect(got).toEqual(chain);
      }),
      RUNS,
    );
    await one.close();
  });

  test('throws no unexpected error for a damaged reply or unexpected keys', async () => {
    const one = new EtcdMetaStore({
      endpoints: [url],
      prefix: '/p',
      requestTimeoutMs: 2_000,
      clusterId: CLUSTER_ID,
    });
    const reply = {
      header: { revision: '9' },
      kvs: [kv('/p/logs/1', 'x')],
      succeeded: true,
      responses: [{ response_range: { header: { revision: '9' }, kvs: [] } }],
    };
    await lyingAbout(damagedJson(JSON.stringify(reply)), 'application/json', async () => {
      await outcome(() => one.get(LOG));
      await outcome(() => one.list());
      await outcome(() => one.proveWritable(LOG));
      await one.health();
    });
    await one.close();
  }, 300_000);
});
