import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { DrError, messageOf } from '../core/errors.ts';
import { checkOwner, type LoopbackConnection, type OwnerCheck } from './connectionOwner.ts';

/** A port on 127.0.0.1 that serves only the processes of this user. It does not keep this process alive. */
export interface PrivatePort {
  readonly port: number;
  /** Also drops the open connections. */
  close(): Promise<void>;
}

const HOST = '127.0.0.1';
/** The kernel can omit a socket from a listing while other sockets are opened and closed. */
const LOOKUPS = 3;

/**
 * Listens for clients that cannot use a unix socket. A secret in the URL would not protect the port, because
 * every account can read the arguments of `curl`. The port therefore checks who owns each connection, and
 * closes those of other accounts before it reads from them. `serve` receives the remaining ones, paused.
 *
 * Throws `E_CONFIG` if this machine does not reveal the owner of a connection.
 */
export async function listenPrivately(
  serve: (socket: Socket) => void,
  check: OwnerCheck = checkOwner,
): Promise<PrivatePort> {
  await assertOwnerIsKnown(check);
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true, pauseOnConnect: true }, async (socket) => {
    sockets.add(socket);
    socket.on('error', () => socket.destroy()).once('close', () => sockets.delete(socket));
    const isAllowed = await isOwn(socket, check).catch(() => false);
    if (isAllowed && !socket.destroyed) serve(socket);
    else socket.destroy();
  });
  const port = await listen(server);
  const close = async (): Promise<void> => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return { port, close };
}

/** Makes a unix socket available on a private port. */
export function relayPrivately(path: string): Promise<PrivatePort> {
  return listenPrivately((client) => {
    const server = connect(path).on('error', () => client.destroy());
    client.once('close', () => server.destroy());
    client.pipe(server).pipe(client);
  });
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, HOST).unref(), 'listening');
  return (server.address() as AddressInfo).port;
}

async function isOwn(socket: Socket, check: OwnerCheck): Promise<boolean> {
  const { remoteAddress, remotePort: clientPort, localPort: serverPort } = socket;
  // Another account could connect from 127.0.0.2, with the port number of one of this user's connections.
  if (remoteAddress !== HOST || clientPort === undefined || serverPort === undefined) return false;
  return await lookUp({ clientPort, serverPort }, check);
}

async function lookUp(connection: LoopbackConnection, check: OwnerCheck): Promise<boolean> {
  for (let lookups = 0; lookups < LOOKUPS; lookups += 1) {
    const answer = await check(connection);
    if (answer !== undefined) return answer;
  }
  return false;
}

const provenChecks = new WeakSet<OwnerCheck>();

/** Without this test, a port that rejects every client would look like a server that is down. */
async function assertOwnerIsKnown(check: OwnerCheck): Promise<void> {
  if (provenChecks.has(check)) return;
  const server = createServer((socket) => socket.on('error', () => socket.destroy()).unref());
  let client: Socket | undefined;
  try {
    client = connect(await listen(server), HOST);
    await once(client, 'connect');
    const { localPort: clientPort = 0, remotePort: serverPort = 0 } = client;
    if (!(await lookUp({ clientPort, serverPort }, check)))
      throw new Error('its own connection is not listed');
    provenChecks.add(check);
  } catch (cause) {
    throw new DrError('E_CONFIG', {
      message:
        `vlog-dr cannot determine which account connects to a local port (${messageOf(cause)}), ` +
        'so it cannot keep other accounts out. The port was not opened.',
      hint: 'On Linux, make /proc/net/tcp readable. On other systems, install `lsof`.',
      cause,
    });
  } finally {
    client?.destroy();
    server.close();
  }
}
