import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import type { ZooKeeperServer } from './address.ts';

/** The CA that signed the servers' certificates, and the client's own certificate, in PEM format. */
export type ZooKeeperTls = Pick<ConnectionOptions, 'ca' | 'cert' | 'key'>;

/** Connects to one server, with TLS if `tls` is given, and calls `onReady` when requests can be sent. */
export function openSocket(
  { host, port }: ZooKeeperServer,
  tls: ZooKeeperTls | undefined,
  onReady: () => void,
): Socket {
  const socket =
    tls === undefined ? connect({ host, port }, onReady) : connectTls({ ...tls, host, port }, onReady);
  return socket.setNoDelay();
}
