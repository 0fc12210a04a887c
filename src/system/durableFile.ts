import { randomUUID } from 'node:crypto';
import { link, mkdir, open, rename, stat, unlink, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { PortError } from '../core/errors.ts';

/** An error of the file system: one of these codes, or any. */
export function isFileError(error: unknown, ...codes: string[]): error is NodeJS.ErrnoException {
  if (!(error instanceof Error) || !('code' in error) || !('syscall' in error)) return false;
  return codes.length === 0 || codes.includes(String(error.code));
}

/** A port's failure of the file system; any other error as it is. */
export function fileFailure(subject: string, error: unknown): unknown {
  if (!isFileError(error)) return error;
  const isRefused = isFileError(error, 'EACCES', 'EPERM', 'EROFS');
  const fields = { subject, message: error.message, cause: error };
  return new PortError(isRefused ? 'denied' : 'unavailable', fields);
}

/** Makes the names in a directory durable. */
export async function syncDirectory(dir: string): Promise<void> {
  const handle = await open(dir, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Nobody else on this machine has to read logs, plans or tokens. */
const OURS = 0o700;

/**
 * `mkdir -p`, with every new name durable: one that a power cut takes away takes its files with it. Node's own recursive
 * one never ends where a parent is there and takes no entries, as in /proc.
 */
export async function makeDirectory(dir: string): Promise<void> {
  if (await makeOne(dir)) return;
  if (dirname(dir) === dir) throw new Error(`${dir} cannot be made`);
  await makeDirectory(dirname(dir));
  if (!(await makeOne(dir))) await mkdir(dir, OURS);
}

/** False when its parent is missing. */
async function makeOne(dir: string): Promise<boolean> {
  try {
    await mkdir(dir, OURS);
  } catch (error) {
    if (isFileError(error, 'ENOENT')) return false;
    if (isFileError(error, 'EEXIST', 'EROFS', 'EACCES', 'EPERM') && (await isDirectory(dir))) return true;
    throw error;
  }
  await syncDirectory(dirname(dir));
  return true;
}

/** Whether the promise fulfils. The reason for a rejection is dropped. */
export function succeeds(promise: Promise<unknown>): Promise<boolean> {
  return promise.then(
    () => true,
    () => false,
  );
}

export function exists(path: string): Promise<boolean> {
  return succeeds(stat(path));
}

async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() === true;
}

/** Whole, or as it is made: a large file need not fit in memory. */
export type Content = Uint8Array | string | AsyncIterable<string>;

/** Writes a new file and its bytes durably; its name becomes durable with its directory. */
async function writeNewFile(path: string, bytes: Content): Promise<void> {
  const handle = await open(path, 'wx', 0o600);
  try {
    await writeFile(handle, bytes);
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Where a file is written before it gets its name. Same file system, never mistaken for a value. */
export function temporaryName(dir: string): string {
  return `${dir}/.${randomUUID()}.tmp`;
}

/**
 * Gives bytes a name that nothing has yet: temporary file, fsync, link, fsync of the directory. A crash leaves either
 * the whole file or a temporary one. `linked` is called once others may see it: a failure after that leaves open
 * whether it stays.
 */
export async function createFile(
  path: string,
  bytes: Content,
  options: { temporaryDir?: string; linked?: () => void } = {},
): Promise<'created' | 'exists'> {
  const temporary = temporaryName(options.temporaryDir ?? dirname(path));
  try {
    await writeNewFile(temporary, bytes);
    const outcome = await linkNew(temporary, path, options.linked);
    // Also for a name that was there: its writer may not have made it durable yet, and ours relies on it now.
    await syncDirectory(dirname(path));
    return outcome;
  } finally {
    await unlink(temporary).catch(() => {});
  }
}

/** A disk or a file server that fails while it links may have linked. */
async function linkNew(from: string, to: string, linked?: () => void): Promise<'created' | 'exists'> {
  try {
    await link(from, to);
  } catch (error) {
    if (isFileError(error, 'EEXIST')) return 'exists';
    if (isFileError(error, 'EIO', 'ESTALE', 'ETIMEDOUT')) linked?.();
    throw error;
  }
  linked?.();
  return 'created';
}

/** Writes or replaces: temporary file, fsync, rename, fsync of the directory. */
export async function replaceFile(path: string, bytes: Content): Promise<void> {
  const temporary = temporaryName(dirname(path));
  try {
    await writeNewFile(temporary, bytes);
    await rename(temporary, path);
  } catch (error) {
    await unlink(temporary).catch(() => {});
    throw error;
  }
  await syncDirectory(dirname(path));
}
