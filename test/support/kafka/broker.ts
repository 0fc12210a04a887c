import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { createServer as createTlsServer, type TlsOptions } from 'node:tls';
import type { Partition } from './partition.ts';
import { answer, type Connection } from './requests.ts';

export interface BrokerOptions {
  readonly tls?: TlsOptions;
  /** The only account, for SASL PLAIN. */
  readonly login?: { readonly username: string; readonly password: string };
}

export interface Broker extends BrokerOptions {
  /** `127.0.0.1:PORT` */
  readonly address: string;
  topics: Map<string, Partition[]>;
  /** The committed offsets of each group, by `TOPIC,PARTITION`. */
  groups: Map<string, Map<string, bigint>>;
  hasMembers(group: string): boolean;
  stop(): Promise<void>;
}

/**
 * Starts a Kafka broker for kafkajs and librdkafka's consumer. It has no topics at first, and accepts no
 * producer: a test appends to its partitions directly.
 */
export async function startBroker({ tls, login }: BrokerOptions = {}): Promise<Broker> {
  const server = tls ? createTlsServer(tls) : createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const sockets = new Set<Socket>();
  const members: Connection['members'] = new Map();
  const broker: Broker = {
    address: `127.0.0.1:${port}`,
    tls,
    login,
    topics: new Map(),
    groups: new Map(),
    hasMembers: (group) => [...members.values()].some((member) => member.group === group),
    stop: async () => {
      members.clear();
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
  server.on('connection', (socket: Socket) => {
    sockets.add(socket.setNoDelay());
    socket.on('close', () => sockets.delete(socket));
  });
  server.on(tls ? 'secureConnection' : 'connection', (socket: Socket) =>
    serve({ broker, port, members, socket, isLoggedIn: login === undefined }),
  );
  return broker;
}

/** Like Kafka, it answers in the order of the requests, and closes the connection after an invalid one. */
function serve(connection: Connection): void {
  const { socket, members } = connection;
  let rest = Buffer.alloc(0);
  let replies: Promise<unknown> = Promise.resolve();
  socket.on('error', () => {});
  socket.on('close', () => {
    for (const [id, member] of members) if (member.socket === socket) members.delete(id);
  });
  socket.on('data', (data: Buffer) => {
    rest = Buffer.concat([rest, data]);
    // Kafka's limit on the size of a request also rejects a TLS handshake on a plain port.
    if (rest.length >= 4 && rest.readUInt32BE() > 100 * 2 ** 20) socket.destroy();
    while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE()) {
      const request = rest.subarray(4, 4 + rest.readUInt32BE());
      rest = rest.subarray(4 + request.length);
      replies = replies
        .then(async () => socket.destroyed || socket.write(await answer(request, connection)))
        .catch(() => socket.destroy());
    }
  });
}
