import { createServer, type RequestListener } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { toDrError } from '../../../src/cli/terminal/failure.ts';
import { openRepositoryAt, openStore } from '../../../src/engines/common/openRepository.ts';
import { REPOSITORY_KEY } from '../../../src/repository/native/snapshots/format.ts';
import { listenForTest } from '../../support/loopback.ts';
import { collect } from '../../support/snapshots.ts';

beforeEach(() => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'key');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
});
afterEach(() => void vi.unstubAllEnvs());

async function serve(answer: RequestListener, open = openStore, settings = {}) {
  const endpoint = `http://127.0.0.1:${(await listenForTest(createServer(answer))).port}`;
  const repository = await open({ url: 's3://bucket', endpoint, firstAnswerMs: 30_000, ...settings }, false);
  onTestFinished(() => repository.close());
  return repository;
}

describe.each([
  { kind: 'objects', item: 'Contents', token: 'NextContinuationToken', settings: {} },
  { kind: 'versions', item: 'Version', token: 'NextKeyMarker', settings: { retention: { days: 1 } } },
])('a listing of $kind', ({ item, token, settings }) => {
  async function list(page: (index: number) => [string, boolean, string], interrupt?: AbortSignal) {
    let index = 0;
    const answer: RequestListener = (_, response) => {
      const [key, isTruncated, next] = page(index++);
      response.end(
        `<Result><${item}><Key>${key}</Key><IsLatest>true</IsLatest></${item}>` +
          `<IsTruncated>${isTruncated}</IsTruncated><${token}>${next}</${token}></Result>`,
      );
    };
    return await collect((await serve(answer, openStore, { ...settings, interrupt })).list(''));
  }

  test('ends at an empty token', async () => {
    expect(await list((index) => (index === 0 ? ['a', true, 'a'] : ['b', false, '']))).toEqual(['a', 'b']);
  });

  test.each([
    ['is truncated without a token', () => ['a', true, '']],
    ['repeats a token', (index) => [`a${index}`, true, 'a']],
    ['ignores its tokens', (index) => ['a', true, `${index}`]],
  ])('fails if the store %s', async (_, page) => {
    await expect(list(page)).rejects.toThrow('the listing is incomplete');
  });

  test('can be interrupted', async () => {
    const endless = list((index) => [`a${index}`, true, `a${index}`], AbortSignal.abort());
    await expect(endless).rejects.toMatchObject({ name: 'AbortError' });
  });
});

describe('conditional writes', () => {
  async function open(behaviour: 'enforces' | 'ignores' | 'rejects' | 'denies' | 'full', settings = {}) {
    const objects = new Map([[REPOSITORY_KEY, Buffer.from('old')]]);
    const answer: RequestListener = async (request, response) => {
      const body = await buffer(request);
      const key = new URL(request.url, 'http://store').pathname.slice('/bucket/'.length);
      const fail = (status, code) => response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
      if (key === '') return response.end('<Result><IsTruncated>false</IsTruncated></Result>');
      if (request.method === 'GET') return response.end(objects.get(key));
      if (request.method === 'PUT') {
        const isConditional = request.headers['if-none-match'] === '*';
        if (behaviour === 'denies') return fail(403, 'AccessDenied');
        if (behaviour === 'full') return fail(403, 'QuotaExceeded');
        if (isConditional && behaviour === 'rejects') return fail(501, 'NotImplemented');
        if (isConditional && behaviour === 'enforces' && objects.has(key))
          return fail(412, 'PreconditionFailed');
        objects.set(key, body);
      } else objects.delete(key);
      return response.end();
    };
    return { objects, repository: await serve(answer, openRepositoryAt, settings) };
  }

  test.each(['ignores', 'rejects'] as const)('a store that %s them can only be read', async (behaviour) => {
    const { objects, repository } = await open(behaviour);
    for (const change of [
      () => repository.putIfAbsent(REPOSITORY_KEY, Buffer.from('new')),
      () => repository.put(REPOSITORY_KEY, Buffer.from('new')),
      () => repository.delete(REPOSITORY_KEY),
      () => repository.probe(),
    ])
      expect(await change().catch(toDrError)).toMatchObject({
        code: 'E_REPOSITORY_UNSAFE',
        message: expect.stringContaining(`${behaviour} conditional writes`),
      });
    expect(Buffer.from(await repository.get(REPOSITORY_KEY)).toString()).toBe('old');
    expect([...objects.keys()]).toEqual([REPOSITORY_KEY]);
  });

  test('a backup refuses a store that ignores them, even if it has nothing to write', async () => {
    await expect(open('ignores', { isForBackup: true })).rejects.toThrow('ignores conditional writes');
  });

  test('a store that enforces them is accepted, and keeps no test object', async () => {
    const { objects, repository } = await open('enforces');
    expect(await repository.putIfAbsent(REPOSITORY_KEY, Buffer.from('new'))).toBe('exists');
    expect([...objects.keys()]).toEqual([REPOSITORY_KEY]);
  });

  test('they are not blamed if the account may not write', async () => {
    const { repository } = await open('denies');
    await expect(repository.putIfAbsent(REPOSITORY_KEY, Buffer.of(1))).rejects.toThrow('AccessDenied');
  });

  test('a full store can be pruned, although it cannot be tested', async () => {
    const { objects, repository } = await open('full');
    await repository.delete(REPOSITORY_KEY);
    expect(objects.size).toBe(0);
  });
});
