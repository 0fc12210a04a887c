import { readFile } from 'node:fs/promises';
import { createServer as createHttpServer, request } from 'node:http';
import { createServer as createHttp2Server } from 'node:http2';
import { connect, createServer } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { createServer as createTlsServer } from 'node:tls';
import type { EtcdTls } from '../etcd.ts';
import { type Listening, listen, pipeTo } from '../proxies.ts';

/** Proxies that stand before one healthy server on loopback, and spoil its answers. */
export type StartProxy = (target: string) => Promise<Listening>;

/** Answers every HTTP request by itself. */
export function replyHttp(status: number, body: string | object = ''): StartProxy {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  return () =>
    listen(
      createHttpServer((incoming, outgoing) =>
        incoming
          .resume()
          .on('end', () =>
            outgoing
              .writeHead(status, text.startsWith('<html') ? { 'content-type': 'text/html' } : {})
              .end(text),
          ),
      ),
    );
}

/** Forwards each HTTP request, and passes the text of its response through `edit`, which may add a status. */
export function editHttp(edit: (text: string, path: string) => string | [number, object]): StartProxy {
  return (target) =>
    listen(
      createHttpServer((incoming, outgoing) => {
        const { method, url: path = '', headers } = incoming;
        const options = { host: '127.0.0.1', port: new URL(target).port, method, path, headers };
        const onward = request(options, async (answer) => {
          const bytes = await buffer(answer).catch(() => Buffer.alloc(0));
          // Latin-1 keeps every byte of a binary response.
          const edited = edit(bytes.toString('latin1'), path);
          const { 'content-length': _, 'transfer-encoding': __, ...kept } = answer.headers;
          if (typeof edited !== 'string') outgoing.writeHead(edited[0]).end(JSON.stringify(edited[1]));
          else
            outgoing
              .writeHead(answer.statusCode, method === 'HEAD' ? answer.headers : kept)
              .end(edited, 'latin1');
        });
        incoming.pipe(onward.on('error', () => outgoing.destroy()));
      }).on('upgrade', (_, socket) => socket.end('HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n')),
    );
}

/** Answers every gRPC call with this status. */
export function replyGrpc(code: number, message: string): StartProxy {
  const headers = { 'content-type': 'application/grpc', 'grpc-status': code, 'grpc-message': message };
  return () =>
    listen(
      createHttp2Server().on('stream', (stream) =>
        stream.on('error', () => {}).respond(headers, { endStream: true }),
      ),
    );
}

/** Passes each message of a ZooKeeper session after the first, and the text of `srvr`, through an edit. */
export function editZooKeeper({
  reply = (bytes: Buffer) => bytes,
  status = (text: string) => text,
}): StartProxy {
  return (target) =>
    listen(
      createServer((client) => {
        const server = connect(Number(new URL(target).port), '127.0.0.1');
        let rest = Buffer.alloc(0);
        let isConnected = false;
        let isStatus = false;
        client.once('data', (first) => {
          isStatus = first.toString() === 'srvr';
        });
        client
          .on('error', () => {})
          .on('close', () => server.destroy())
          .pipe(server);
        server.on('error', () => {}).on('close', () => client.end(isStatus ? status(rest.toString()) : ''));
        server.on('data', (data: Buffer) => {
          rest = Buffer.concat([rest, data]);
          while (!isStatus && rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
            const message = rest.subarray(4, 4 + rest.readInt32BE());
            rest = rest.subarray(4 + message.length);
            const edited = isConnected ? reply(message) : message;
            isConnected = true;
            const length = Buffer.alloc(4);
            length.writeInt32BE(edited.length);
            client.write(Buffer.concat([length, edited]));
          }
        });
      }),
    );
}

/** Replaces every reply of a ZooKeeper session with this error code. */
export function failZooKeeper(code: number): StartProxy {
  return editZooKeeper({
    reply: (bytes) => {
      const header = bytes.subarray(0, 16);
      header.writeInt32BE(code, 12);
      return header;
    },
  });
}

/** Terminates TLS for any protocol. With `checksClient`, it demands a valid certificate. */
export function terminateTls({ files }: EtcdTls, checksClient: boolean): StartProxy {
  return async (target) => {
    const [ca, cert, key] = await Promise.all(
      [files.ca, files.cert, files.key].map((file) => readFile(file)),
    );
    const options = { ca, cert, key, requestCert: checksClient, ALPNProtocols: ['http/1.1', 'h2'] };
    return await listen(
      createTlsServer(options, (socket) => pipeTo(target, socket)),
      'https',
    );
  };
}
