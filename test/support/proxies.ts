import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/** A server on a free loopback port. `close` also ends its connections. */
export interface Listening {
  readonly address: string;
  close(): void;
}

export async function listen(server: Server, scheme = 'http'): Promise<Listening> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Connects a socket to a loopback address or a unix socket, and closes it if that fails. */
export function pipeTo(address: string, socket: Socket): void {
  const target = address.startsWith('unix:')
    ? connect(address.slice('unix:'.length))
    : connect(Number(new URL(address).port), '127.0.0.1');
  socket.pipe(target).pipe(socket);
  socket.on('error', () => undefined).on('close', () => target.destroy());
  target.on('error', () => socket.destroy());
}

/**
 * Behaves like `kubectl port-forward` or `ssh -L`: it accepts every connection, even if the target is down.
 */
export function portForward(address: string): Promise<Listening> {
  return listen(createServer((socket) => pipeTo(address, socket)));
}
