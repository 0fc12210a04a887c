import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  cp,
  type FileHandle,
  lchown,
  link,
  lstat,
  mkdir,
  open,
  readdir,
  rename,
  rmdir,
  stat,
  unlink,
  writeFile,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { PortError } from '../core/errors.ts';
import { OverLimit } from '../core/limits.ts';

/** Checks for a file system error with one of these codes, or with any code if none is given. */
export function isFileError(error: unknown, ...codes: string[]): error is NodeJS.ErrnoException {
  if (!(error instanceof Error) || !('code' in error) || !('syscall' in error)) return false;
  return codes.length === 0 || codes.includes(String(error.code));
}

/** A `catch` handler that treats a missing file as absent, and rethrows any other error. */
export function orMissing(error: unknown): undefined {
  if (!isFileError(error, 'ENOENT')) throw error;
}

/** Converts a file system error to a `PortError`. Returns any other error unchanged. */
export function fileFailure(subject: string, error: unknown): unknown {
  if (!isFileError(error) && !(error instanceof OverLimit)) return error;
  const isRefused = isFileError(error, 'EACCES', 'EPERM', 'EROFS');
  const fields = { subject, message: error.message, cause: error };
  return new PortError(isRefused ? 'denied' : 'unavailable', fields);
}

/** The syncs of each directory: the last one that was requested, and whether it is still waiting to start. */
const syncs = new Map<string, { readonly done: Promise<void>; isWaiting: boolean }>();

/**
 * Makes the names in a directory durable. Concurrent callers share an fsync, but only one that starts after
 * their call, because an earlier one may have missed their change.
 */
export function syncDirectory(dir: string): Promise<void> {
  const previous = syncs.get(dir);
  if (previous?.isWaiting === true) return previous.done;
  const run = async (): Promise<void> => {
    await previous?.done.catch(() => undefined);
    sync.isWaiting = false;
    try {
      await fsyncPath(dir);
    } finally {
      if (syncs.get(dir) === sync) syncs.delete(dir);
    }
  };
  const sync = { isWaiting: true, done: run() };
  syncs.set(dir, sync);
  return sync.done;
}

export async function fsyncPath(path: string): Promise<void> {
  const file = await open(path, 'r');
  await file.sync().finally(() => file.close());
}

/**
 * Who may use a new file. By default, a file that root creates goes to the owner of its directory, who could
 * otherwise no longer use the repository or the state directory. `creator` is for files that a user has named,
 * which may hold secrets.
 */
export type Access = 'creator' | { readonly uid: number; readonly gid: number; readonly mode: number };

async function findHeir(path: string): Promise<{ readonly uid: number; readonly gid: number } | undefined> {
  if (process.geteuid?.() !== 0) return undefined;
  const directory = await stat(dirname(path));
  return directory.uid === 0 ? undefined : directory;
}

/** Some file systems, such as CIFS, give all files one owner, and refuse to change it. */
function unlessRefused(error: unknown): void {
  if (!isFileError(error, 'EPERM', 'ENOTSUP', 'EINVAL')) throw error;
}

async function grant(file: FileHandle, path: string, access?: Access): Promise<void> {
  if (access === 'creator') return;
  const owner = access ?? (await findHeir(path));
  // Only root can give a file away, but its creator may be able to keep the group.
  if (owner !== undefined)
    await file.chown(owner.uid, owner.gid).catch(() => file.chown(-1, owner.gid).catch(unlessRefused));
  if (access !== undefined) await file.chmod(access.mode);
}

