import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  Client,
  credentials,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  status,
} from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { NotOffered } from '../../../../src/core/errors.ts';
import { RestateClient } from '../../../../src/engines/restate/client/client.ts';
import {
  FabricConnection,
  OversizedReply,
} from '../../../../src/engines/restate/client/fabric/connection.ts';
import { FRAME } from '../../../../src/engines/restate/client/fabric/frames.ts';
import { LOOPBACK, Network } from '../../../support/distance/network.ts';

interface Frame {
  hello?: object;
  datagram?: { call: { id: number; sortCode?: string } };
}
type Stream = ServerDuplexStream<Frame, object>;

const welcome = (stream: Stream, version = 3) => void stream.write({ welcome: { version } });
const CALL = { service: 26, type: 'Store', sortCode: 0n, payload: Uint8Array.of(1), changes: true };

describe.each(['a channel', 'a direct connection'])('over %s', (kind) => {
  function open(port: unknown, timeoutMs = 30_000) {
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
    onTestFinished(() => client.close());
    const route = kind === 'a channel' ? client : { dialled: `http://127.0.0.1:${port}` };
    return FabricConnection.open(route, { address: 'n1', clusterName: 'lab', timeoutMs });
  }

  /** Connects to a node that passes each frame to `onFrame`. */
  async function connect(onFrame: (frame: Frame, stream: Stream) => void, timeoutMs = 30_000, uplink = 0) {
    const { serialize, deserialize } = FRAME;
    const server = new Server();
    const path = '/restate.core_node_svc.CoreNodeSvc/CreateConnection';
    const handle = (stream: Stream) => stream.on('data', (frame) => onFrame(frame, stream));
    server.register(path, handle as never, serialize, deserialize, 'bidi');
    const port = await new Promise((resolve) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
    );
    onTestFinished(() => server.forceShutdown());
    if (uplink === 0) return await open(port, timeoutMs);
    const url = `http://127.0.0.1:${port}`;
    const network = await Network.to(undefined, [url]);
    onTestFinished(() => network.close());
    network.distance = { ...LOOPBACK, uplink };
    return await open(new URL(network.locate(url)).port, timeoutMs);
  }

  function replying(reply: (call: { id: number; sortCode?: string }, stream: Stream) => object | undefined) {
    return connect(({ datagram }, stream) => {
      if (datagram === undefined) return welcome(stream);
      const body = reply(datagram.call, stream);
      if (body !== undefined) stream.write({ datagram: { reply: { id: datagram.call.id, ...body } } });
    });
  }

  test('refuses a node that rejects our protocol version, and names the versions that work', async () => {
    const details = "peer has unsupported protocol version 3, supported versions are '[6:7]'";
    const opened = connect((_, stream) => stream.emit('error', { code: status.INVALID_ARGUMENT, details }));
    await expect(opened).rejects.toBeInstanceOf(NotOffered);
    await expect(opened).rejects.toThrow(/speaks version 3 .*Restate 1\.6 to 1\.8.*\[6:7\]/);
  });

  test('asks the node not to compress its replies', async () => {
    // The server of grpc-js hides this header from its handlers.
    const server = createServer();
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const opened = open((server.address() as AddressInfo).port);
    const [stream, headers] = await once(server, 'stream');
    stream.respond({ ':status': 200, 'grpc-status': status.UNAVAILABLE }, { endStream: true });
    await expect(opened).rejects.toThrow();
    expect(headers['grpc-accept-encoding']).toBe('identity');
  });

  test('refuses a node that chooses another protocol version', async () => {
    await expect(connect((_, stream) => welcome(stream, 6))).rejects.toThrow('it chose version 6');
  });

  test('matches replies to calls, and sends a sort code of zero', async () => {
    const connection = await replying(({ id, sortCode }) => ({ payload: Buffer.from(`${id} ${sortCode}`) }));
    const replies = await Promise.all([
      connection.call(CALL),
      connection.call({ ...CALL, sortCode: 1n << 40n }),
    ]);
    expect(replies.map(String)).toEqual(['1 0', `2 ${2 ** 40}`]);
  });

  test.each([
    ['declines it', 4, 'unavailable'],
    ['drops it', 5, 'outcomeUnknown'],
    ['fails with an unknown status', 0, 'outcomeUnknown'],
    ['does not know its type', 7, 'notFound'],
  ])('classifies a failed write when the node %s', async (_, replyStatus, failure) => {
    const connection = await replying(() => ({ status: replyStatus }));
    await expect(connection.call(CALL)).rejects.toMatchObject({ failure });
  });

  test('sends the pieces of a payload as one, whatever their sizes', async () => {
    const connection = await replying(({ payload = Buffer.of() }) => ({ payload }));
    for (const size of [0, 63, 64, 8_191, 8_192, 1_048_576]) {
      const payload = [Buffer.alloc(size, 'first'), Buffer.of(), Buffer.alloc(size, 'second')];
      expect(Buffer.concat(payload).equals(await connection.call({ ...CALL, payload }))).toBe(true);
    }
  });

  test('lets a pipelined call wait while earlier ones are answered, but not while only later ones are', async () => {
    let queue = Promise.resolve();
    const connection = await replying(({ id }, stream) => {
      const reply = { datagram: { reply: { id, payload: Buffer.of() } } };
      if (id > 1) queue = queue.then(() => sleep(100)).then(() => void stream.write(reply));
    });
    const [dropped, ...answered] = Array.from({ length: 21 }, () =>
      connection.call({ ...CALL, isPipelined: true, timeoutMs: 1_500 }),
    );
    const all = Promise.all(answered);
    await expect(Promise.race([dropped, all])).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    expect(await all).toHaveLength(20);
  });

  test.runIf(kind === 'a direct connection')(
    'lets a call wait while its bytes move, but no longer',
    async () => {
      const answerFirst = ({ datagram }, stream) => {
        if (datagram === undefined) welcome(stream);
        else if (datagram.call.id === 1)
          stream.write({ datagram: { reply: { id: 1, payload: Buffer.of() } } });
      };
      const connection = await connect(answerFirst, 1_500, 300_000);
      await connection.call({ ...CALL, payload: Buffer.alloc(1_000_000) });
      await expect(connection.call(CALL)).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    },
  );

  test('fails the calls in flight when the node closes the connection', async () => {
    const connection = await replying((_, stream) => void stream.end());
    await expect(connection.call(CALL)).rejects.toMatchObject({ failure: 'outcomeUnknown' });
    expect(connection.isOpen).toBe(false);
  });

  test('gives up on a node that does not answer the handshake', async () => {
    await expect(connect(() => undefined, 50)).rejects.toMatchObject({ failure: 'unavailable' });
  });

  test('discards a reply that exceeds its limit, and receives the next one', async () => {
    const payload = Buffer.alloc(3_000_000, 'record');
    const connection = await replying(({ id }) => ({ payload: id > 200 ? payload : Buffer.of() }));
    // Later ids take more than one byte.
    await Promise.all(Array.from({ length: 200 }, () => connection.call(CALL)));
    const limited = connection.call({ ...CALL, maxReplyBytes: 1_000_000 });
    const unlimited = connection.call(CALL);
    await expect(limited).rejects.toBeInstanceOf(OversizedReply);
    expect(payload.equals(await unlimited)).toBe(true);
  });

  test.each([
    [403, 'denied'],
    [502, 'unavailable'],
  ])('classifies the HTTP status %i of a gateway', async (code, failure) => {
    const server = createServer((_, response) => response.writeHead(code).end('<html>'));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    await expect(open((server.address() as AddressInfo).port)).rejects.toMatchObject({ failure });
  });
});

test.each([
  ['http://127.0.0.1:5122', '', true],
  ['http://[::1]:5122', '', true],
  ['unix:/run/restate/fabric.sock', '', true],
  ['http://127.0.0.1:5122', 'http://127.0.0.1:3128', false],
])('chooses a direct connection to %s with the proxy "%s": %s', async (address, proxy, isDirect) => {
  for (const name of ['https_proxy', 'http_proxy', 'no_grpc_proxy', 'no_proxy']) vi.stubEnv(name, '');
  vi.stubEnv('grpc_proxy', proxy);
  const client = new RestateClient({ requestTimeoutMs: 1_000 });
  onTestFinished(() => {
    client.close();
    vi.unstubAllEnvs();
  });
  expect(await client.directEndpoint(address)).toEqual(isDirect ? { dialled: address } : undefined);
});
