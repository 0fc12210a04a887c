import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { createSpool } from '../../../src/system/spool.ts';

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'spool-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return directory;
}

test('returns the chunks in order when they exceed its memory, and leaves no named file', async () => {
  const directory = await newDirectory();
  const spool = createSpool({ directory, memoryBytes: 4 });
  onTestFinished(() => spool.close());
  for (const chunk of ['abc', 'defg', 'h']) await spool.write(Buffer.from(chunk));
  expect(await readdir(directory)).toEqual([]);
  expect(await text(spool.read())).toBe('abcdefgh');
});

test('needs its directory only when its memory is full', async () => {
  const spool = createSpool({ directory: join(await newDirectory(), 'missing'), memoryBytes: 4 });
  await spool.write(Buffer.from('abcd'));
  await expect(spool.write(Buffer.from('e'))).rejects.toMatchObject({
    code: 'E_DISK',
    hint: expect.stringContaining('TMPDIR'),
  });
});
