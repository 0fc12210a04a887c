import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { isPortError, type PortFailure } from '../../../../src/core/errors.ts';
import { logletId, serverId, storeId } from '../../../../src/core/ids.ts';
import { HttpLogServer } from '../../../../src/log/http/httpLogServer.ts';
import { encodeFrame, encodeInventoryItem } from '../../../../src/log/wire/frames.ts';
import { all, CLUSTER, entries, GENERATION, random } from '../../../support/contract/logServerWorld.ts';
import { holdTimeOuts, LONG_MS } from '../../../support/timeOuts.ts';

const opened: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of opened.splice(0)) await close();
});

/** Returns a client of a fake server: a TCP listener that calls `speak` whenever it receives data. */
async function clientOf(speak: (socket: Socket) => void, options = {}): Promise<HttpLogServer> {
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.on('data', () => speak(socket));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const close = async () => {
    for (const socket of sockets) socket.destroy();
    server.close();
    await once(server, 'close');
  };
  return connect(`http://127.0.0.1:${port}`, { close, ...options });
}

function connect(
  url: string,
  { close = async () => {}, waitOnce = false }: { close?: () => Promise<void>; waitOnce?: boolean } = {},
): HttpLogServer {
  const client = new HttpLogServer({
    serverId: serverId('s1'),
    url,
    requestTimeoutMs: LONG_MS,
    appendTimeoutMs: LONG_MS,
    waitOnce,
  });
  opened.push(async () => {
    await client.disconnect();
    await close();
  });
  return client;
}

const answer =
  (body: string | Buffer, status = '200 OK') =>
  (socket: Socket) => {
    const size = Buffer.byteLength(body);
    socket.write(`HTTP/1.1 ${status}\r\ncontent-type: application/json\r\ncontent-length: ${size}\r\n\r\n`);
    socket.write(body);
  };

/** Returns a client whose server replies only when the test writes a reply. */
async function unanswered(options = {}) {
  const asked: Socket[] = [];
  const timeOuts = holdTimeOuts();
  const client = await clientOf((socket) => asked.push(socket), options);
  /** Waits until the call reaches the server, then expires its timeout. */
  const timedOut = async (call: Promise<unknown>) => {
    const before = asked.length;
    await Promise.race([call, vi.waitUntil(() => asked.length > before, 60_000)]);
    timeOuts.runOut();
    return await call;
  };
  return { client, asked, timeOuts, timedOut };
}

const failing = (...failures: PortFailure[]) =>
  expect.toSatisfy((error: unknown) => isPortError(error, ...failures));

const ID = logletId(random.ulid());
const READ = { logletId: ID, from: 0n, to: 2n };
const STORE = { logletId: ID, entries: entries(0n, 1n), knownCommitted: 0n };

test('reports every call as unavailable when it cannot connect', async () => {
  const client = connect('http://127.0.0.1:1');
  await expect(client.status()).rejects.toEqual(failing('unavailable'));
  await expect(client.seal(GENERATION, [ID])).rejects.toEqual(failing('unavailable'));
  await expect(client.append(ID, [new Uint8Array(1)])).rejects.toEqual(failing('unavailable'));
});

test('reports an unknown outcome when the connection breaks after a write was sent', async () => {
  const client = await clientOf((socket) => socket.destroy());
  await expect(client.seal(GENERATION, [ID])).rejects.toEqual(failing('outcomeUnknown'));
  await expect(client.store(STORE)).rejects.toEqual(failing('outcomeUnknown'));
  await expect(client.append(ID, [new Uint8Array(1)])).rejects.toEqual(failing('outcomeUnknown'));
  await expect(client.status()).rejects.toEqual(failing('unavailable'));
  await expect(client.read(READ)).rejects.toEqual(failing('unavailable'));
});

test('reports an unknown outcome when the client disconnects after a write reached the server', async () => {
  let isAsked = false;
  const client = await clientOf(() => {
    isAsked = true;
  });
  const appended = expect(client.append(ID, [new Uint8Array(1)])).rejects.toEqual(failing('outcomeUnknown'));
  await expect.poll(() => isAsked).toBe(true);
  await client.disconnect();
  await appended;
});

test('reports a timed-out read as unavailable and a timed-out write as an unknown outcome', async () => {
  const { client, timedOut } = await unanswered();
  await expect(timedOut(client.status())).rejects.toEqual(failing('unavailable'));
  await expect(timedOut(client.adopt(GENERATION))).rejects.toEqual(failing('outcomeUnknown'));
  await expect(timedOut(client.append(ID, [new Uint8Array(1)]))).rejects.toEqual(failing('outcomeUnknown'));
});

