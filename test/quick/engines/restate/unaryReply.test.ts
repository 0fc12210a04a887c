import { once } from 'node:events';
import { createServer } from 'node:http2';
import { Client, credentials, status } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { UnaryReplies } from '../../../../src/engines/restate/client/unaryReply.ts';

const MESSAGE = Buffer.of(0, 0, 0, 0, 2, 111, 107);

/** Calls a server that sends `body`, and then the status `code` unless it is undefined. */
async function call(body: Buffer, code: status | undefined): Promise<string> {
  const server = createServer().on('stream', (stream) => {
    stream.on('error', () => {}).resume();
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => code === undefined || stream.sendTrailers({ 'grpc-status': code }));
    stream.end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = new Client(`127.0.0.1:${server.address().port}`, credentials.createInsecure());
  onTestFinished(() => {
    client.close();
    server.close();
  });
  return await new UnaryReplies().read(client.makeServerStreamRequest('/a/b', Buffer.from, String, ''));
}

test.each([status.OK, undefined])('returns a reply whose status is %s', async (code) => {
  expect(await call(MESSAGE, code)).toBe('ok');
});

test('reports a failure, and never takes a missing or truncated reply for a success', async () => {
  await expect(call(Buffer.of(), status.ABORTED)).rejects.toMatchObject({ code: status.ABORTED });
  for (const body of [Buffer.of(), MESSAGE.subarray(0, -1)])
    await expect(call(body, status.OK)).rejects.toMatchObject({ code: status.INTERNAL });
});
