import { expect, test, vi } from 'vitest';
import { openAtFirstUse } from '../../../src/repository/deferred.ts';

test('a bucket is opened once, and only by a request', async () => {
  const close = vi.fn();
  const open = vi.fn(async () => ({ get: async (key) => Buffer.from(key), close }));
  await openAtFirstUse('s3://bucket', open).close();
  expect(open).not.toHaveBeenCalled();

  const repository = openAtFirstUse('s3://bucket', open);
  expect((await Promise.all([repository.get('a'), repository.get('b')])).join()).toBe('a,b');
  await repository.close();
  expect([open.mock.calls.length, close.mock.calls.length]).toEqual([1, 1]);
});

test('a bucket that cannot be opened never seems empty', async () => {
  const repository = openAtFirstUse('s3://bucket', () => Promise.reject(new Error('no CA file')));
  await expect(repository.get('a')).rejects.toThrow('no CA file');
  await expect(repository.list('')[Symbol.asyncIterator]().next()).rejects.toThrow('no CA file');
  await repository.close();
});
