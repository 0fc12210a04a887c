import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openBackend } from '../../../src/repository/backends/schemes.ts';

test('the scheme selects the backend in any letter case', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-backends-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const repository = await openBackend({ url: `FILE://${dir}` });
  expect(repository.url).toBe(`file://${dir}`);
  expect(await repository.putIfAbsent('k', Buffer.from('x'))).toBe('created');
});

test.each(['ftp://user:secret@host/x', 'constructor://x', '/a/directory'])(
  'rejects %s without printing it',
  async (url) => {
    await expect(openBackend({ url })).rejects.toMatchObject({
      code: 'E_CONFIG',
      message: expect.not.stringContaining(url),
    });
  },
);
