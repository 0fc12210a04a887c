import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { checkOwner, checkWithLsof } from '../../../src/system/connectionOwner.ts';
import { exists } from '../../../src/system/durableFile.ts';
import { freePorts } from '../../../src/system/network.ts';
import { listenPrivately, relayPrivately } from '../../../src/system/privatePort.ts';
import { programInPath } from '../../../src/system/processes.ts';
import { createSocketDirectory } from '../../../src/system/socketDirectory.ts';
import { directoryForTest } from '../../support/loopback.ts';
import {
  curlAsOtherAccount,
  findOpenFiles,
  findOpenListeners,
  HAS_OTHER_ACCOUNT,
} from '../../support/otherAccount.ts';

const REPLY = 'HTTP/1.0 200 OK\r\n\r\nsecret';
const hasLsof = (await programInPath('lsof')) !== undefined;

async function read(port: number): Promise<string> {
  const chunks = await connect(port, '127.0.0.1').toArray();
  return chunks.join('');
}

describe.each([
  ['the check of this system', checkOwner],
  ...(hasLsof ? [['lsof, as on macOS', checkWithLsof] as const] : []),
])('a private port that uses %s', (_, check) => {
  async function listen(): Promise<number> {
    const { port, close } = await listenPrivately((socket) => socket.resume().end(REPLY), check);
    onTestFinished(close);
    return port;
  }

  test('serves this user', async () => {
    expect(await read(await listen())).toBe(REPLY);
  });

  test.skipIf(!HAS_OTHER_ACCOUNT)('sends nothing to another account', async () => {
    expect(await findOpenListeners([`127.0.0.1:${await listen()}`])).toEqual([]);
  });

  test('does not take a closed socket for one of this user', async () => {
    const server = createTcpServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const serverPort = (server.address() as AddressInfo).port;
    const client = connect(serverPort, '127.0.0.1');
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
    onTestFinished(() => accepted.destroy());
    await once(client.destroy(), 'close');
    expect(await check({ clientPort: accepted.remotePort, serverPort })).not.toBe(true);
  });
});

test('a private port is not opened if the owner of a connection is unknown', async () => {
  await expect(listenPrivately(expect.unreachable, async () => undefined)).rejects.toMatchObject({
    code: 'E_CONFIG',
  });
});

test('a socket directory avoids a long path, admits only this user, and is removed', async () => {
  const long = join(await directoryForTest(), 'long'.repeat(20));
  await mkdir(long);
  await expect(createSocketDirectory([long])).rejects.toMatchObject({ code: 'E_DISK' });
  const sockets = await createSocketDirectory([long, '/tmp']);
  onTestFinished(sockets.close);
  expect(dirname(sockets.path)).toBe('/tmp');
  const path = join(sockets.path, 'test.sock');
  const server = createServer((_, response) => response.end('secret')).listen({ path, writableAll: true });
  await once(server, 'listening');
  const relay = await relayPrivately(path);
  expect(await (await fetch(`http://127.0.0.1:${relay.port}`)).text()).toBe('secret');
  if (HAS_OTHER_ACCOUNT)
    expect(await curlAsOtherAccount(['--unix-socket', path, 'http://localhost'])).toBe('');
  await relay.close();
  server.close();
  await sockets.close();
  expect(await exists(sockets.path)).toBe(false);
});

test.skipIf(!HAS_OTHER_ACCOUNT)('the reservations of ports are closed to other accounts', async () => {
  const dir = await directoryForTest();
  vi.stubEnv('TMPDIR', dir);
  onTestFinished(() => void vi.unstubAllEnvs());
  await freePorts(1);
  expect(await findOpenFiles(dir)).toEqual([]);
});
