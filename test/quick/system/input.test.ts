import { mkdtemp, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, expect, test } from 'vitest';
import { INPUT_LIMITS } from '../../../src/core/limits.ts';
import { MIB } from '../../../src/core/quantities.ts';
import { openFileRepository } from '../../../src/repository/backends/file.ts';
import { readChunks, withTimeout } from '../../../src/repository/backends/progress.ts';
import {
  readBytes,
  readBytesSync,
  readJsonText,
  readSecretFile,
  readText,
} from '../../../src/system/input.ts';

const dir = await mkdtemp(join(tmpdir(), 'input-'));
afterAll(() => rm(dir, { recursive: true }));
const file = join(dir, 'file');

const TEXT = '{"name":\r\n"顧客"}';
const ENCODINGS: [string, (text: string) => Buffer][] = [
  ['UTF-8', (text) => Buffer.from(text)],
  ['UTF-8 with a mark', (text) => Buffer.from(`\uFEFF${text}`)],
  ['UTF-16 LE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
  ['UTF-16 BE', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()],
];

test.each(ENCODINGS)('reads a file in %s', async (_, encode) => {
  await writeFile(file, encode(TEXT));
  expect([await readText(file), await readJsonText(file), readSecretFile(file)]).toEqual([TEXT, TEXT, TEXT]);
});

test.each(ENCODINGS)('refuses a large file of brackets in %s without loading it', async (_, encode) => {
  await writeFile(file, encode('['.repeat(1_000)));
  await truncate(file, 400 * MIB);
  await expect(readJsonText(file)).rejects.toThrow(`${file}. It is nested more than 256 levels deep.`);
});

test('reads a file at the limit, and refuses a larger one or an endless one', async () => {
  await writeFile(file, Buffer.alloc(MIB, 1));
  expect([(await readBytes(file, MIB)).length, readBytesSync(file, MIB).length]).toEqual([MIB, MIB]);
  await truncate(file, MIB + 1);
  for (const path of [file, '/dev/zero']) {
    await expect(readBytes(path, MIB)).rejects.toThrow(`${path} is larger than 1 MiB.`);
    expect(() => readBytesSync(path, MIB)).toThrow(`${path} is larger than 1 MiB.`);
  }
});

test('an oversized object is an error, and not a missing object', async () => {
  await truncate(file, INPUT_LIMITS.objectBytes + 1);
  const repository = await openFileRepository(`file://${dir}`);
  await expect(repository.get('file')).rejects.toThrow('larger than 2048 MiB');
});

test('a download that declares too many bytes ends at its first chunk', async () => {
  const body = Readable.from([Buffer.of(1), Buffer.of(2)]);
  const reading = withTimeout(60_000, (attempt) =>
    readChunks(body, attempt, () => ({ 'content-length': String(INPUT_LIMITS.objectBytes + 1) })),
  );
  await expect(reading).rejects.toThrow('The object is larger than 2048 MiB.');
  expect(body.destroyed).toBe(true);
});
