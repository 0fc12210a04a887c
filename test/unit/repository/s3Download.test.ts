import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { Agent, createServer, request } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readResponse, SHARED_READS } from '../../../src/repository/backends/s3/download.ts';
import { findDigestInHeaders } from '../../../src/repository/backends/s3/storedDigest.ts';

const CONTENT = randomBytes(13_000_000);
const PIECE_BYTES = 70_001;

/** Bodies of different sizes differ at every offset. */
const bodyOf = (size) => CONTENT.subarray(CONTENT.length - size);

const agent = new Agent({ keepAlive: true, maxSockets: 4, onread: SHARED_READS });
const server = createServer(async ({ url }, response) => {
  const [, mode, size] = url.split('/');
  const body = bodyOf(Number(size));
  if (mode !== 'chunked') response.setHeader('content-length', body.length + (mode === 'cut' ? 1 : 0));
  for (let at = 0; at < body.length; at += PIECE_BYTES) {
    response.write(body.subarray(at, at + PIECE_BYTES));
    await nextTurn();
  }
  if (mode === 'cut') response.socket.end();
  else response.end();
});

beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => {
  agent.destroy();
  server.close();
});

async function download(mode, size, method = 'GET') {
  const url = `http://127.0.0.1:${server.address().port}/${mode}/${size}`;
  const [response] = await once(request(url, { agent, method }).end(), 'response');
  if (mode === 'late') for (let turn = 0; turn < 20; turn += 1) await nextTurn();
  return await readResponse(response, { progress() {} });
}

test('concurrent downloads through the shared buffer each return their own bytes', async () => {
  const cases = [0, 1, 131_072, 131_073, 600_000, 3_000_000, CONTENT.length - 2].flatMap((size) =>
    ['plain', 'chunked', 'late'].map((mode, index) => ({ mode, size: size + index })),
  );
  const results = await Promise.all(cases.map(({ mode, size }) => download(mode, size)));
  expect(cases.filter(({ size }, index) => !Buffer.concat(results[index]).equals(bodyOf(size)))).toEqual([]);
});

test('a response that ends early fails, and the response to HEAD is empty', async () => {
  await expect(download('cut', 2_000_000)).rejects.toMatchObject({ code: 'ECONNRESET' });
  expect(await download('plain', 2_000_000, 'HEAD')).toEqual([]);
});

test("the store's checksum counts only for a whole object that can be read now", () => {
  const find = (others) => findDigestInHeaders({ 'x-amz-checksum-sha256': 'q80=', ...others });
  expect(find({})).toBe('abcd');
  expect(find({ 'x-amz-storage-class': 'GLACIER' })).toBeUndefined();
  expect(find({ 'x-amz-archive-status': 'ARCHIVE_ACCESS' })).toBeUndefined();
  expect(find({ 'x-amz-checksum-sha256': 'q80=-2' })).toBeUndefined();
});
