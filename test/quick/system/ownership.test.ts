import { chown, mkdir, mkdtemp, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  createFile,
  handOver,
  makeDirectory,
  openForAppending,
  replaceFile,
} from '../../../src/system/durableFile.ts';
import { createNewFile } from '../../../src/system/files.ts';

const SERVICE = 65_534;
let dir: string;

const ownerOf = async (path: string) => (await stat(join(dir, path))).uid;

describe.skipIf(process.geteuid?.() !== 0)('in the directory of another user, root', () => {
  beforeEach(async () => {
    dir = await mkdtemp(join(tmpdir(), 'vlog-dr-test-'));
    await chown(dir, SERVICE, SERVICE);
  });
  afterEach(() => rm(dir, { recursive: true }));

  test('gives that user the directories and files that it creates', async () => {
    await makeDirectory(join(dir, 'a/b'));
    await createFile(join(dir, 'a/b/created'), '', { temporaryDir: join(dir, 'a') });
    await replaceFile(join(dir, 'a/replaced'), '');
    await (await openForAppending(join(dir, 'journal'))).close();
    for (const path of ['a', 'a/b', 'a/b/created', 'a/replaced', 'journal'])
      expect(await ownerOf(path), path).toBe(SERVICE);
  });

  test('gives that user the files of another program, but not the target of a link', async () => {
    await mkdir(join(dir, 'isolated/member'), { recursive: true });
    await Promise.all(['isolated/member/db', 'secret'].map((path) => writeFile(join(dir, path), '')));
    await symlink(join(dir, 'secret'), join(dir, 'isolated/soft'));
    await handOver(join(dir, 'isolated'));
    for (const path of ['isolated', 'isolated/member', 'isolated/member/db'])
      expect(await ownerOf(path), path).toBe(SERVICE);
    expect(await ownerOf('secret')).toBe(0);
  });

  test('keeps a file that it has named, such as a key', async () => {
    await createNewFile(join(dir, 'key'), 'secret');
    expect(await ownerOf('key')).toBe(0);
  });

  test('replaces a file with the owner and mode that it asks for', async () => {
    await replaceFile(join(dir, 'configuration'), '', { uid: 0, gid: SERVICE, mode: 0o640 });
    expect(await stat(join(dir, 'configuration'))).toMatchObject({ uid: 0, gid: SERVICE, mode: 0o100_640 });
  });
});
