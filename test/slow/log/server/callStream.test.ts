import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer as createHttpServer, type IncomingMessage, request } from 'node:http';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { type LogletId, serverId } from '../../../../src/core/ids.ts';
import type { Credentials } from '../../../../src/log/http/connection.ts';
import { Connection } from '../../../../src/log/http/connection.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import type { LogServerOptions } from '../../../../src/log/server/server.ts';
import { parseAccess } from '../../../../src/log/serving/access.ts';
import { encodeCall, type Message, MessageReader } from '../../../../src/log/wire/callStream.ts';
import { encodeFrame, FRAME_TYPE } from '../../../../src/log/wire/frames.ts';
import {
  entries,
  GENERATION,
  only,
  openLoglet,
  payloads,
  value,
} from '../../../support/contract/logServerWorld.ts';
import { makeCertificates } from '../../../support/etcdTls.ts';
import { HttpCluster } from '../../../support/logserver/httpCluster.ts';
import { needs } from '../../../support/programs.ts';
import { listen } from '../../../support/proxies.ts';

const S1 = serverId('s1');
const UPGRADE = { connection: 'upgrade', upgrade: 'vlog-dr-calls/1' };
const FRAME = encodeFrame({ mark: 0n, entries: entries(0n, 1n) });

let cluster: HttpCluster;
let url: string;
let logletId: LogletId;
beforeEach(async () => {
  cluster = await HttpCluster.create();
});
afterEach(() => cluster.close());

type ClientOptions = Partial<ConstructorParameters<typeof HttpLogServer>[0]>;

function newClient(options: ClientOptions = {}): HttpLogServer {
  const client = new HttpLogServer({ serverId: S1, url, ...options });
  onTestFinished(() => client.disconnect());
  return client;
}

async function start(changes: Partial<LogServerOptions> = {}, credentials: Credentials = {}) {
  await cluster.start('s1', changes);
  url = cluster.running.get(S1)?.url ?? '';
  const client = newClient({ credentials: () => credentials });
  value(await client.admit(GENERATION, (await client.status()).storeId));
  ({ logletId } = await openLoglet([client]));
  return client;
}

async function readMetrics(credentials: Credentials = {}): Promise<string> {
  const connection = new Connection({ url, requestTimeoutMs: 5_000, credentials: () => credentials });
  const { body } = await connection.ask({ subject: 'metrics', path: '/metrics' });
  await connection.close();
  return body.toString();
}

async function countStreamed(credentials?: Credentials): Promise<number> {
  return Number(
    /^vlog_dr_logserver_streamed_requests_total (\d+)/m.exec(await readMetrics(credentials))?.[1],
  );
}

const append = (client: HttpLogServer) => client.append(logletId, payloads('x'));

/** Appends until a call reaches the server at `url` on a stream, and returns the number of appends. */
async function untilStreamed(client: HttpLogServer, credentials?: Credentials): Promise<number> {
  const before = await countStreamed(credentials);
  for (let appends = 1; appends < 1_000; appends += 1) {
    expect(await append(client)).toMatchObject({ outcome: 'acknowledged' });
    if ((await countStreamed(credentials)) > before) return appends;
  }
  throw new Error('no call used a stream');
}

async function openRaw(headers: object = {}) {
  const asked = request(`${url}/v1/calls`, { headers: { ...UPGRADE, ...headers } }).end();
  const [, socket] = (await once(asked, 'upgrade')) as [unknown, Socket];
  const [reader, replies] = [new MessageReader(), [] as Message[]];
  socket.on('data', (chunk: Buffer) => replies.push(...reader.push(chunk))).on('error', () => undefined);
  const closed = new Promise((resolve) => socket.once('close', resolve));
  const ask = async (path: string, body: Uint8Array = FRAME) => {
    socket.write(encodeCall(1, path, body));
    while (replies.length === 0) await once(socket, 'data');
    return replies.shift() as Message;
  };
  return { socket, ask, closed, replies };
}

async function refusedWith(headers: object): Promise<number | undefined> {
  const asked = request(`${url}/v1/calls`, { headers: { ...UPGRADE, ...headers } }).end();
  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  expect(JSON.parse(await text(response)).error.code).toBe('E_DENIED');
  return response.statusCode;
}