/** Creates a file that the caller writes and flushes itself. Its name becomes durable with its directory. */
export async function openNewFile(
  path: string,
  flags: 'wx' | 'ax' = 'wx',
  access?: Access,
): Promise<FileHandle> {
  const file = await open(path, flags, 0o600);
  try {
    await grant(file, path, access);
    return file;
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Like `openNewFile`, but also opens a file that exists, without changing its owner. */
export function openForAppending(path: string): Promise<FileHandle> {
  return openNewFile(path, 'ax').catch((error: unknown) => {
    if (!isFileError(error, 'EEXIST')) throw error;
    return open(path, 'a');
  });
}

/** Other users of this machine do not need to read logs, plans or tokens. */
const OURS = 0o700;

/**
 * Like `mkdir -p`, but makes every new directory durable: a directory lost in a power failure takes its files
 * with it. Node's recursive `mkdir` never returns if a parent exists but accepts no new entries, as in /proc.
 */
export async function makeDirectory(dir: string): Promise<void> {
  if (await makeOne(dir)) return;
  if (dirname(dir) === dir) throw new Error(`cannot create ${dir}`);
  await makeDirectory(dirname(dir));
  if (!(await makeOne(dir))) await mkdir(dir, OURS);
}

/** Creates one directory durably. Returns false if its parent is missing. */
async function makeOne(dir: string): Promise<boolean> {
  try {
    await mkdir(dir, OURS);
  } catch (error) {
    if (isFileError(error, 'ENOENT')) return false;
    if (isFileError(error, 'EEXIST', 'EROFS', 'EACCES', 'EPERM') && (await isDirectory(dir))) return true;
    throw error;
  }
  try {
    const heir = await findHeir(dir);
    if (heir !== undefined) {
      await lchown(dir, heir.uid, heir.gid).catch(unlessRefused);
      await fsyncPath(dir);
    }
    await syncDirectory(dirname(dir));
  } catch (error) {
    // A later call would find the directory, and assume that it is durable.
    await succeeds(rmdir(dir));
    throw error;
  }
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

/** The content of a file, whole or streamed. A large file need not fit in memory. */
export type Content = Uint8Array | string | AsyncIterable<string | Uint8Array>;

/** Writes a new file and its bytes durably; its name becomes durable with its directory. */
async function writeNewFile(path: string, content: Content, access?: Access): Promise<void> {
  const file = await openNewFile(path, 'wx', access);
  try {
    await writeFile(file, content);
    await file.sync();
  } finally {
    await file.close();
  }
}

async function removeTemporary(path: string): Promise<void> {
  try {
    await unlink(path);
  } catch {
    // A temporary file that remains is never mistaken for a stored value.
  }
}

/**
 * Returns the path at which a file is written before it gets its real name. The path is on the same file
 * system, and cannot be mistaken for a stored value.
 */
export function temporaryName(dir: string): string {
  return `${dir}/.${randomUUID()}.tmp`;
}

/**
 * Creates a file unless its name exists: write a temporary file, fsync, link, fsync the directory. A crash
 * leaves either the whole file or a temporary one. `linked` is called as soon as the file may be visible to
 * others. After that, a failure leaves it unknown whether the file will persist.
 */
export async function createFile(
  path: string,
  bytes: Content,
  options: { temporaryDir?: string; linked?: () => void; access?: Access | undefined } = {},
): Promise<'created' | 'exists'> {
  const temporary = temporaryName(options.temporaryDir ?? dirname(path));
  try {
    await writeNewFile(temporary, bytes, options.access);
    const outcome = await linkNew(temporary, path, options.linked);
    // Sync even if the name existed: its writer may not have made it durable yet, and our caller now relies
    // on it.
    await syncDirectory(dirname(path));
    return outcome;
  } finally {
    await removeTemporary(temporary);
  }
}

/** If a disk or a file server fails during the call, the link may still have been created. */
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
export async function replaceFile(path: string, bytes: Content, access?: Access): Promise<void> {
  const temporary = temporaryName(dirname(path));
  try {
    await writeNewFile(temporary, bytes, access);
    await rename(temporary, path);
  } catch (error) {
    await removeTemporary(temporary);
    throw error;
  }
  await syncDirectory(dirname(path));
}

/** Makes a file or a directory durable with all its contents, whichever program wrote them. */
export async function flush(path: string): Promise<void> {
  await flushContents(path);
  await syncDirectory(dirname(path));
}

async function flushContents(path: string): Promise<void> {
  const found = await lstat(path);
  if (found.isDirectory()) for (const name of await readdir(path)) await flushContents(join(path, name));
  if (found.isDirectory() || found.isFile()) await fsyncPath(path);
}

/**
 * Gives the files that another program has written as root to the owner of the directory around them. Unlike a walk
 * by path names, `chown` cannot be led elsewhere by a link. It fails if the program has removed a file meanwhile,
 * which is harmless.
 */
export async function handOver(path: string): Promise<void> {
  const heir = await findHeir(path);
  if (heir === undefined) return;
  const args = ['-hR', `${heir.uid}:${heir.gid}`, '--', path];
  await succeeds(promisify(execFile)('chown', args, { timeout: 60_000 }));
}

/** Gives a complete file or directory its final name. Whatever has that name after a power cut is complete. */
export async function publish(from: string, to: string): Promise<void> {
  await flushContents(from);
  await move(from, to);
}

/** Renames a file or directory whose contents are durable already, or need not be. */
export async function move(from: string, to: string): Promise<void> {
  await rename(from, to);
  for (const dir of new Set([dirname(to), dirname(from)])) await syncDirectory(dir);
}

/** Copies a file or a directory to a temporary name. The copy is not durable until it is given to `publish`. */
export function copyUnpublished(from: string, to: string): Promise<void> {
  return cp(from, to, { recursive: true, preserveTimestamps: true, errorOnExist: true });
}
