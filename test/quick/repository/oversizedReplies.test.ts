import { createServer, type RequestListener } from 'node:http';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { MIB } from '../../../src/core/quantities.ts';
import { openAzureRepository } from '../../../src/repository/backends/azure.ts';
import { openGcsRepository } from '../../../src/repository/backends/gcs/gcs.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { toArray } from '../../../src/system/concurrency.ts';
import { listenForTest } from '../../support/loopback.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'key');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
  vi.stubEnv('AZURE_STORAGE_ACCOUNT_KEY', 'a2V5');
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', undefined);
});
afterEach(() => void vi.unstubAllEnvs());

const OPENERS = { s3: openS3Repository, az: openAzureRepository, gs: openGcsRepository };
const LARGE = Buffer.alloc(33 * MIB, ' ');
const detail = 'the reply is larger than 16 MiB';

async function open(scheme: keyof typeof OPENERS, answer: RequestListener, requestTimeoutMs = 30_000) {
  const server = createServer(answer);
  const endpoint = `http://127.0.0.1:${(await listenForTest(server)).port}`;
  const repository = await OPENERS[scheme](`${scheme}://bucket`, {
    endpoint,
    firstAnswerMs: 30_000,
    requestTimeoutMs,
  });
  onTestFinished(() => repository.close());
  return repository;
}

function describeObject({ length }: Buffer) {
  return {
    etag: '"1"',
    'content-range': `bytes 0-${length - 1}/${length}`,
    'x-goog-stored-content-length': length,
  };
}

/** The reply never ends, so a client that does not stop at the limit waits forever. */
function answerTooMuch(status: number) {
  return vi.fn<RequestListener>((_, response) => void response.writeHead(status).write(LARGE));
}

describe.each(['s3', 'az'] as const)('%s', (scheme) => {
  test('refuses an oversized listing, and does not retry it', async () => {
    const answer = answerTooMuch(200);
    const repository = await open(scheme, answer);
    await expect(toArray(repository.list(''))).rejects.toMatchObject({ failure: 'unavailable', detail });
    expect(answer).toHaveBeenCalledOnce();
  });

  test.each([
    [200, 'elements', '<a/>'.repeat(250_000)],
    [503, 'elements', '<a/>'.repeat(250_000)],
    [200, 'attributes', '<a b="" c="" d="" e=""/>'.repeat(50_000)],
  ])('refuses a reply with status %i that has too many XML %s', async (status, _kind, xml) => {
    const repository = await open(scheme, (_, response) =>
      response.writeHead(status).end(`<List>${xml}</List>`),
    );
    await expect(toArray(repository.list(''))).rejects.toMatchObject({
      failure: 'unavailable',
      detail: 'the reply has more than 250,000 XML elements and attributes',
    });
  });

  test('reads further large replies after one has stalled', async () => {
    const answer = vi.fn<RequestListener>(answerTooMuch(200));
    answer.mockImplementationOnce((_, response) => void response.write(LARGE.subarray(0, 8 * MIB)));
    const repository = await open(scheme, answer, 1_000);
    // The SDK must end the stalled stream, or the next one would wait for its turn forever.
    await expect(toArray(repository.list(''))).rejects.toThrow();
    await expect(toArray((await open(scheme, answer)).list(''))).rejects.toMatchObject({ detail });
  });

  test('does not count an object as damaged if the error for its download is oversized', async () => {
    const repository = await open(scheme, answerTooMuch(500));
    await expect(repository.get('a.json')).rejects.toMatchObject({ failure: 'unavailable', detail });
  });

  test('downloads an object that is larger than any other reply may be', async () => {
    const headers = { ...describeObject(LARGE), 'content-length': LARGE.length };
    const repository = await open(scheme, (_, response) => response.writeHead(200, headers).end(LARGE));
    expect((await repository.get('a.json'))?.length).toBe(LARGE.length);
  });
});

test('gs: refuses an oversized listing', async () => {
  const repository = await open('gs', answerTooMuch(200));
  await expect(toArray(repository.list(''))).rejects.toMatchObject({
    detail: 'the reply is larger than 32 MiB',
  });
});

test('gs: does not take a web page for an empty listing', async () => {
  const repository = await open('gs', (_, response) => void response.end('<html>Log in</html>'));
  await expect(toArray(repository.list(''))).rejects.toMatchObject({ failure: 'unavailable' });
});

test.each(['s3', 'az', 'gs'] as const)('%s: refuses a padded object at its first byte', async (scheme) => {
  const headers = { etag: '"1"', 'content-length': 3 * MIB };
  const repository = await open(scheme, (_, response) => void response.writeHead(200, headers).write(' '));
  const damaged = { failure: 'corrupt', detail: 'it is larger than 1 MiB' };
  await expect(repository.get('repository.json')).rejects.toMatchObject(damaged);
});

test.each(['s3', 'az', 'gs'] as const)('%s: an oversized reply leaves a write unknown', async (scheme) => {
  const repository = await open(scheme, answerTooMuch(200));
  await expect(repository.put('a', Buffer.of(1))).rejects.toMatchObject({
    failure: 'outcomeUnknown',
    detail: scheme === 'gs' ? 'the reply is larger than 32 MiB' : detail,
  });
});

test.each(['s3', 'gs'] as const)(
  '%s: downloads a large object without a declared length after a stall',
  async (scheme) => {
    const bytes = LARGE.subarray(0, 8 * MIB);
    const answer = vi.fn<RequestListener>((_, response) =>
      response.writeHead(200, describeObject(bytes)).end(bytes),
    );
    answer.mockImplementationOnce(
      (_, response) => void response.writeHead(200, { etag: '"1"' }).write(bytes),
    );
    await (await open(scheme, answer, 1_000)).get('a.json').catch(() => undefined);
    expect((await (await open(scheme, answer)).get('a.json'))?.length).toBe(bytes.length);
  },
);
