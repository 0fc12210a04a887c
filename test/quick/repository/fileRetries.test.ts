import files, { mkdtemp, rm } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { toArray } from '../../../src/system/concurrency.ts';

const BYTES = Buffer.from('value');

/** A real file system cannot be made to fail single calls, so the next calls of `syscall` take their errors from `codes`. */
async function openWithFaults(syscall: string, codes: string[]) {
  const dir = await mkdtemp(join(tmpdir(), 'vlog-dr-'));
  const repository = await openFileRepository(`file://${dir}`);
  await repository.put('old', BYTES);
  const real = files[syscall];
  files[syscall] = async (...args) => {
    const code = args.some((arg) => String(arg).startsWith(dir)) ? codes.shift() : undefined;
    if (code !== undefined) throw Object.assign(new Error(code), { code, syscall });
    return await real(...args);
  };
  syncBuiltinESMExports();
  onTestFinished(() => {
    files[syscall] = real;
    syncBuiltinESMExports();
    return rm(dir, { recursive: true });
  });
  return repository;
}

test.each(['open', 'rename', 'readdir', 'unlink'])(
  'a file repository outlasts four failures of %s in a row',
  async (syscall) => {
    const codes = ['EIO', 'ESTALE', 'EAGAIN', 'EIO'];
    const repository = await openWithFaults(syscall, codes);
    await repository.delete('old');
    expect(await repository.putIfAbsent('a', BYTES)).toBe('created');
    await repository.putInParts('b', [{ read: async () => BYTES }]);
    expect(await repository.get('b')).toEqual(BYTES);
    expect(await toArray(repository.list(''))).toEqual(['a', 'b']);
    expect(codes).toEqual([]);
  },
);

test('a read outlasts four failures in a row', async () => {
  const codes = ['EIO', 'ESTALE', 'EAGAIN', 'EIO'];
  expect(await (await openWithFaults('open', codes)).get('old')).toEqual(BYTES);
  expect(codes).toEqual([]);
});

test.each([
  ['open', 'ENOSPC', 'unavailable'],
  ['open', 'EACCES', 'denied'],
  ['link', 'EIO', 'outcomeUnknown'],
])('does not repeat a write after %s has failed with %s', async (syscall, code, failure) => {
  const repository = await openWithFaults(syscall, [code]);
  await expect(repository.putIfAbsent('a', BYTES)).rejects.toMatchObject({ failure });
});

test('does not report a write as durable if the fsync of a new directory has failed', async () => {
  const repository = await openWithFaults('open', []);
  const handle = await files.open(tmpdir());
  await handle.close();
  const sync = vi.spyOn(Object.getPrototypeOf(handle), 'sync');
  onTestFinished(() => sync.mockRestore());
  const failure = Object.assign(new Error('EIO'), { code: 'EIO', syscall: 'fsync' });
  sync.mockRejectedValueOnce(failure);
  await expect(repository.putIfAbsent('new/a', BYTES)).rejects.toMatchObject({ failure: 'unavailable' });
  // A later write would not sync a directory that exists already.
  expect(await files.readdir(new URL(repository.url))).not.toContain('new');
  expect(await repository.putIfAbsent('new/a', BYTES)).toBe('created');
});
