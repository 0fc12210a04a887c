import { constants } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { access, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { DrError } from '../core/errors.ts';
import type { InventoryItem, StoppedServer } from '../log/logServer.ts';

/** Files and directories that a user named on the command line. */

export async function readGiven(file: string, limit: number = constants.MAX_STRING_LENGTH): Promise<string> {
  const text = await orUsageError(file, () => readAtMost(file, limit));
  if (text !== undefined) return text;
  throw wrongPath(file, `${file} is larger than ${Math.round(limit / 2 ** 20)} MiB.`);
}

/**
 * Returns `undefined` if the file has more bytes than the limit. A pipe or a device is read only up to the
 * limit.
 */
export async function readAtMost(file: string, limit: number): Promise<string | undefined> {
  if ((await stat(file)).size > limit) return undefined;
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of createReadStream(file)) {
    bytes += chunk.length;
    if (bytes > limit) return undefined;
    chunks.push(chunk);
  }
  return decodeText(Buffer.concat(chunks));
}

/** Windows PowerShell writes UTF-16 with a byte order mark. Neither mark is valid UTF-8. */
function decodeText(bytes: Buffer): string {
  const mark = bytes.length % 2 === 0 ? bytes.subarray(0, 2).toString('hex') : '';
  if (mark === 'fffe') return bytes.subarray(2).toString('utf16le');
  if (mark === 'feff') return bytes.subarray(2).swap16().toString('utf16le');
  return bytes.toString();
}

/**
 * Returns the path itself if it is a file, or the files in it if it is a directory. Skips hidden and
 * temporary files.
 */
export async function filesAt(path: string): Promise<string[]> {
  return await orUsageError(path, async () => {
    if (!(await stat(path)).isDirectory()) return [path];
    const entries = await readdir(path, { withFileTypes: true });
    return entries
      .filter((entry) => entry.isFile() && !entry.name.startsWith('.'))
      .map((entry) => join(path, entry.name))
      .sort();
  });
}

/** Also returns true if access is denied, because an inaccessible path is not a missing one. */
export async function isThere(path: string): Promise<boolean> {
  return await access(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => error.code !== 'ENOENT' && error.code !== 'ENOTDIR',
  );
}

/** Opens the data directory of a stopped server, read-only. */
export async function openDataDir(dataDir: string): Promise<StoppedServer & { close(): Promise<void> }> {
  const { openStoreReadOnly, owner } = await import('../log/server/lmdb/open.ts');
  const store = await openStoreReadOnly(dataDir, owner);
  return {
    dataDir,
    serverId: store.status.serverId,
    inventory: () => store.inventory(),
    read: (request) => store.read(request),
    close: () => store.close(),
  };
}

export async function* readInventory(dataDir: string): AsyncGenerator<InventoryItem> {
  const server = await openDataDir(dataDir);
  try {
    yield* server.inventory();
  } finally {
    await server.close();
  }
}

function orUsageError<T>(path: string, read: () => Promise<T>): Promise<T> {
  return read().catch((cause: unknown) => Promise.reject(wrongPath(path, `Cannot read ${path}.`, cause)));
}

function wrongPath(path: string, problem: string, cause?: unknown): DrError {
  const message = `${problem} Nothing was done.`;
  return new DrError('E_USAGE', { message, hint: 'Check the path.', context: { path }, cause });
}
