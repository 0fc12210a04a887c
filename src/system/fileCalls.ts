import fs from 'node:fs';
import { promisify } from 'node:util';

/** The system calls that create a file, apart from `fsync`. Descriptors cost less than a `FileHandle`. */
export interface FileCalls {
  open(path: string, flags: string, mode?: number): number | Promise<number>;
  /** Writes all of the data at the file's current position. */
  write(fd: number, data: string | Uint8Array): void | Promise<void>;
  close(fd: number): void | Promise<void>;
  link(from: string, to: string): void | Promise<void>;
  unlink(path: string): void | Promise<void>;
}

/** Runs each call in the thread pool, so that a slow disk or file server never blocks the event loop. */
export const POOLED_CALLS: FileCalls = {
  open: promisify(fs.open),
  write: promisify(fs.writeFile),
  close: promisify(fs.close),
  link: promisify(fs.link),
  unlink: promisify(fs.unlink),
};

/** For small files on a local disk, where a round trip through the thread pool costs more than the call. */
export const DIRECT_CALLS: FileCalls = {
  open: fs.openSync,
  write: fs.writeFileSync,
  close: fs.closeSync,
  link: fs.linkSync,
  unlink: fs.unlinkSync,
};

export const fsync: (fd: number) => Promise<void> = promisify(fs.fsync);
