import { access, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { DrError } from '../core/errors.ts';
import { OverLimit } from '../core/limits.ts';
import type { InventoryItem, StoppedServer } from '../log/logServer.ts';
import { readJsonText, readText } from '../system/input.ts';

/** Files and directories that a user named on the command line. */

export function readGiven(file: string, limit?: number): Promise<string> {
  return orUsageError(file, () => readText(file, limit));
}

export function readGivenJson(file: string): Promise<string> {
  return orUsageError(file, () => readJsonText(file));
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
  return read().catch((cause: unknown) => {
    if (!(cause instanceof OverLimit)) throw wrongPath(path, `Cannot read ${path}.`, cause);
    throw wrongPath(path, cause.message);
  });
}

function wrongPath(path: string, problem: string, cause?: unknown): DrError {
  const message = `${problem} Nothing was done.`;
  return new DrError('E_USAGE', { message, hint: 'Check the path.', context: { path }, cause });
}
