import { statSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { DrError, isFailure, messageOf } from '../core/errors.ts';
import type { Room } from '../core/native/logletState.ts';
import * as durable from './durableFile.ts';

/** Writes the file whole or not at all, durably. Throws `E_DISK`. */
export function replaceFile(path: string, content: durable.Content): Promise<void> {
  return orDiskError(path, () => durable.replaceFile(path, content));
}

/** Like `replaceFile`, but first creates the directory if it is missing. */
export async function replaceFileAt(
  path: string,
  content: durable.Content,
  access?: durable.Access,
): Promise<void> {
  await orDiskError(path, async () => {
    await durable.makeDirectory(dirname(path));
    await durable.replaceFile(path, content, access);
  });
}

/** Like `replaceFile`, but returns `false` and changes nothing if the file exists. */
export async function createFile(
  path: string,
  content: durable.Content,
  access?: durable.Access,
): Promise<boolean> {
  return (await orDiskError(path, () => durable.createFile(path, content, { access }))) === 'created';
}

/** Creates a file that a user named. Throws `E_EXISTS` rather than overwrite an existing file. */
export async function createNewFile(path: string, content: durable.Content): Promise<void> {
  if (!(await createFile(path, content, 'creator'))) throw existingFileError(path);
}

export function existingFileError(path: string): DrError {
  return new DrError('E_EXISTS', {
    message: `${path} already exists. It was not changed.`,
    hint: 'Choose another name, or move the existing file.',
    context: { path },
  });
}

export async function orDiskError<T>(path: string, write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (cause) {
    // The source of the content may also fail, and that is not a disk error.
    throw isFailure(cause) ? cause : diskError(path, cause);
  }
}

export function diskError(path: string, cause: unknown): DrError {
  const reason = errorCode(cause) ?? messageOf(cause);
  return new DrError('E_DISK', {
    message: `${path} could not be written (${reason}). Its previous contents are unchanged.`,
    context: { path, reason },
    cause,
  });
}

export function errorCode(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined;
}

const LITTLE_BYTES = 1024 ** 3;
/** With less free space than this, a register may not fit. */
const NO_BYTES = 64 * 1024;

/**
 * Classifies free space. `little`, which merits a warning, is less than 1 GiB or 5% of the total, whichever
 * is smaller.
 */
export function roomIn({ free, all }: { readonly free: number; readonly all: number }): Room | undefined {
  if (free < NO_BYTES) return 'none';
  return free < Math.min(LITTLE_BYTES, all / 20) ? 'little' : undefined;
}

/** Classifies the free space of the disk that holds `path`. */
export async function roomAt(path: string): Promise<Room | undefined> {
  const { bavail, blocks, bsize } = await statfs(path);
  return roomIn({ free: bavail * bsize, all: blocks * bsize });
}

/**
 * Returns a getter that calls `read` again whenever one of the files has changed. Revoking a token or
 * renewing a certificate must take effect without a restart. If the files are unusable (for example, only
 * half of a key pair was replaced), the failure is reported and the previous value stays in use.
 */
export function filesNow<T>(
  files: readonly string[],
  read: () => T,
  report: (failure: unknown) => void,
): () => T {
  const readState = (): string => files.map(stateOfFile).join(', ');
  let seen = readState();
  let value = read();
  return () => {
    const state = readState();
    if (state === seen) return value;
    seen = state;
    try {
      value = read();
    } catch (error) {
      report(error);
    }
    return value;
  };
}

/** A credential, or a getter such as `filesNow` that returns the same value until it has been renewed. */
export type Renewable<T extends object | undefined> = T | (() => T);

export function currentValue<T extends object | undefined>(source: Renewable<T>): T {
  return typeof source === 'function' ? source() : source;
}

/** Ignores file errors, because the code that reads the file reports them. */
export function stateOfFile(file: string): string {
  try {
    const { ino, size, mtimeMs } = statSync(file);
    return `${ino} ${size} ${mtimeMs}`;
  } catch (error) {
    if (durable.isFileError(error)) return 'gone';
    throw error;
  }
}
