import { spawnSync } from 'node:child_process';
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { openFileRepository, rememberRepository } from '../../../src/repository/backends/file.ts';
import { proveWritable } from '../../../src/serve.ts';
import { directoryForTest } from '../../support/loopback.ts';
import { mountSmallDisk } from '../../support/smallDisk.ts';

/** Returns `undefined` if mounting is not allowed. */
async function mountShare() {
  const dir = await directoryForTest();
  const share = join(dir, 'share');
  await mkdir(share);
  if (!mountSmallDisk(share, '1m')) return undefined;
  const unmount = () => void spawnSync('umount', [share]);
  onTestFinished(unmount);
  return { share, unmount, stateDir: join(dir, 'state') };
}

async function backUp(dir: string, stateDir: string): Promise<void> {
  const repository = await openFileRepository(`file://${dir}`, { create: true, stateDir });
  await rememberRepository(repository.url, stateDir);
  await repository.put('k', Buffer.from('x'));
}

test.for(['', 'backups/orders'])(
  'no new repository starts at "share/%s" while the share is not mounted',
  async (path, { skip }) => {
    const { share, unmount, stateDir } = (await mountShare()) ?? skip();
    const dir = join(share, path);
    await backUp(dir, stateDir);
    unmount();
    const failure = await backUp(dir, stateDir).catch((error: unknown) => error);
    expect(failure).toMatchObject({
      failure: 'unavailable',
      message: expect.stringContaining('not mounted'),
    });
    expect(await readdir(share)).toEqual([]);
    await rm(/delete (\S+)$/.exec((failure as Error).message)?.[1] ?? '');
    await backUp(dir, stateDir);
    expect(await readdir(dir)).toContain('k');
  },
);

test('a repository that was deleted from a mounted share is created again', async ({ skip }) => {
  const { share, stateDir } = (await mountShare()) ?? skip();
  const dir = join(share, 'backups');
  await backUp(dir, stateDir);
  await rm(dir, { recursive: true });
  await backUp(dir, stateDir);
  expect(await readdir(dir)).toContain('k');
});

test('a state directory on a full disk does not count as writable', async ({ skip }) => {
  const { share } = (await mountShare()) ?? skip();
  expect(await proveWritable(share)).toBeUndefined();
  await expect(writeFile(join(share, 'filler'), Buffer.alloc(2 ** 21))).rejects.toThrow('ENOSPC');
  await expect(proveWritable(share)).rejects.toMatchObject({ code: 'E_DISK' });
});
