import { mkdir, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';

/**
 * A directory as one small file: Brotli-compressed JSON that maps each path to its bytes, one character per
 * byte. Formatters and line-ending conversion cannot touch the files inside, and unpacking needs nothing but
 * Node.
 */
export type Files = Record<string, { size: number; bytes: string }>;

export async function readFiles(
  dir: string,
  isWanted: (path: string) => boolean = () => true,
): Promise<Files> {
  const files: Files = {};
  for (const entry of await readdir(dir, { recursive: true, withFileTypes: true })) {
    const path = relative(dir, join(entry.parentPath, entry.name));
    if (!entry.isFile() || !isWanted(path)) continue;
    const content = await readFile(join(dir, path));
    // A store's file ends in megabytes of reserved zeros. Unpacking restores them by extending the file to
    // `size`.
    const end = content.findLastIndex((byte) => byte !== 0) + 1;
    files[path] = { size: content.length, bytes: content.toString('latin1', 0, end) };
  }
  return files;
}

export async function writeArchive(file: string, files: Files): Promise<void> {
  // The highest quality takes a minute for files that are compressed already.
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9 };
  await writeFile(file, brotliCompressSync(JSON.stringify(files), { params }));
}

export async function extractArchive(file: string, dir: string): Promise<string[]> {
  const files: Files = JSON.parse(brotliDecompressSync(await readFile(file)).toString());
  for (const [path, { size, bytes }] of Object.entries(files)) {
    await mkdir(dirname(join(dir, path)), { recursive: true });
    // Some fixtures hold private keys, which only their owner may read.
    await writeFile(join(dir, path), bytes, { encoding: 'latin1', mode: 0o600 });
    await truncate(join(dir, path), size);
  }
  return Object.keys(files);
}
