import { mkdtemp, readdir, rename, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { repositoryContract } from '../../support/contract/repository.ts';
import { MemoryRepository } from '../../support/memory/repository.ts';
import { collect } from '../../support/snapshots.ts';

repositoryContract('memory', async () => {
  const repository = new MemoryRepository();
  return { repository, another: async () => repository, stop: async () => {} };
});

repositoryContract('file', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-repository-'));
  const { href } = pathToFileURL(dir);
  return {
    repository: await openFileRepository(href),
    another: () => openFileRepository(href),
    stop: () => rm(dir, { recursive: true }),
  };
});

describe('the file repository', () => {
  let dir: string;
  let url: string;
  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-repository-'));
    url = pathToFileURL(dir).href;
  });
  afterEach(() => rm(dir, { recursive: true, force: true }));

  test('reports a directory that has disappeared as unavailable, not empty', async () => {
    const repository = await openFileRepository(url);
    await repository.putIfAbsent('a/k', new Uint8Array([1]));
    await rename(dir, `${dir}-gone`);
    const calls = [
      () => repository.get('a/k'),
      () => collect(repository.list('')),
      () => repository.putIfAbsent('a/l', new Uint8Array([1])),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject({ failure: 'unavailable' });
    await rename(`${dir}-gone`, dir);
    expect(await collect(repository.list(''))).toEqual(['a/k']);
  });

  test.skipIf(process.platform !== 'linux')('does not take a failed read for the end of a file', async () => {
    const repository = await openFileRepository(url);
    // This directory can be opened and has the size 0, but reading it fails.
    await symlink('/proc', join(dir, 'k'));
    await expect(repository.get('k')).rejects.toMatchObject({ failure: 'corrupt' });
  });

  test('leaves no temporary file behind', async () => {
    const repository = await openFileRepository(url);
    await repository.putIfAbsent('k', new Uint8Array([1]));
    await repository.putIfAbsent('k', new Uint8Array([2]));
    expect(await readdir(join(dir, '.tmp'))).toEqual([]);
  });

  test('is not created by a read-only command, and a missing directory fails only on first use', async () => {
    const missing = await openFileRepository(`${url}/not-there`, { create: false });
    await expect(missing.get('a/b')).rejects.toMatchObject({ failure: 'unavailable' });
    const put = missing.putIfAbsent('a/b', new Uint8Array(1));
    await expect(put).rejects.toMatchObject({ failure: 'unavailable' });
  });

  test('rejects an invalid URL as a configuration error', async () => {
    await expect(openFileRepository('file://host/dir')).rejects.toMatchObject({ code: 'E_CONFIG' });
  });
});