describe('the calls on a stream', () => {
  test('count as requests to their route, and are refused after a seal', async () => {
    const client = await start();
    const appends = await untilStreamed(client);
    expect(await readMetrics()).toContain(`{route="/v1/loglets/:logletId/append",status="200"} ${appends}\n`);
    value(only(await client.seal(GENERATION, [logletId])));
    const sealed = { refusal: { code: 'sealed' } };
    expect(await append(client)).toMatchObject(sealed);
    expect(await client.store({ logletId, entries: [], knownCommitted: 0n })).toMatchObject(sealed);
    expect(await countStreamed()).toBe(3);
  });

  test('carry entries from a sequencer to another server', async () => {
    const client = await start();
    ({ logletId } = await openLoglet([client, await cluster.startAdmitted('s2')]));
    url = cluster.running.get(serverId('s2'))?.url ?? '';
    await untilStreamed(client);
  });

  test('work on a unix socket, and leave a large append to its route', async () => {
    const client = await start({ socket: join(cluster.dir, 'socket') });
    await untilStreamed(client);
    expect((await client.append(logletId, [new Uint8Array(600_000)])).outcome).toBe('acknowledged');
    expect(await countStreamed()).toBe(1);
  });

  test('get the same errors as requests', async () => {
    await start();
    const { ask } = await openRaw();
    for (const [path, body] of [
      [`/v1/loglets/${logletId}/append`, FRAME.subarray(0, -1)],
      [`/v1/loglets/${logletId}/append?stripe=1`, FRAME],
      [`/v1/loglets/${logletId}/store?stripe=x`, FRAME],
      ['/v1/loglets/-/store', FRAME],
      [`/v1/loglets/${logletId}/other`, FRAME],
    ] as const) {
      const response = await fetch(url + path, {
        method: 'POST',
        headers: { 'content-type': FRAME_TYPE },
        body,
      });
      const reply = await ask(path, body);
      expect(reply.field).toBeGreaterThanOrEqual(400);
      expect([reply.field, reply.body.toString()]).toEqual([response.status, await response.text()]);
    }
    expect(cluster.failures).toEqual([]);
  });

  test('store no entry whose checksum is wrong, even in an intact frame', async () => {
    const client = await start();
    const { ask } = await openRaw();
    const [good, bad] = entries(0n, 2n);
    const frame = encodeFrame({ mark: 0n, entries: [good, { ...bad, crc: good.crc }] });
    const reply = await ask(`/v1/loglets/${logletId}/store`, frame);
    expect([reply.field, String(reply.body)]).toEqual([400, expect.stringContaining('fails its checksum')]);
    expect(value(only(await client.states([logletId]))).localTail).toBe(0n);
  });

  test('are all answered if a client sends more than the server runs at once', async () => {
    await start();
    const { socket, replies } = await openRaw();
    for (let id = 0; id < 5_000; id += 1)
      socket.write(encodeCall(id, `/v1/loglets/${logletId}/store`, FRAME));
    while (replies.length < 5_000) await once(socket, 'data');
    expect(new Set(replies.filter(({ field }) => field === 200).map(({ id }) => id)).size).toBe(5_000);
  });
});

describe('the server', () => {
  test.each([
    ['is too long', Buffer.alloc(20, 0xff)],
    ['is too short', Buffer.alloc(20)],
    ['fails its checksum', encodeCall(1, '/path', FRAME).fill(9, 8, 9)],
  ])('closes a stream whose message %s, and keeps serving', async (_, bytes) => {
    const client = await start();
    const { socket, closed, replies } = await openRaw();
    socket.write(bytes);
    await closed;
    expect(replies).toEqual([]);
    await untilStreamed(client);
  });

  test('answers a request that offers another upgrade, as HTTP/2 clients send it', async () => {
    await start();
    const headers = { ...UPGRADE, upgrade: 'h2c', 'content-type': FRAME_TYPE };
    const asked = request(`${url}/v1/loglets/${logletId}/append`, { method: 'POST', headers }).end(FRAME);
    const [response] = await once(asked, 'response');
    expect(JSON.parse(await text(response))).toMatchObject({ outcome: 'acknowledged' });
  });

  test('answers the calls in progress when it stops, and then closes the stream', async () => {
    const client = await start();
    const { socket, ask, closed, replies } = await openRaw();
    await client.pause('pause', [logletId], 2_000);
    socket.write(encodeCall(7, `/v1/loglets/${logletId}/append`, FRAME));
    await ask('');
    await Promise.all([cluster.stop('s1'), closed]);
    expect(replies.map(({ body }) => JSON.parse(body.toString()).outcome)).toEqual(['acknowledged']);
  });

  test('checks the host, the token and the role of each call, and audits a denied `store`', async () => {
    const [operator, producer] = ['operator-0123456789', 'producer-0123456789'];
    let rules = parseAccess(`operate ${operator}\nappend ${producer} producer`);
    const audit: object[] = [];
    await start(
      {
        access: { check: (...asked) => rules.check(...asked) },
        audit: (line) => audit.push(JSON.parse(line)),
      },
      { token: operator },
    );
    const authorization = `Bearer ${producer}`;
    expect(await refusedWith({})).toBe(401);
    expect(await refusedWith({ authorization, host: 'other.invalid' })).toBe(421);
    const { ask, closed } = await openRaw({ authorization });
    expect((await ask(`/v1/loglets/${logletId}/append`)).field).toBe(200);
    expect((await ask(`/v1/loglets/${logletId}/store`)).field).toBe(403);
    expect(audit.at(-1)).toMatchObject({ call: 'store', who: 'token:producer', outcome: 'denied' });
    rules = parseAccess(`operate ${operator}`);
    expect((await ask(`/v1/loglets/${logletId}/append`)).field).toBe(401);
    await closed;
  });
});

