import { createServer, type ServerResponse } from 'node:http';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { openAzureRepository } from '../../../src/repository/backends/azure.ts';
import { openGcsRepository } from '../../../src/repository/backends/gcs/gcs.ts';
import { openS3Repository } from '../../../src/repository/backends/s3/s3.ts';
import { processBudget } from '../../../src/system/budget.ts';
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
const CONTENT = '0123456789';

type Scheme = keyof typeof OPENERS;
type Framing = 'length' | 'chunks' | 'none';

function toListing(scheme: Scheme, names: string[]): string {
  if (scheme === 'gs') return JSON.stringify({ items: names.map((name) => ({ name, size: '10' })) });
  const each = (toXml: (name: string) => string): string => names.map(toXml).join('');
  return scheme === 's3'
    ? `<ListBucketResult>${each((name) => `<Contents><Key>${name}</Key><Size>10</Size></Contents>`)}</ListBucketResult>`
    : `<EnumerationResults><Blobs>${each((name) => `<Blob><Name>${name}</Name><Properties><Content-Length>10</Content-Length></Properties></Blob>`)}</Blobs></EnumerationResults>`;
}

function send(response: ServerResponse, framing: Framing, body: string, sent = body.length): void {
  response.useChunkedEncodingByDefault = framing === 'chunks';
  response.writeHead(200, {
    etag: '"1"',
    connection: 'close',
    'content-type': body.startsWith('{') ? 'application/json' : 'application/xml',
    ...(framing === 'length' && { 'content-length': body.length }),
  });
  if (sent >= body.length) response.end(body);
  else response.write(body.slice(0, sent), () => response.socket?.end());
}

/**
 * The store ends its downloads and listings after as many bytes as `cuts` says, in order, and later sends them whole.
 * With `isReframed`, a gateway passes the remaining bytes on as a complete reply.
 */
async function open(
  scheme: Scheme,
  framing: Framing,
  cuts: {
    get?: number[];
    list?: number[];
    only?: string;
    onlyQuery?: string;
    isReframed?: boolean;
    statesSize?: boolean;
  } = {},
  names = ['data/a', 'data/b'],
) {
  const requests: string[] = [];
  const server = createServer(({ url = '', headers }, response) => {
    const kind = /data(\/|%2F)[ab]$/.test(url.split('?')[0]) ? 'get' : 'list';
    const [, from = 0, last = Infinity] = /(\d+)-(\d+)/.exec(headers.range ?? '') ?? [];
    const body = kind === 'get' ? CONTENT.slice(Number(from), Number(last) + 1) : toListing(scheme, names);
    requests.push(kind);
    const isSpared = !url.split('?')[0].endsWith(cuts.only ?? '') || !url.includes(cuts.onlyQuery ?? '');
    const sent = isSpared ? undefined : cuts[kind]?.shift();
    if (cuts.statesSize && scheme === 'gs') response.setHeader('x-goog-stored-content-length', 10);
    else if (cuts.statesSize && headers[scheme === 's3' ? 'range' : 'x-ms-range'])
      response.setHeader('content-range', `bytes ${from}-${Number(from) + body.length - 1}/10`);
    send(response, framing, cuts.isReframed ? body.slice(0, sent) : body, sent);
  });
  const endpoint = `http://127.0.0.1:${(await listenForTest(server)).port}`;
  const repository = await OPENERS[scheme](`${scheme}://bucket`, { endpoint, firstAnswerMs: 30_000 });
  onTestFinished(() => repository.close());
  const get = async (): Promise<string> => Buffer.from(await repository.get('data/a')).toString();
  return { repository, requests, get };
}

