import { readdir, stat } from 'node:fs/promises';
import type { RootDatabase } from 'lmdb';
import { parseJson } from '../../../core/codec/json.ts';
import { identifyProcess, processIdentitySchema } from '../../../system/processes.ts';

/**
 * A store records its owner, but that record outlives a crash and travels with the disk. Whether the owner is
 * still running is decided by locks that the kernel releases when the process ends.
 *
 * LMDB provides those locks. A process that reads a store takes a slot in the table of `data.mdb-lock`, and an
 * `fcntl` lock on the byte of that file whose offset is its pid. Both last until it closes the store. This
 * works across containers, and for the servers of every release.
 */
export interface Ownership {
  /** Identifies this process uniquely, even against a later process with the same pid. */
  readonly self: string;
  isAlive(owner: string, store: LockedStore): Promise<boolean>;
}

interface LockedStore {
  /** The store's data file. */
  readonly path: string;
  /** The result of `listReaders`. */
  readonly readers: readonly number[];
}

/**
 * Lists the running processes that have read the store, each by its pid in its own container. The caller must
 * not have read it yet: servers in containers often have the same pid, and would be confused.
 */
export function listReaders(root: RootDatabase<Buffer, string>): number[] {
  root.readerCheck();
  return [...root.readerList().matchAll(/^ *(\d+) /gm)].map(([, pid]) => Number(pid));
}

export async function isOwnerAlive(owner: string, { path, readers }: LockedStore): Promise<boolean> {
  const { pid, startedAt } = processIdentitySchema.parse(parseJson(owner));
  if (readers.includes(pid)) return true;
  // The lock file may have been deleted, or may be read-only. A visible owner is respected even then, unless
  // the directory is only a copy of the one that it uses.
  if (pid === process.pid || (await identifyProcess(pid))?.startedAt !== startedAt) return false;
  return await mayHaveOpen(pid, path);
}

/** Only Linux lists the open files of a process, and only for the same user. */
async function mayHaveOpen(pid: number, path: string): Promise<boolean> {
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => undefined);
  if (descriptors === undefined) return true;
  const { dev, ino } = await stat(path);
  const files = await Promise.all(
    descriptors.map((fd) => stat(`/proc/${pid}/fd/${fd}`).catch(() => undefined)),
  );
  return files.some((file) => file?.dev === dev && file.ino === ino);
}