describe('the client', () => {
  test.skipIf(!needs('openssl'))('streams over TLS, with a certificate or its current token', async () => {
    const { ca, client: own } = await makeCertificates(cluster.dir);
    const read = (name: string) => readFile(join(cluster.dir, name), 'utf8');
    const tls = { ca, cert: await read('server.pem'), key: await read('server.key') };
    const access = parseAccess('operate certificate:client\nappend producer-0123456789');
    const operator = { ca, ...own };
    await untilStreamed(await start({ tls: () => tls, access }, operator), operator);
    let credentials = { ca, token: 'producer-0123456789' };
    const producer = newClient({ credentials: () => credentials });
    await untilStreamed(producer, operator);
    credentials = { ca, token: 'another-0123456789' };
    await expect(append(producer)).rejects.toMatchObject({ failure: 'denied' });
  });

  test.each<[string, (near: Socket) => void]>([
    ['breaks', (near) => near.resetAndDestroy()],
    ['drops the reply', () => {}],
    ['garbles the reply', (near) => near.write(Buffer.alloc(64, 0xff))],
  ])('reports an unknown outcome if the stream %s, sends nothing twice, and recovers', async (_, fault) => {
    await start();
    const faulty = new Set<Socket>();
    const sockets: Socket[] = [];
    const proxy = await listen(
      createServer((near) => {
        const far = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => undefined);
        near.on('error', () => undefined).on('close', () => far.destroy());
        near.pipe(far).on('data', (bytes: Buffer) => {
          if (bytes.includes('HTTP/1.1 101')) sockets.push(near);
          if (faulty.has(near)) fault(near);
          else near.write(bytes);
        });
      }),
    );
    onTestFinished(proxy.close);
    const client = newClient({ url: proxy.address, appendTimeoutMs: 3_000 });
    const appends = await untilStreamed(client);
    for (const socket of sockets) faulty.add(socket);
    await expect(append(client)).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    expect(await append(client)).toEqual({ outcome: 'acknowledged', from: BigInt(appends + 1) });
    await untilStreamed(client);
  });

  test.each([
    ['refuses the upgrade', 'HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n'],
    ['ignores the upgrade', ''],
    ['upgrades but forwards nothing', 'HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: other\r\n\r\n'],
  ])('keeps to the routes, and asks only once, if a proxy %s', async (_, answer) => {
    await start();
    let upgrades = 0;
    const server = createHttpServer((incoming, outgoing) => {
      const { method, headers } = incoming;
      incoming.pipe(request(url + incoming.url, { method, headers }, (reply) => reply.pipe(outgoing)));
    }).on('upgrade', (_, socket) => {
      upgrades += 1;
      socket.on('error', () => undefined).write(answer);
    });
    const proxy = await listen(server);
    onTestFinished(proxy.close);
    const client = newClient({ url: proxy.address });
    for (let from = 0n; from < 30n; from += 1n)
      expect(await append(client)).toEqual({ outcome: 'acknowledged', from });
    expect([upgrades, await countStreamed()]).toEqual([1, 0]);
  });
});

test('reads messages however their bytes are divided into chunks', () => {
  const bytes = Buffer.concat([1, 2, 3].map((id) => encodeCall(id, '/path', FRAME)));
  for (let size = 1; size <= bytes.length; size += 1) {
    const [reader, ids] = [new MessageReader(), [] as number[]];
    for (let at = 0; at < bytes.length; at += size)
      ids.push(...reader.push(bytes.subarray(at, at + size)).map(({ id }) => id));
    expect(ids).toEqual([1, 2, 3]);
  }
});
