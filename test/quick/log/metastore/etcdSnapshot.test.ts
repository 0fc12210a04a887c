import { once } from 'node:events';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { streamSnapshot } from '../../../../src/log/metastore/etcd/snapshot.ts';

const blob = (text: string) => `${JSON.stringify({ result: { blob: btoa(text) } })}\n`;

async function download(status: number, ...chunks: string[]): Promise<string> {
  const server = createServer((_, response) => {
    response.writeHead(status);
    for (const chunk of chunks) response.write(chunk);
    response.end();
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const endpoint = `http://127.0.0.1:${server.address().port}`;
  const options = { endpoints: [endpoint], requestTimeoutMs: 60_000 };
  return String(await buffer(streamSnapshot(options, endpoint, new AbortController().signal)));
}

test('joins the parts of a snapshot, however they are split', async () => {
  const all = blob('first ') + blob('second');
  expect(await download(200, all.slice(0, 9), all.slice(9, 40), all.slice(40))).toBe('first second');
});

test.each([
  [
    'an error in the middle of the stream',
    200,
    [blob('a'), '{"error":{"message":"etcdserver: server stopped"}}\n'],
  ],
  ['a refusal', 403, ['{"message":"etcdserver: permission denied"}']],
  ['a port without the gateway', 404, ['404 page not found\n']],
])('fails on %s', async (_, status, chunks) => {
  await expect(download(status, ...chunks)).rejects.toThrow(/server stopped|permission denied|404/);
});
