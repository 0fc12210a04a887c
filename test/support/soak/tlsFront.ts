import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { listenForTest } from '../loopback.ts';
import type { Authority } from './authority.ts';

/**
 * Puts a proxy that requires a client certificate in front of a port. `reload` reads the certificates again,
 * and drops all connections, so that clients must show theirs again.
 */
export async function startTlsFront({ files }: Authority, targetPort: number) {
  const read = () => ({
    ca: readFileSync(files.caFile),
    cert: readFileSync(files.certFile),
    key: readFileSync(files.keyFile),
  });
  const options = { ...read(), requestCert: true, rejectUnauthorized: true, ALPNProtocols: ['h2'] };
  const server = createServer(options, (socket) => {
    const target = connect({ port: targetPort, host: '127.0.0.1', noDelay: true });
    socket.setNoDelay().pipe(target).pipe(socket);
    socket.on('error', () => {}).on('close', () => target.destroy());
    target.on('error', () => {}).on('close', () => socket.destroy());
  });
  const { port, dropConnections } = await listenForTest(server);
  const reload = async (): Promise<void> => {
    server.setSecureContext(read());
    dropConnections();
  };
  return { url: `https://127.0.0.1:${port}`, reload };
}
