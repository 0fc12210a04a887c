import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import type { AddressInfo, Server, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

/** Lets the server listen on loopback until the test ends. `dropConnections` imitates its restart. */
export async function listenForTest(server: Server): Promise<{ port: number; dropConnections(): void }> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket));
  const dropConnections = () => {
    for (const socket of sockets) socket.destroy();
  };
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    dropConnections();
    server.close();
  });
  return { port: (server.address() as AddressInfo).port, dropConnections };
}

export async function directoryForTest(): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-test-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  return dir;
}