test('fails calls immediately after one has timed out, and sends them again once the server answers', async () => {
  const { client, asked, timeOuts, timedOut } = await unanswered({ waitOnce: true });
  await expect(timedOut(client.adopt(GENERATION))).rejects.toEqual(failing('outcomeUnknown'));
  // The client sends a probe instead of the second call, so that call is known to have had no effect.
  await expect(client.adopt(GENERATION)).rejects.toEqual(failing('unavailable'));
  await expect.poll(() => asked).toHaveLength(2);
  answer('{}')(asked[1] as Socket);
  await expect.poll(timeOuts.count).toBe(0);
  await expect(timedOut(client.adopt(GENERATION))).rejects.toEqual(failing('outcomeUnknown'));
});

test('starts the timeout of a queued call only when the call can be sent', async () => {
  const { client, asked, timeOuts } = await unanswered();
  const calls = Array.from({ length: 400 }, () => client.adopt(GENERATION).catch(String));
  for (let left = calls.length; left > 0; ) {
    // Only the calls that have reached the server have a running timeout.
    await expect.poll(() => asked.length > 0 && timeOuts.count() - asked.length).toBe(0);
    left -= asked.length;
    for (const socket of asked.splice(0)) answer('{}', '503 Busy')(socket);
  }
  expect([...new Set(await Promise.all(calls))]).toEqual([expect.stringContaining('answered 503')]);
});

test('keeps sending calls after a timeout if the server answered another call in the meantime', async () => {
  const { client, asked, timeOuts, timedOut } = await unanswered({ waitOnce: true });
  const late = client.adopt(GENERATION);
  await expect.poll(() => asked).toHaveLength(1);
  const other = client.pledge(GENERATION).catch(() => undefined);
  await expect.poll(() => asked).toHaveLength(2);
  answer('{}')(asked[1] as Socket);
  await other;
  timeOuts.runOut();
  await expect(late).rejects.toEqual(failing('outcomeUnknown'));
  await expect(timedOut(client.adopt(GENERATION))).rejects.toEqual(failing('outcomeUnknown'));
});

test('rejects replies from a server that is not a LogServer', async () => {
  const client = await clientOf(answer('<html>hello</html>'));
  await expect(client.status()).rejects.toEqual(failing('corrupt'));
  await expect(client.read(READ)).rejects.toEqual(failing('corrupt'));
  await expect(client.seal(GENERATION, [ID])).rejects.toEqual(failing('outcomeUnknown'));
  const forbidding = await clientOf(answer('{}', '403 Forbidden'));
  await expect(forbidding.seal(GENERATION, [ID])).rejects.toEqual(failing('denied'));
});

test.each(['401 Unauthorized', '403 Forbidden', '429 Too Many Requests'])(
  'does not conclude from a bare %s that the address has no LogServer',
  async (status) => {
    const client = await clientOf(answer('no', status));
    await expect(client.status()).rejects.toThrow(`answered ${status}, possibly from a proxy`);
  },
);

test('rejects entries that were corrupted in transit or were not requested', async () => {
  const sound = encodeFrame({ mark: 2n, entries: entries(0n, 2n) });
  expect((await (await clientOf(answer(sound))).read(READ)).ok).toBe(true);
  const damaged = Buffer.from(sound);
  damaged[damaged.length - 1] = (damaged[damaged.length - 1] ?? 0) ^ 1;
  await expect((await clientOf(answer(damaged))).read(READ)).rejects.toEqual(failing('corrupt'));
  const others = encodeFrame({ mark: 9n, entries: entries(5n, 7n) });
  await expect((await clientOf(answer(others))).read(READ)).rejects.toEqual(failing('corrupt'));
});

test('rejects an inventory that is incomplete or has the wrong loglet count', async () => {
  const status = {
    serverId: 's1',
    storeId: storeId(random.uuid()),
    clusterId: CLUSTER,
    location: 'a',
    retired: false,
    pledged: 0,
    incarnation: random.uuid(),
    software: 'x',
  };
  const records = (...items: object[]) => Buffer.concat(items.map(encodeInventoryItem));
  const server = { item: 'server', status };
  const whole = await clientOf(answer(records(server, { item: 'end', loglets: 0 })));
  expect(await all(whole.inventory())).toHaveLength(2);
  const bad = [
    records(server),
    records(server, { item: 'end', loglets: 1 }),
    records({ item: 'end', loglets: 0 }),
    records(server, { item: 'end', loglets: 0 }).subarray(0, -3),
    '',
  ];
  for (const body of bad) {
    const client = await clientOf(answer(body));
    await expect(all(client.inventory())).rejects.toEqual(failing('corrupt'));
  }
});
