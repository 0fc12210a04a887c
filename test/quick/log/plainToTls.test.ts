import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { serverId } from '../../../src/core/ids.ts';
import { HttpLogServer } from '../../../src/log/http/httpLogServer.ts';

test('suggests https when a TLS server is addressed with http', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(new HttpLogServer({ serverId: serverId('s1'), url }).status()).rejects.toMatchObject({
    failure: 'unavailable',
    message: expect.stringContaining('must start with https://'),
  });
});