describe.each(['s3', 'gs'] as const)('%s', (scheme) => {
  test.each([[[7]], [[0]], [[7, 7]]])(
    'repeats a download without a length that ends after %j bytes',
    async (get) => {
      expect(await (await open(scheme, 'none', { get: [...get] })).get()).toBe(CONTENT);
    },
  );

  test('returns an object without a length if it is as long as the listing says', async () => {
    const { get, requests } = await open(scheme, 'none');
    expect([await get(), requests]).toEqual([CONTENT, ['get', 'list']]);
  });

  test('returns an object that is not listed once two downloads agree', async () => {
    expect(await (await open(scheme, 'none', { get: [7] }, [])).get()).toBe(CONTENT);
  });

  test.each([
    [{ from: 2, length: 4 }, '2345'],
    [{ from: 6, length: 8 }, '6789'],
  ])('repeats a download of the range %j that ends early', async (range, expected) => {
    const { repository } = await open(scheme, 'none', { get: [3] });
    expect(Buffer.from(await repository.getRange('data/a', range)).toString()).toBe(expected);
  });

  test('does not call an object damaged if the downloads of all objects end early', async () => {
    const { get } = await open(scheme, 'none', { get: Array(100).fill(7) });
    await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  }, 60_000);

  test('does not call an object damaged if only its downloads end early', async () => {
    const { get } = await open(scheme, 'none', { get: Array(100).fill(7), only: 'a' });
    await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
  }, 60_000);
});

describe.each([
  ['s3', 'length'],
  ['s3', 'chunks'],
  ['gs', 'length'],
  ['gs', 'chunks'],
  ['az', 'length'],
] as const)('%s behind a gateway that frames its replies by %s', (scheme, framing) => {
  test.each([true, false])('repeats a shortened download (size stated: %s)', async (statesSize) => {
    const { get } = await open(scheme, framing, { get: [7, 0], isReframed: true, statesSize });
    expect(await get()).toBe(CONTENT);
  });

  test('needs no listing if the reply states the size of the object', async () => {
    const { get, requests } = await open(scheme, framing, { statesSize: true });
    expect([await get(), requests]).toEqual([CONTENT, ['get']]);
  });
});

test.each([
  ['s3', 'length'],
  ['s3', 'chunks'],
  ['gs', 'length'],
  ['gs', 'chunks'],
  ['az', 'length'],
] as const)('%s repeats an emptied listing that is framed by %s', async (scheme, framing) => {
  const { repository } = await open(scheme, framing, { list: [0], isReframed: true });
  expect(await toArray(repository.list('data/'))).toEqual(['data/a', 'data/b']);
});

test('an object whose size no listing confirms is unavailable, and not damaged', async () => {
  const { get } = await open('s3', 'length', {
    list: Array(100).fill(9),
    onlyQuery: 'data%2Fa',
    isReframed: true,
  });
  await expect(get()).rejects.toMatchObject({ failure: 'unavailable' });
}, 60_000);

test('an object that a gateway always shortens is unavailable, and not damaged', async () => {
  const cuts = { get: Array(100).fill(7), only: 'a', isReframed: true, statesSize: true };
  await expect((await open('s3', 'length', cuts)).get()).rejects.toMatchObject({ failure: 'unavailable' });
}, 60_000);

test('Azure refuses a download without a length', async () => {
  await expect((await open('az', 'none', { get: [7] })).get()).rejects.toMatchObject({
    failure: 'unavailable',
  });
});

describe.each(['s3', 'az', 'gs'] as const)('%s', (scheme) => {
  const whole = toListing(scheme, ['data/a', 'data/b']);
  const afterFirst = whole.search(/(?<=<\/Contents>|<\/Blob>|\})/);
  test.each([0, 5, afterFirst])(
    'repeats a listing without a length that ends after %i bytes',
    async (bytes) => {
      const { repository } = await open(scheme, 'none', { list: [bytes] });
      expect(await toArray(repository.list('data/'))).toEqual(['data/a', 'data/b']);
    },
  );
});

test.each(['s3', 'az'] as const)(
  '%s reserves memory for a listing that broke during a pause',
  async (scheme) => {
    const responses: ServerResponse[] = [];
    const reserve = vi.fn(async () => void responses[0].destroy());
    const spy = vi.spyOn(processBudget, 'beginRead').mockReturnValue({ reserve, end: () => {} });
    onTestFinished(() => spy.mockRestore());
    const server = createServer((_, response) => {
      if (responses.push(response) === 1) response.writeHead(200).write('<');
      else send(response, 'length', toListing(scheme, ['data/a']));
    });
    const endpoint = `http://127.0.0.1:${(await listenForTest(server)).port}`;
    const repository = await OPENERS[scheme](`${scheme}://bucket`, { endpoint, firstAnswerMs: 30_000 });
    onTestFinished(() => repository.close());
    expect(await toArray(repository.list('data/'))).toEqual(['data/a']);
    expect(reserve.mock.calls).toEqual([[1, expect.any(Function)], [Infinity]]);
  },
);
